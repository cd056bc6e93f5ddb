package worker_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
	"github.com/intentlog/intentlog/worker/intenttest"
)

func TestTargetEquivalent(t *testing.T) {
	pay := intenttest.NewService(t, receipt.Contract{})
	target := pay.Target()
	w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"bank": target}})
	do := func(w *worker.Worker, body string) error {
		return callSDK(t.Context(), w, "charge", pay.URL(), body).err
	}
	require.NoError(t, do(w, "a=1&b=2"))
	err := do(w, "b=2&a=1")
	require.ErrorIs(t, err, intentlog.ErrMismatch)
	require.ErrorContains(t, err, "the body differs")
	target.Equivalent = func(saved, now intent.Intent) bool {
		a, errA := url.ParseQuery(string(saved.Payload))
		b, errB := url.ParseQuery(string(now.Payload))
		return errors.Join(errA, errB) == nil && a.Encode() == b.Encode()
	}
	require.NoError(t, do(intenttest.Reopen(t, w, intentlog.Targets{"bank": target}), "b=2&a=1"))
	require.Len(t, pay.Effects(), 1)
}

// Thousands of customers have their webhooks on one host, and the URL is the secret.
func TestFindTargetSecretURL(t *testing.T) {
	hook := intenttest.NewService(t, keysForHour)
	secret := hook.URL() + "/services/T1/s3cr3t?code=s3cr3t"
	log := memstore.New(nil)
	w, err := worker.Open(t.Context(), log, &worker.Options{
		WorkerID: "test",
		FindTarget: func(_ context.Context, name string) (intentlog.Target, error) {
			if name != "bank" {
				return intentlog.Target{}, intentlog.ErrUnknownTarget
			}
			return intentlog.Target{Base: secret, Contract: keysForHour}, nil
		},
	})
	require.NoError(t, err)
	defer w.Close()
	hook.Next(intenttest.LoseResponse)
	a := callSDK(t.Context(), w, "hook", secret, "{}")
	require.NoError(t, a.err)
	require.Equal(t, 200, a.status)
	require.Len(t, hook.Effects(), 1)
	require.Equal(t, "/services/T1/s3cr3t", hook.Effects()[0].Path)
	require.NotContains(t, logText(t, log), "s3cr3t")
	require.ErrorIs(t, callSDK(t.Context(), w, "other", hook.URL()+"/x", "{}").err, intentlog.ErrUnexpectedRequest)
}

func TestFindTargetBlocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{dedupes: true}
		st := memstore.New(nil)
		find := func(hang bool) func(*worker.Options) {
			return func(o *worker.Options) {
				o.FindTarget = func(ctx context.Context, _ string) (intentlog.Target, error) {
					if hang {
						<-ctx.Done()
					}
					return svc.target(keysForDay), ctx.Err()
				}
			}
		}
		w := open(t, st.Reopen(), "w", svc.target(keysForDay), find(false))
		for i := range 30 {
			svc.next(loseResponse)
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			_, err := w.Do(ctx, fmt.Sprint("hook-", i), "call", intent.POST(fmt.Sprint("customer-", i), "/", nil))
			cancel()
			require.Error(t, err)
		}
		leaveOpen(t, w, svc, "order")
		require.NoError(t, w.Close())
		w = open(t, st.Reopen(), "w", svc.target(keysForDay), find(true))
		ctx, stop := context.WithTimeout(t.Context(), 5*time.Second)
		defer stop()
		_ = w.Run(ctx)
		_, err := w.Receipt(t.Context(), "order", "charge")
		require.NoError(t, err)
	})
}

