package provider_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/bothapis"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/receipt/provider"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

const job, name, action = "order-1", "send", "order-1/send"

// contracts lists all of the package's contracts, by the name of their file in testdata.
var contracts = map[string]func() receipt.Contract{
	"adyen": provider.Adyen, "anthropic": provider.Anthropic, "sqsfifo": provider.SQSFIFO, "github": provider.GitHub, "openai": provider.OpenAI,
	"pagerduty": provider.PagerDuty, "paypal": provider.PayPal, "resend": provider.Resend, "s3": provider.S3, "sendgrid": provider.SendGrid,
	"ses": provider.SES, "slack": provider.Slack, "sqs": provider.SQS, "stripe": provider.Stripe, "twilio": provider.Twilio,
}

// row is one row of a table. testdata/README.md describes the format.
type row struct {
	line    int
	header  string // of the service's own responses
	request string
	verdict string
	steps   []string
}

func readTable(t *testing.T, contract string) (rows []row) {
	text, err := os.ReadFile(filepath.Join("testdata", contract+".txt"))
	require.NoError(t, err)
	var current row
	for line := range strings.Lines(strings.ReplaceAll(string(text), "$KEY", contracts[contract]().Key(action))) {
		current.line++
		line = strings.TrimRight(line, "\r\n")
		switch {
		case line == "" || line[0] == '#':
		case strings.HasPrefix(line, "header "):
			current.header = strings.TrimPrefix(line, "header ")
		case line[0] == '>':
			current.request = strings.TrimSpace(line[1:])
		case line[0] == '\t':
			last := &rows[len(rows)-1]
			last.steps = append(last.steps, line[1:])
		default:
			next := current
			var step string
			next.verdict, step, _ = strings.Cut(line, ":")
			next.steps = []string{strings.TrimSpace(step)}
			rows = append(rows, next)
		}
	}
	require.NotEmpty(t, rows)
	return rows
}

var headerWord = regexp.MustCompile(`^([A-Z][\w-]*):(\S*) ?`)

// cutMessage splits "Name:value Other:value body". Without a Content-Type, it is guessed from the
// body.
func cutMessage(text string) (http.Header, string) {
	header := http.Header{}
	for m := headerWord.FindStringSubmatch(text); m != nil; m = headerWord.FindStringSubmatch(text) {
		header.Set(m[1], m[2])
		text = text[len(m[0]):]
	}
	contentType := "application/x-www-form-urlencoded"
	switch {
	case text == "" || header.Get("Content-Type") != "":
		return header, text
	case json.Valid([]byte(text)):
		contentType = "application/json"
	case strings.HasPrefix(text, "<html"):
		contentType = "text/html"
	case text[0] == '<':
		contentType = "application/xml"
	case strings.HasPrefix(text, "data:") || strings.HasPrefix(text, "event:"):
		contentType = "text/event-stream"
		text = strings.NewReplacer(" | ", "\n\n", " + ", "\n").Replace(text) + "\n\n"
	}
	header.Set("Content-Type", contentType)
	return header, text
}

// intent returns the row's request.
func (r row) intent() intent.Intent {
	words := append(strings.SplitN(r.request, " ", 3), "")
	header, body := cutMessage(words[2])
	return intent.Intent{Target: "service", Method: words[0], Path: words[1], Header: header, Payload: []byte(body)}
}

var errLost = errors.New("connection reset")

// response returns the response that a step describes.
func (r row) response(step string) (*http.Response, error) {
	if step == "lost" {
		return nil, errLost
	}
	step, fromGateway := strings.CutPrefix(step, "gateway ")
	status, rest, _ := strings.Cut(step, " ")
	if !fromGateway {
		rest = strings.TrimSpace(r.header + " " + rest)
	}
	code, err := strconv.Atoi(status)
	if err != nil {
		panic("bad step: " + step)
	}
	header, body := cutMessage(rest)
	return &http.Response{StatusCode: code, Header: header, Body: io.NopCloser(strings.NewReader(body)), ContentLength: int64(len(body))}, nil
}

type transport func(*http.Request) (*http.Response, error)

func (f transport) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// open returns a worker whose target "service" has the contract and the transport.
func open(t *testing.T, c receipt.Contract, service transport) *worker.Worker {
	return openTarget(t, intentlog.Target{Contract: c, Base: "https://service.test", Transport: service})
}

func openTarget(t *testing.T, target intentlog.Target) *worker.Worker {
	opts := &worker.Options{WorkerID: "test", TakeoverAfter: 100 * 24 * time.Hour, Targets: intentlog.Targets{"service": target}}
	w, err := worker.Open(t.Context(), memstore.New(nil), opts)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, w.Close()) })
	return w
}

