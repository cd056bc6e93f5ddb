package receipttest_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/receipt/receipttest"
)

// probe runs the probe in simulated time, which skips its waits and makes concurrent requests
// overlap however slow the machine is. change may modify the arguments first, and may be nil.
func probe(t *testing.T, v violation, change func(*intentlog.Target, *receipttest.Options)) (report receipttest.Report, err error) {
	synctest.Test(t, func(t *testing.T) {
		s := newService(v)
		target := s.target()
		opts := &receipttest.Options{Effects: s.countEffects, Delay: s.delay, Crash: s.crash, Expire: s.expire}
		if change != nil {
			change(&target, opts)
		}
		report, err = receipttest.Probe(t.Context(), target, opts)
	})
	return report, err
}

// names returns the names of the checks in one of a report's lists.
func names(entries []string) (names []string) {
	for _, entry := range entries {
		name, _, _ := strings.Cut(entry, ":")
		names = append(names, name)
	}
	return names
}

func TestProbeHonestService(t *testing.T) {
	report, err := probe(t, honest, nil)
	require.NoError(t, err)
	require.Len(t, report.Passed, 10, report.String())
	require.Equal(t, retention, report.KeyTTL)
	require.True(t, report.Lookup)
}

// The report lists the failed checks first, and says how to run the skipped ones.
func TestReportString(t *testing.T) {
	report, err := probe(t, checkOnEntry, func(_ *intentlog.Target, opts *receipttest.Options) {
		opts.Crash = nil
		opts.Expire = nil
	})
	require.NoError(t, err)
	require.Equal(t, `FAIL  delayed request: 2 effects after a retry overtook the first request
skip  crash during a request: set Options.Crash and Options.Effects
skip  key expiry: set Options.Expire
ok    repeated request: 1 effect
ok    same key, different payload: the result is conflict
ok    concurrent requests: 1 effect after 8 concurrent requests, 4 times
ok    lookup during a request: the result is absent
ok    lookup after a request: found the effect 8 times
ok    lookup of an unknown key: the result is absent
ok    lookup without credentials: the result is unknown (auth): status 401
KeyTTL: not confirmed
Lookup: confirmed
`, report.String())
}

// The probe checks what the contract promises for the probe's own requests.
func TestProbeEndpoints(t *testing.T) {
	for pattern, want := range map[string]time.Duration{"POST /": retention, "POST /other": 0} {
		report, err := probe(t, honest, func(target *intentlog.Target, _ *receipttest.Options) {
			target.Contract.KeyTTL = 0
			target.Contract.Endpoints = []receipt.Endpoint{{Patterns: []string{pattern}, KeyTTL: retention}}
		})
		require.NoError(t, err)
		require.Equal(t, want, report.KeyTTL, pattern)
	}
}

// A service that ignores keys breaks no promise if its contract doesn't declare any.
func TestProbeOnlyWhatIsPromised(t *testing.T) {
	report, err := probe(t, noKeys, func(target *intentlog.Target, _ *receipttest.Options) { target.Contract.KeyTTL = 0 })
	require.NoError(t, err)
	require.Empty(t, report.Failed)
	require.Zero(t, report.KeyTTL)
	require.True(t, report.Lookup)
}

// Keys are also checked for a service that is called through Target.Send, and whose effects are
// pending.
func TestProbePendingBySend(t *testing.T) {
	for _, keepsKeys := range []bool{true, false} {
		var mu sync.Mutex
		var keys []string
		target := intentlog.Target{
			Contract: receipt.Contract{KeyTTL: time.Hour},
			Send: func(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
				mu.Lock()
				defer mu.Unlock()

				if !keepsKeys || !slices.Contains(keys, r.Key) {
					keys = append(keys, r.Key)
				}
				return &receipt.Receipt{Reference: r.Key}, receipt.ErrPending
			},
		}

		report, err := receipttest.Probe(t.Context(), target, &receipttest.Options{
			Effects: func(context.Context) (int, error) { return len(keys), nil },
		})
		require.NoError(t, err)
		require.Equal(t, keepsKeys, slices.Contains(names(report.Passed), "repeated request"), report.String())
		require.Equal(t, !keepsKeys, slices.Contains(names(report.Failed), "repeated request"), report.String())
	}
}

// A lookup may say that it doesn't know. That is neither a failure nor a confirmation.
func TestProbeLookupDeclines(t *testing.T) {
	report, err := probe(t, honest, func(target *intentlog.Target, _ *receipttest.Options) {
		target.Contract.Lookup = func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, receipt.ReasonNoLookup }
	})
	require.NoError(t, err)
	require.Empty(t, report.Failed)
	require.Equal(t, retention, report.KeyTTL)
	require.False(t, report.Lookup)
}