// A request without effect gets the target's credentials, unless it has its own.
func TestAuthReads(t *testing.T) {
	g := newTokenService(t, "/login")
	target := intentlog.Target{Base: g.URL, Auth: intentlog.Bearer("ghs_secret0")}
	target.Contract.HTTP.NoEffect = []string{"POST /search"}
	w := open(t, memstore.New(nil), "w", target)
	for method, path := range map[string]string{"GET": "/mails", "POST": "/search"} {
		for auth, status := range map[string]int{"": 200, "Bearer of-another-user": 401} {
			req, err := http.NewRequestWithContext(t.Context(), method, g.URL+path, nil)
			require.NoError(t, err)
			if auth != "" {
				req.Header.Set("Authorization", auth)
			}
			resp, err := w.Client().Do(req)
			require.NoError(t, err)
			require.NoError(t, resp.Body.Close())
			require.Equal(t, status, resp.StatusCode, "%s %s with %q", method, path, auth)
			require.Equal(t, auth, req.Header.Get("Authorization"), "the caller's request is not modified")
		}
	}
}

// Target.Auth may fetch its token through the worker's client, with the context of the
// request that it signs.
func TestAuthLoginThroughWorker(t *testing.T) {
	g := newTokenService(t, "/login")
	var w *worker.Worker
	target := intentlog.Target{Base: g.URL, Auth: func(r *http.Request) error {
		_, _, text, err := post(r.Context(), w.Client(), g.URL+"/login", "")
		_, rest, _ := strings.Cut(text, `"token":"`)
		token, _, _ := strings.Cut(rest, `"`)
		r.Header.Set("Authorization", "Bearer "+token)
		return err
	}}
	w = open(t, memstore.New(nil), "w", target)
	require.NoError(t, callSDK(t.Context(), w, "mail", g.URL+"/mails", "hello").err)
	_, err := w.Do(t.Context(), "order-2", "mail", intent.POST("bank", "/mails", 1))
	require.NoError(t, err)
	require.EqualValues(t, 2, g.effects.Load())
}

// PagerDuty takes its credential in the body. The log must not store it.
func TestAuthBodyField(t *testing.T) {
	bodies := make(chan string, 10)
	var up atomic.Bool
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		bodies <- string(body)
		if !up.Load() {
			panic(http.ErrAbortHandler)
		}
		fmt.Fprint(w, `{"status":"success","dedup_key":"d1"}`)
	}))
	defer srv.Close()
	const event = `{"routing_key":"R0secret","dedup_key":"d1"}`
	log := memstore.New(nil)
	target := intentlog.Target{Base: srv.URL, Contract: receipt.Contract{Repeatable: true, HTTP: receipt.HTTP{SecretFields: []string{"routing_key"}}}, MaxSends: 1}
	w := open(t, log, "w", target)
	require.True(t, isHeld(callSDK(t.Context(), w, "page", srv.URL+"/v2/enqueue", event, "Content-Type", "application/json").err))
	require.NotContains(t, logText(t, log), "R0secret")
	require.NoError(t, w.Close())

	up.Store(true)
	target.Auth = intentlog.BodyField("routing_key", "R0secret")
	_, err := open(t, log.Reopen(), "w", target).RunOnce(t.Context())
	require.NoError(t, err)
	require.Len(t, bodies, 2)
	require.Equal(t, []string{event, event}, []string{<-bodies, <-bodies})
	_, err = open(t, log.Reopen(), "w", target).Receipt(t.Context(), "order-1", "page")
	require.NoError(t, err)
}

// Recovery does not have the credentials that the SDK sent.
func TestAuthMissingInRecovery(t *testing.T) {
	auth := make(chan string, 10)
	var up atomic.Bool
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		auth <- r.Header.Get("Authorization")
		if !up.Load() {
			panic(http.ErrAbortHandler)
		}
	}))
	defer srv.Close()
	target := intentlog.Target{Base: srv.URL, Contract: keysForHour, MaxSends: 1}
	w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"bank": target}})
	do := func() error { return callSDK(t.Context(), w, "charge", srv.URL, "", "Authorization", "Bearer sdk").err }
	require.ErrorAs(t, do(), new(*intentlog.HeldError))
	up.Store(true)
	w = intenttest.Reopen(t, w, intentlog.Targets{"bank": target})
	require.Equal(t, "Bearer sdk", <-auth)
	require.Empty(t, auth, "nothing is sent without them")
	require.NoError(t, do(), "the SDK retries with its credentials")
	require.Equal(t, "Bearer sdk", <-auth)
}

