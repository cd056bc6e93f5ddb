package wrapped_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/pipenet"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

var genSeeds = flag.Uint64("seeds", 1000, "the number of cases in TestGeneratedCalls")

// TestGeneratedCalls makes each generated call plain, wrapped, and wrapped again as after a
// redelivery. Every difference must be in genAllowed, and all of those must occur.
func TestGeneratedCalls(t *testing.T) {
	testenv.Sweep(t)

	occurred := map[string]bool{}
	for seed := range *genSeeds {
		c := genCaseOf(seed)
		for _, d := range genDifferences(t, c) {
			i := slices.IndexFunc(genAllowed, func(a genAllowance) bool { return a.stage == d.stage && a.covers(d) })
			if i < 0 {
				t.Errorf("seed %d: %s: %s is %.200q, not %.200q\nerror: %v\ncase: %.1500s", seed, d.stage, d.part, d.got, d.want, d.after.err, c)
				continue
			}
			occurred[genAllowed[i].name] = true
		}
	}

	for _, a := range genAllowed {
		assert.True(t, occurred[a.name], "no case has the difference %q; remove it here and in clients.md", a.name)
	}
}

func TestGeneratedDifferencesAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../docs/clients.md")
	require.NoError(t, err)
	text := strings.Join(strings.Fields(string(page)), " ")

	for _, a := range genAllowed {
		if !strings.Contains(text, a.phrase) {
			t.Errorf("clients.md doesn't say %q about %s", a.phrase, a.name)
		}
	}
	if !strings.Contains(text, "the log is down") {
		t.Error("clients.md doesn't list the waits of TestWaitsWhileTheLogIsDown")
	}
}

// genParts has the parts of a request or a response by name, such as "body" or "header Date".
type genParts map[string]string

func (p genParts) addHeader(kind string, h http.Header) {
	for name, values := range h {
		p[kind+" "+name] = strings.Join(values, "\n") + "\n" // An empty value differs from none.
	}
}

// A genDelivery is what both sides have observed during one call.
type genDelivery struct {
	requests []genParts // what the service got
	response genParts   // what the program saw; nil if the call has failed
	err      error      // of the call, or else of reading the body
}

// A genStage says which two things are compared.
type genStage string

const (
	genSent     genStage = "the wrapped request against the plain one"
	genSeen     genStage = "the wrapped response against the plain one"
	genResent   genStage = "a repeat against the first delivery"
	genReplayed genStage = "the replay against the first response"
)

// A genDifference is one part that differs between two deliveries of a case.
type genDifference struct {
	*genCase
	stage           genStage
	part, want, got string
	before, after   genDelivery
}

// genDifferences runs a case.
func genDifferences(t *testing.T, c *genCase) (all []genDifference) {
	add := func(stage genStage, before, after genDelivery, want, got genParts) {
		parts := slices.Concat(slices.Collect(maps.Keys(want)), slices.Collect(maps.Keys(got)))
		slices.Sort(parts)
		for _, part := range slices.Compact(parts) {
			if want[part] != got[part] {
				all = append(all, genDifference{c, stage, part, want[part], got[part], before, after})
			}
		}
	}
	addResponses := func(stage genStage, before, after genDelivery) {
		if before.response != nil && after.response != nil {
			add(stage, before, after, before.response, after.response)
		} else {
			add(stage, before, after, before.outcome(), after.outcome())
		}
	}

	plain := genRun(t, c, false, 1)[0]
	wrapped := genRun(t, c, true, 2)
	once := wrapped[0]
	again := wrapped[1]

	for i := range min(len(plain.requests), len(once.requests)) {
		add(genSent, plain, once, plain.requests[i], once.requests[i])
	}
	if len(plain.requests) != len(once.requests) {
		add(genSent, plain, once, plain.count(), once.count())
		return all // What the program sees follows from that.
	}
	addResponses(genSeen, plain, once)

	if len(again.requests) == 0 {
		addResponses(genReplayed, once, again)
		return all
	}

	// A plain program would send it again too, so only a repeat that isn't safe is a difference.
	if !c.maySendAgain() {
		add(genResent, once, again, genDelivery{}.count(), again.count())
	}
	add(genResent, once, again, once.requests[0], again.requests[0])
	if len(again.requests) == 1 {
		addResponses(genResent, once, again)
	}
	return all
}