// recoverAfter lets time pass, and then runs one recovery of the job. It needs a synctest bubble.
func recoverAfter(t *testing.T, w *worker.Worker, d time.Duration) {
	time.Sleep(d)
	_, err := w.RunOnce(t.Context(), job)
	require.NoError(t, err)
}

// play runs a row, and returns its verdict and the last error.
func (r row) play(t *testing.T, api bothapis.API, c receipt.Contract) (string, error) {
	var responses, later []string
	lookups := map[string]string{}
	used := map[string]bool{}
	for _, step := range r.steps {
		switch word, rest, _ := strings.Cut(step, " "); word {
		case "GET":
			path, response, _ := strings.Cut(rest, " ")
			lookups[path] = response
		case "wait", "report", "refuse":
			later = append(later, step)
		default:
			responses = append(responses, step)
		}
	}
	sent := 0
	service := transport(func(req *http.Request) (*http.Response, error) {
		if req.Method != http.MethodGet {
			sent++
			return r.response(responses[min(sent, len(responses))-1])
		}
		used[req.URL.RequestURI()] = true
		if lookups[req.URL.RequestURI()] == "" {
			t.Errorf("unexpected GET %s", req.URL.RequestURI())
			return nil, errLost
		}
		return r.response(lookups[req.URL.RequestURI()])
	})
	p := api.Open(t, memstore.New(nil), intentlog.Target{Contract: c, Base: "https://service.test", Transport: service})
	if _, err := p.Do(job, name, r.intent()); errors.Is(err, intent.ErrInvalid) {
		require.Zero(t, sent)
		return "invalid", err
	}
	waited := false
	for _, step := range later {
		switch word, rest, _ := strings.Cut(step, " "); word {
		case "wait":
			d, err := time.ParseDuration(rest)
			require.NoError(t, err)
			time.Sleep(d)
			p.Recover(job)
			waited = true
		case "report":
			require.NoError(t, p.Report(job, name, []byte(rest)), step)
		case "refuse":
			err := p.Report(job, name, []byte(rest))
			require.True(t, errors.Is(err, receipt.ReasonUnexpectedResponse) || errors.Is(err, intentlog.ErrContradicted), "%s: %v", step, err)
		}
	}
	if !waited && (len(lookups) > 0 || len(later) == 0) {
		if _, err := p.Receipt(job, name); len(lookups) > 0 || !errors.Is(err, receipt.ErrPending) {
			time.Sleep(time.Minute)
			p.Recover(job)
		}
	}
	require.Len(t, used, len(lookups), "lookups")
	require.GreaterOrEqual(t, sent, len(responses), "requests")
	got, err := p.Receipt(job, name)
	verdict := verdictOf(got, err)
	if sent > len(responses) && !strings.HasPrefix(verdict, "unsent") {
		verdict = "repeated, " + verdict
	}
	return verdict, err
}

func verdictOf(got *receipt.Receipt, err error) string {
	pending, isPending := errors.AsType[*intentlog.PendingError](err)
	held, isHeld := errors.AsType[*intentlog.HeldError](err)
	switch {
	case err == nil:
		return strings.TrimSpace("confirmed " + got.Reference)
	case isPending:
		return strings.TrimSpace("pending " + pending.Receipt.Reference)
	case errors.Is(err, intentlog.ErrNoEffect):
		return "rejected"
	case isHeld && held.MayHaveArrived:
		return "held " + string(held.Reason)
	case isHeld:
		return "unsent " + string(held.Reason)
	}
	return err.Error()
}

// Each row of testdata runs through both APIs.
func TestTables(t *testing.T) {
	t.Parallel()
	for contract, newContract := range contracts {
		for _, r := range readTable(t, contract) {
			bothapis.Run(t, fmt.Sprintf("%s.txt:%d", contract, r.line), func(t *testing.T, api bothapis.API) {
				verdict, err := r.play(t, api, newContract())
				if api == "recovery" && verdict == "held no_lookup" && newContract().Lookup == nil {
					// A Worker keeps the first reason, because it knows that nobody has a lookup.
					require.Contains(t, []string{"held transport", "held unexpected_response"}, r.verdict)
					return
				}
				require.Equal(t, r.verdict, verdict, "%v", err)
			})
		}
	}
}

// A new contract needs a table.
func TestContractsListed(t *testing.T) {
	files, err := filepath.Glob("*.go")
	require.NoError(t, err)
	var declared int
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		declared += len(regexp.MustCompile(`(?m)^func [A-Z]\w*\(.*\) receipt\.Contract`).FindAll(text, -1))
	}
	require.Len(t, contracts, declared)
}