// tokenTransport is a transport that fetches a token with the context of the request, as those
// of GitHub Apps and Google do.
type tokenTransport struct {
	login   string
	repeats int // how often it repeats a request that got a response
}

func (k tokenTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	login, err := http.NewRequestWithContext(r.Context(), http.MethodPost, k.login, strings.NewReader(`null`))
	if err != nil {
		return nil, err
	}
	login.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultTransport.RoundTrip(login)
	if err != nil {
		return nil, err
	}
	text, _ := io.ReadAll(resp.Body)
	resp.Body.Close()
	_, rest, _ := strings.Cut(string(text), `"token":"`)
	token, _, _ := strings.Cut(rest, `"`)
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+token)
	for range k.repeats {
		resp, err = http.DefaultTransport.RoundTrip(r)
		if err != nil {
			return nil, err
		}
		resp.Body.Close()
	}
	return http.DefaultTransport.RoundTrip(r)
}

func TestTransportFetchesToken(t *testing.T) {
	for _, keyless := range []bool{false, true} {
		t.Run(fmt.Sprint("keyless=", keyless), func(t *testing.T) {
			g := newTokenService(t, "/login")
			c := receipt.Contract{KeyTTL: time.Hour}
			if keyless {
				c = receipt.Contract{HTTP: receipt.HTTP{KeyHeader: "-"}}
			}
			w := open(t, memstore.New(nil), "w", intentlog.Target{Base: g.URL, Contract: c, Transport: tokenTransport{g.URL + "/login", 0}})
			_, err := w.Do(t.Context(), "order-1", "mail", intent.POST("bank", "/mails", map[string]int{"a": 1}))
			require.NoError(t, err)
			require.EqualValues(t, 1, g.effects.Load())

			w = open(t, memstore.New(nil), "w", intentlog.Target{Base: g.URL, Contract: c, MaxSends: 1, Transport: tokenTransport{g.URL + "/login", 1}})
			_, err = w.Do(t.Context(), "order-1", "mail", intent.POST("bank", "/mails", map[string]int{"a": 1}))
			require.True(t, isHeld(err), "%v", err)
			require.ErrorContains(t, err, "stopped from sending a second request")
			require.EqualValues(t, 2, g.effects.Load())
		})
	}
}

// countingService is a service that counts its requests.
type countingService struct {
	respond func(n int) *http.Response
	slow    time.Duration

	mu           sync.Mutex
	n, now, most int
	at           []time.Time
}

func (c *countingService) RoundTrip(r *http.Request) (*http.Response, error) {
	_, _ = io.Copy(io.Discard, r.Body)
	c.mu.Lock()
	c.n++
	c.now++
	c.most = max(c.most, c.now)
	c.at = append(c.at, time.Now())
	resp := c.respond(c.n)
	c.mu.Unlock()
	time.Sleep(c.slow)
	c.mu.Lock()
	c.now--
	c.mu.Unlock()
	resp.ProtoMajor = 2
	resp.Request = r
	return resp, nil
}

func (c *countingService) requests() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.n
}

// Retry-After applies to all workers that share the log.
func TestLimitsSharedRetryAfter(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	for name, row := range map[string]struct{ called bool }{"enqueued": {false}, "called": {true}} {
		runBubble(t, name, func(t *testing.T) {
			c := &countingService{slow: 20 * time.Millisecond, respond: func(int) *http.Response { return respondWith(429, "Retry-After", "600", "")() }}
			st := memstore.New(nil)
			var workers []*worker.Worker
			for n := range 20 {
				w := open(t, st.Reopen(), fmt.Sprint("w-", n), intentlog.Target{Base: "http://pay.test", Transport: c})
				startRun(t, w)
				workers = append(workers, w)
			}
			for n := range 200 {
				job := fmt.Sprint("order-", n)
				if row.called {
					go func() { _, _ = workers[n%20].Do(t.Context(), job, "charge", pay(n)) }()
				} else {
					enqueue(t, st, job, map[string]intent.Intent{"charge": pay(n)}, "charge")
				}
			}
			time.Sleep(10 * time.Minute)
			t.Log(c.requests(), "requests in ten minutes")
			require.LessOrEqual(t, c.requests(), 40)
			c.mu.Lock()
			c.respond = func(int) *http.Response { return status(201) }
			c.mu.Unlock()
			time.Sleep(15 * time.Minute)
			groups, err := st.Count(t.Context(), store.Filter{})
			require.NoError(t, err)
			require.Empty(t, groups, "all jobs finish soon after the service recovers")
		})
	}
}