// A lookup that can't use Request.Get, as when reads are POSTs, doesn't depend on Target.Auth.
func TestProbeLookupWithOwnCredentials(t *testing.T) {
	report, err := probe(t, honest, func(target *intentlog.Target, _ *receipttest.Options) {
		own := &http.Client{Transport: target.Transport}
		target.Contract.Lookup = func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
			req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://service.test/receipts/"+url.PathEscape(r.Key), nil)
			if err != nil {
				return nil, err
			}
			req.Header.Set("Authorization", token)

			resp, err := own.Do(req)
			if err != nil {
				return nil, err
			}
			defer resp.Body.Close()
			if resp.StatusCode == http.StatusNotFound {
				return nil, receipt.ErrAbsent
			}
			body, err := io.ReadAll(resp.Body)
			if err != nil {
				return nil, err
			}
			return target.Contract.Judge(r, receipt.Response{StatusCode: resp.StatusCode, Header: resp.Header, Body: body})
		}
	})
	require.NoError(t, err)
	require.Contains(t, report.String(), "skip  lookup without credentials: found the effect without Target.Auth, "+
		"so either receipts are public or the lookup has its own credentials")
	require.True(t, report.Lookup, "the other checks still confirm it")
}

func TestProbeBlindLookup(t *testing.T) {
	report, err := probe(t, honest, func(target *intentlog.Target, _ *receipttest.Options) {
		target.Contract.Lookup = func(context.Context, receipt.Request) (*receipt.Receipt, error) {
			return nil, fmt.Errorf("%w, but the index lags: %w", receipt.ErrAbsent, receipt.ReasonNoLookup)
		}
	})
	require.NoError(t, err)
	require.Contains(t, names(report.Failed), "lookup after a request")
	require.Contains(t, report.String(), "the index lags")
}

func TestProbeBrokenServices(t *testing.T) {
	for _, row := range []struct {
		violation violation
		failure   string // the beginning of an entry in Report.Failed
		keyTTL    time.Duration
		lookup    bool
	}{
		{noKeys, "repeated request", 0, false},
		{newReference, "repeated request", 0, true},
		{perPayload, "same key, different payload", 0, false},
		{anyPayload, "same key, different payload", 0, true},
		{checkThenAct, "concurrent requests", 0, true},
		{checkOnEntry, "delayed request", 0, true},
		{effectFirst, "crash during a request: the effect survived the crash, but its receipt did not", 0, false},
		{receiptFirst, "crash during a request: the receipt survived the crash, but its effect did not", 0, false},
		{forgets, "key expiry", 0, true},
		{earlyReceipt, "lookup during a request", retention, false},
		{lag, "lookup after a request", 0, false},
		{flickers, "lookup after a request", retention, false},
		{cached, "lookup after a request: the lookup returned ErrAbsent for an existing effect that it had also been asked about", retention, false},
		{bareNotFound, "lookup of an unknown key", retention, false},
		{alwaysPending, "lookup of an unknown key", retention, false},
		{hides, "lookup without credentials", retention, false},
	} {
		t.Run(string(row.violation), func(t *testing.T) {
			report, err := probe(t, row.violation, nil)
			require.NoError(t, err)
			require.Contains(t, report.String(), "FAIL  "+row.failure)
			require.Equal(t, row.keyTTL, report.KeyTTL, report.String())
			require.Equal(t, row.lookup, report.Lookup, report.String())
		})
	}
}

// If a retry never returns the receipt, the keys are useful only together with a lookup.
func TestProbeDuplicateWithoutReceipt(t *testing.T) {
	report, err := probe(t, neverReplays, nil)
	require.NoError(t, err)
	require.Equal(t, retention, report.KeyTTL, report.String())

	report, err = probe(t, neverReplays, func(target *intentlog.Target, _ *receipttest.Options) { target.Contract.Lookup = nil })
	require.NoError(t, err)
	require.Contains(t, names(report.Failed), "repeated request")
	require.Zero(t, report.KeyTTL)
}