func (d genDelivery) count() genParts { return genParts{"requests": strconv.Itoa(len(d.requests))} }

func (d genDelivery) outcome() genParts {
	if d.response != nil {
		return genParts{"outcome": "response"}
	}
	return genParts{"outcome": genKindOf(d.err)}
}

// genKindOf names an error by what a program can find out without reading its text.
func genKindOf(err error) string {
	_, isHeld := errors.AsType[*intentlog.HeldError](err)
	switch {
	case err == nil:
		return ""
	case errors.Is(err, intent.ErrInvalid):
		return "ErrInvalid"
	case errors.Is(err, receipt.ErrNoBody):
		return "ErrNoBody"
	case isHeld:
		return "HeldError"
	case errors.Is(err, io.ErrUnexpectedEOF):
		return "ErrUnexpectedEOF"
	}
	return "error"
}

// maySendAgain reports whether the first request can't have had an effect, or has a key.
func (c *genCase) maySendAgain() bool {
	isRead := slices.Contains([]string{"GET", "HEAD", "OPTIONS"}, c.method)
	isToken := c.method == http.MethodPost && c.body.name == "token form"
	isUnprocessed := slices.Contains([]int{401, 407, 429}, c.status)
	return isRead || isToken || isUnprocessed || c.keys
}

// genRun delivers a case several times, in a world of its own.
func genRun(t *testing.T, c *genCase, isWrapped bool, times int) (deliveries []genDelivery) {
	synctest.Test(t, func(t *testing.T) {
		var protocols http.Protocols
		protocols.SetHTTP1(!c.http2)
		protocols.SetUnencryptedHTTP2(c.http2)

		service := &genService{genCase: c}
		network := pipenet.Serve(t, &http.Server{Handler: service, Protocols: &protocols})
		client := &http.Client{
			Transport:     &http.Transport{DialContext: network.Dial, Protocols: &protocols, ExpectContinueTimeout: time.Second},
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		}
		defer client.CloseIdleConnections()

		if isWrapped {
			target := intentlog.Target{Base: deskURL}
			if c.keys {
				target.Contract = withKeys
			}
			w, err := worker.Open(t.Context(), memstore.New(nil), &worker.Options{Targets: intentlog.Targets{"desk": target}})
			require.NoError(t, err)
			defer w.Close()
			client.Transport = w.Wrap(client.Transport)
		}

		for range times {
			req, err := c.newRequest()
			require.NoError(t, err)
			d := genCall(worker.WithID(t.Context(), job), client, req)

			time.Sleep(10 * time.Second) // The handler ends, and so does any Retry-After.
			d.requests = service.take()
			deliveries = append(deliveries, d)
		}
	})
	return deliveries
}

// genCall is the program.
func genCall(ctx context.Context, client *http.Client, req *http.Request) genDelivery {
	start := time.Now()
	resp, err := client.Do(req.WithContext(ctx))
	if err != nil {
		return genDelivery{err: err}
	}
	defer resp.Body.Close()

	seen := genParts{
		"status": resp.Status, "protocol": resp.Proto, "URL": resp.Request.URL.String(),
		"length": strconv.FormatInt(resp.ContentLength, 10), "time of headers": time.Since(start).String(),
	}
	seen.addHeader("header", resp.Header)

	body, err := io.ReadAll(resp.Body)
	seen["body"] = string(body)
	seen["end of body"] = genKindOf(err)
	seen["time of end"] = time.Since(start).String()
	seen.addHeader("trailer", resp.Trailer)
	return genDelivery{response: seen, err: err}
}

// genService notes each request, and gives all of them the response of its case.
type genService struct {
	*genCase
	mu       sync.Mutex
	requests []genParts
}

func (s *genService) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	body, err := io.ReadAll(req.Body)
	got := genParts{
		"method": req.Method, "host": req.Host, "URI": req.RequestURI, "protocol": req.Proto,
		"length": strconv.FormatInt(req.ContentLength, 10), "body": string(body), "end of body": fmt.Sprint(err),
	}
	got.addHeader("header", req.Header)
	got.addHeader("trailer", req.Trailer)

	s.mu.Lock()
	s.requests = append(s.requests, got)
	s.mu.Unlock()
	s.respond(w, req)
}

func (s *genService) take() []genParts {
	s.mu.Lock()
	defer s.mu.Unlock()

	requests := s.requests
	s.requests = nil
	return requests
}