func TestLimitsSharedByWorkers(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := &countingService{slow: 3 * time.Second, respond: func(int) *http.Response { return status(201) }}
		st := memstore.New(nil)
		for n := range 4 {
			startRun(t, open(t, st.Reopen(), fmt.Sprint("w-", n), intentlog.Target{Base: "http://pay.test", Transport: c, Parallel: 8, PerSecond: 2}))
		}
		for n := range 2000 {
			enqueue(t, st, fmt.Sprint("order-", n), map[string]intent.Intent{"charge": pay(n)}, "charge")
		}
		time.Sleep(time.Minute) // until the workers have seen each other
		c.mu.Lock()
		begun := c.n
		c.most = c.now
		c.mu.Unlock()
		time.Sleep(5 * time.Minute)
		c.mu.Lock()
		defer c.mu.Unlock()
		t.Log(c.n-begun, "requests in five minutes,", c.most, "at once")
		require.LessOrEqual(t, c.n-begun, 2*300+4)
		require.Greater(t, c.n-begun, 400, "no worker is idle for long")
		require.LessOrEqual(t, c.most, 8)
	})
}

func TestLimitsNegative(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{dedupes: true}
		target := svc.target(keysForDay)
		target.Parallel = -1
		target.PerSecond = -1
		target.MaxSends = -1
		w := open(t, memstore.New(nil), "w", target)
		svc.next(func(ctx context.Context, _ receipt.Request, _ func()) (*receipt.Receipt, error) {
			<-ctx.Done() // the service never responds
			return nil, ctx.Err()
		})
		_, _ = w.Do(t.Context(), "order", "charge", pay(1))
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
	})
}

// Limits apply to the targets of FindTarget too.
func TestLimitsOfFoundTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		most := 0
		now := 0
		var mu sync.Mutex
		add := func(n int) {
			mu.Lock()
			defer mu.Unlock()
			now += n
			most = max(most, now)
		}
		w := open(t, memstore.New(nil), "w", intentlog.Target{}, func(o *worker.Options) {
			o.Targets = nil
			o.FindTarget = func(context.Context, string) (intentlog.Target, error) {
				return intentlog.Target{Parallel: 2, Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
					add(1)
					defer add(-1)
					time.Sleep(time.Second)
					return nil, nil
				}}, nil
			}
		})
		var wg sync.WaitGroup
		for i := range 10 {
			wg.Go(func() {
				_, err := w.Do(t.Context(), jobID(i), "charge", pay(1))
				require.NoError(t, err)
			})
		}
		wg.Wait()
		require.Equal(t, 2, most)
	})
}

// tokenService is a service that issues tokens and requires the latest one.
type tokenService struct {
	*httptest.Server
	tokens, effects atomic.Int32
	keys            []string // of the effects
}

func newTokenService(t *testing.T, logins string) *tokenService {
	g := &tokenService{}
	g.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		token := fmt.Sprintf("ghs_secret%d", g.tokens.Load())
		switch {
		case strings.HasPrefix(r.URL.Path, logins):
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(http.StatusCreated)
			fmt.Fprintf(w, `{"token":"ghs_secret%d","expires_at":"2026-01-01T00:00:00Z"}`, g.tokens.Add(1))
		case r.Header.Get("Authorization") != "Bearer "+token:
			w.WriteHeader(http.StatusUnauthorized)
		case r.Method == http.MethodPost:
			g.effects.Add(1)
			g.keys = append(g.keys, r.Header.Get("Idempotency-Key"))
			fmt.Fprint(w, `{"id":1}`)
		default:
			fmt.Fprint(w, "read")
		}
	}))
	t.Cleanup(g.Close)
	return g
}