// The report confirms only what the probe was able to observe.
func TestProbeSkips(t *testing.T) {
	for name, row := range map[string]struct {
		change func(*intentlog.Target, *receipttest.Options)
		keyTTL time.Duration
		lookup bool
	}{
		"Effects":     {func(_ *intentlog.Target, o *receipttest.Options) { o.Effects = nil }, 0, true},
		"Crash":       {func(_ *intentlog.Target, o *receipttest.Options) { o.Crash = nil }, 0, true},
		"Expire":      {func(_ *intentlog.Target, o *receipttest.Options) { o.Expire = nil }, 0, true},
		"Delay":       {func(_ *intentlog.Target, o *receipttest.Options) { o.Delay = nil }, retention, true},
		"KeyTTL":      {func(t *intentlog.Target, _ *receipttest.Options) { t.Contract.KeyTTL = 0 }, 0, true},
		"Lookup":      {func(t *intentlog.Target, _ *receipttest.Options) { t.Contract.Lookup = nil }, retention, false},
		"set Options": {func(_ *intentlog.Target, o *receipttest.Options) { *o = receipttest.Options{} }, 0, true},
	} {
		t.Run(name, func(t *testing.T) {
			report, err := probe(t, honest, row.change)
			require.NoError(t, err)
			require.Empty(t, report.Failed)
			require.Contains(t, strings.Join(report.Skipped, "\n"), name)
			require.Equal(t, row.keyTTL, report.KeyTTL, report.String())
			require.Equal(t, row.lookup, report.Lookup, report.String())
		})
	}
}

func TestProbeKeysNeverExpire(t *testing.T) {
	report, err := probe(t, honest, func(target *intentlog.Target, _ *receipttest.Options) { target.Contract.KeyTTL = receipt.Forever })
	require.NoError(t, err)
	require.Equal(t, []string{"key expiry"}, names(report.Failed), "the service keeps keys for only a day")

	report, err = probe(t, honest, func(target *intentlog.Target, opts *receipttest.Options) {
		target.Contract.KeyTTL = receipt.Forever
		opts.Expire = func(context.Context, time.Duration) error { return nil } // a service without a clock
	})
	require.NoError(t, err)
	require.Equal(t, receipt.Forever, report.KeyTTL)
}

func TestProbeErrors(t *testing.T) {
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := receipttest.Probe(canceled, newService(honest).target(), nil)
	require.ErrorIs(t, err, context.Canceled)

	_, err = receipttest.Probe(t.Context(), intentlog.Target{}, nil)
	require.Error(t, err)

	broken := errors.New("broken")
	for want, change := range map[string]func(*intentlog.Target, *receipttest.Options){
		"the result of a new request is unknown (unexpected_response)": func(t *intentlog.Target, _ *receipttest.Options) {
			t.Transport = inProcess{http.NotFoundHandler()}
		},
		"Options.Effects: broken": func(_ *intentlog.Target, o *receipttest.Options) {
			o.Effects = func(context.Context) (int, error) { return 0, broken }
		},
		"Options.Delay: broken": func(_ *intentlog.Target, o *receipttest.Options) {
			o.Delay = func(context.Context, func()) (func(), error) { return nil, broken }
		},
		"Options.Delay: it must call start": func(_ *intentlog.Target, o *receipttest.Options) {
			o.Delay = func(context.Context, func()) (func(), error) { return func() {}, nil }
		},
		"Options.Crash: broken": func(_ *intentlog.Target, o *receipttest.Options) {
			o.Crash = func(context.Context, func()) error { return broken }
		},
		"Options.Expire: broken": func(_ *intentlog.Target, o *receipttest.Options) {
			o.Expire = func(context.Context, time.Duration) error { return broken }
		},
	} {
		report, err := probe(t, honest, change)
		require.ErrorContains(t, err, want)
		require.Zero(t, report.KeyTTL)
		require.False(t, report.Lookup)
	}
}

func TestProbeKeepsActionID(t *testing.T) {
	var looked []receipt.Request
	report, err := probe(t, honest, func(target *intentlog.Target, opts *receipttest.Options) {
		opts.Request = func(n int) intent.Intent {
			return intent.POST("", "", map[string]int{"n": n}).WithAction(fmt.Sprint("shop/order-", n), "ticket")
		}
		lookup := target.Contract.Lookup
		target.Contract.Lookup = func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
			looked = append(looked, r)
			return lookup(ctx, r)
		}
	})
	require.NoError(t, err)
	require.True(t, report.Lookup, report.String())

	for _, r := range looked {
		require.Regexp(t, `^shop/order-\d+$`, r.Job)
		require.Equal(t, "ticket", r.Name)
		require.Equal(t, r.Job+"/ticket", r.Intent.Action)
		require.Equal(t, r.Intent.Action, r.Key)
		require.NotZero(t, r.Recorded)
	}
}