// During a rollout, one worker has the new key and another still the old one.
func TestLimitsFailuresNotShared(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		st := memstore.New(nil)
		refusing := answering(reply(401, "")).target(receipt.Contract{})
		refusing.Auth = intentlog.Bearer("old")
		stale := open(t, st.Reopen(), "stale", refusing)
		fresh := open(t, st.Reopen(), "fresh", answering(reply(201, "")).target(receipt.Contract{}))
		for i := range 300 {
			_, err := stale.Do(t.Context(), fmt.Sprint("stale-", i), "mail", pay(1))
			require.Error(t, err)
			begun := time.Now()
			_, err = fresh.Do(t.Context(), fmt.Sprint("fresh-", i), "mail", pay(1))
			require.NoError(t, err)
			require.Zero(t, time.Since(begun))
			time.Sleep(time.Second)
		}
	})
}

// With an empty path, a worker sends what an http.Client would send to the same URL.
func TestBaseIsUsedAsGiven(t *testing.T) {
	for _, base := range []string{
		"https://bank.example/hook/",
		"https://bank.example/hook//?token=hunter2secret&cause=push",
		"https://ada:hunter2secret@bank.example/a%2Fb/",
		"https://bank.example/hook#hunter2secret",
	} {
		svc := &webService{respond: func(r *http.Request, _ int) (*http.Response, error) {
			_, password, _ := r.BasicAuth()
			return reply(400, `{"message":"bad `+password+r.URL.Query().Get("token")+`"}`)(), nil
		}}
		_, _, _, err := post(t.Context(), &http.Client{Transport: svc}, base, "1")
		require.NoError(t, err)

		st := memstore.New(nil)
		_, err = open(t, st, "w", intentlog.Target{Base: base, Transport: svc}).Do(t.Context(), "order", "hook", intent.POST("bank", "", 1))
		require.Equal(t, receipt.ReasonUnclearRefusal, heldFor(err))

		got := svc.received()
		require.Equal(t, got[0].URL.RequestURI(), got[1].URL.RequestURI())
		require.Equal(t, got[0].Header["Authorization"], got[1].Header["Authorization"])
		require.NotContains(t, logText(t, st)+err.Error(), "hunter2")
	}
}

func TestAuthOverridesUserInBase(t *testing.T) {
	svc := answering(reply(200, "{}"))
	w := open(t, memstore.New(nil), "w", intentlog.Target{Base: "https://ada:pw@bank.example/v1/", Auth: intentlog.Bearer("key"), Transport: svc})
	_, err := w.Do(t.Context(), "order", "charge", pay(1))
	require.NoError(t, err)
	require.Equal(t, []string{"POST /v1/payments"}, svc.lines())
	require.Equal(t, "Bearer key", svc.received()[0].Header.Get("Authorization"))
}

func TestInvalidFoundTargetIsLogged(t *testing.T) {
	var logged logLines
	w := open(t, memstore.New(nil), "w", intentlog.Target{Base: bankURL}, logged.option, func(o *worker.Options) {
		o.FindTarget = func(context.Context, string) (intentlog.Target, error) {
			return intentlog.Target{Base: "example.com/hook"}, nil
		}
	})
	require.NoError(t, w.Enqueue(t.Context(), "order", "hook", intent.POST("subscriber", "", 1)))
	require.Len(t, logged.with("must be an absolute http or https URL"), 1)
}

func TestReferenceInArray(t *testing.T) {
	object := receipt.Receipt{Body: []byte(`{"messages":[{"id":"m_1"},{"id":2}],"0":"zero"}`)}
	for path, want := range map[string]string{"messages.0.id": "m_1", "messages.1.id": "2", "messages.2.id": "", "messages.-1.id": "", "0": "zero"} {
		got, err := receipt.Contract{Reference: path}.JudgeObject(receipt.Request{}, object)
		require.NoError(t, err)
		require.Equal(t, want, got.Reference)
	}
	require.ErrorContains(t, receipt.Contract{Reference: "messages[0].id"}.Check(), `"messages.0.id"`)
}