func TestProbeRepeatedActionID(t *testing.T) {
	_, err := probe(t, honest, func(_ *intentlog.Target, opts *receipttest.Options) {
		opts.Request = func(n int) intent.Intent {
			return intent.POST("", "", map[string]int{"n": n}).WithAction("order-1", "ticket")
		}
	})
	require.ErrorContains(t, err, `the action ID "order-1/ticket" twice`)
}

// The program sends keys of its own, so its lookup works only if it asks for those.
func TestProbeKeepsOwnKey(t *testing.T) {
	for works, keyOf := range map[bool]func(receipt.Request) string{
		true:  func(r receipt.Request) string { return "charge-" + r.Job },
		false: func(r receipt.Request) string { return r.Intent.Action },
	} {
		report, err := probe(t, honest, func(target *intentlog.Target, opts *receipttest.Options) {
			opts.Request = func(n int) intent.Intent {
				job := fmt.Sprint("order-", n)
				return intent.POST("", "", n).WithAction(job, "charge").WithHeader("Idempotency-Key", "charge-"+job)
			}
			lookup := target.Contract.Lookup
			target.Contract.Lookup = func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
				r.Key = keyOf(r)
				return lookup(ctx, r)
			}
		})
		require.NoError(t, err)
		require.Equal(t, works, report.Lookup, report.String())
	}
}

// The service reads the key from the body, so another request's payload would be a new request.
func TestProbeKeyInPayload(t *testing.T) {
	for _, isForm := range []bool{false, true} {
		for v, keyTTL := range map[violation]time.Duration{honest: retention, perPayload: 0} {
			report, err := probe(t, v, func(target *intentlog.Target, opts *receipttest.Options) {
				target.Contract.HTTP.KeyHeader = "-"
				target.Contract.HTTP.Check = func(receipt.Request) error { return nil }
				target.Transport = keyInBody{target.Transport}
				opts.Request = func(n int) intent.Intent {
					job := fmt.Sprint("order-", n)
					in := intent.POST("", "", map[string]any{"key": job + "/charge", "amount": n})
					if isForm {
						in.Payload = fmt.Appendf(nil, "key=%s%%2Fcharge&amount=%d", job, n)
					}
					return in.WithAction(job, "charge")
				}
			})
			require.NoError(t, err)
			require.Equal(t, keyTTL, report.KeyTTL, report.String())
		}
	}
}

// keyInBody makes the service take a request's key from its JSON or form body.
type keyInBody struct{ next http.RoundTripper }

func (k keyInBody) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method == http.MethodPost {
		body, _ := io.ReadAll(r.Body)
		form, _ := url.ParseQuery(string(body))
		fields := struct{ Key string }{form.Get("key")}
		_ = json.Unmarshal(body, &fields)

		r = r.Clone(r.Context())
		r.Body = io.NopCloser(bytes.NewReader(body))
		r.Header.Set("Idempotency-Key", fields.Key)
	}
	return k.next.RoundTrip(r)
}

// The probe must not hide that the service ignores the contract's header, or mistake a repeated
// payload for a different one.
func TestProbeKeyInPayloadMisused(t *testing.T) {
	for name, row := range map[string]struct {
		header string
		price  int
	}{
		"ignored header":       {"Idempotency-Key", 1},
		"only the key differs": {"-", 0},
	} {
		report, err := probe(t, honest, func(target *intentlog.Target, opts *receipttest.Options) {
			target.Contract.HTTP.KeyHeader = row.header
			target.Contract.HTTP.Check = func(receipt.Request) error { return nil }
			target.Transport = keyInBody{target.Transport}
			opts.Request = func(n int) intent.Intent {
				job := fmt.Sprint("order-", n)
				return intent.POST("", "", map[string]any{"key": job + "/charge", "amount": n * row.price}).WithAction(job, "charge")
			}
		})
		require.NoError(t, err, name)
		require.Zero(t, report.KeyTTL, name)
		require.Contains(t, report.String(), "if the key is in the payload, see Options.Request", name)
	}
}

func TestProbeUnusableKey(t *testing.T) {
	for key, want := range map[string]string{
		"always":    `key "always" twice; it must be new for each request and on each run`,
		"two words": "the header Idempotency-Key is invalid",
	} {
		_, err := probe(t, honest, func(_ *intentlog.Target, opts *receipttest.Options) {
			opts.Request = func(n int) intent.Intent { return intent.POST("", "", n).WithHeader("Idempotency-Key", key) }
		})
		require.ErrorContains(t, err, want)
	}
}
