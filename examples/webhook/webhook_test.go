package webhook

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	_ "github.com/intentlog/intentlog/internal/test/quiet"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

const (
	secret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"
	// promptly allows for one poll of the log. It is only compared with the clock of synctest.
	promptly = 2 * time.Second
)

// Besides a status, a fake subscriber can do one of these.
const (
	hang = -1 - iota
	refuseConnection
)

// bodyOf returns JSON that would change if it were encoded again.
func bodyOf(event string) []byte { return fmt.Appendf(nil, `{"type": "order.paid", "id": %q}`, event) }

// verify checks a request as a subscriber would, and returns who it is for and its webhook-id.
func verify(t *testing.T, r *http.Request) (subscriber, event string) {
	body, err := io.ReadAll(r.Body)
	assert.NoError(t, err)
	verifier, err := standardwebhooks.NewWebhook(secret)
	assert.NoError(t, err)
	assert.NoError(t, verifier.Verify(body, r.Header))

	event = r.Header.Get("Webhook-Id")
	assert.Equal(t, string(bodyOf(event)), string(body))
	return strings.TrimPrefix(r.URL.Path, "/"), event
}

type endpoint struct {
	Subscriber
	findErr  error
	status   int
	header   http.Header              // of its responses
	body     io.Reader                // of its responses; may be nil
	wants    func(event string) bool  // events that get a 200 whatever the status; may be nil
	requests int                      // including refused connections
	delays   map[string]time.Duration // by event, from publishing to accepting it
}

// world is a worker and its subscribers, in a synctest bubble.
type world struct {
	sharedHost string // if empty, each subscriber has its own

	*worker.Worker
	t       *testing.T
	log     *memstore.Store
	stopRun func()

	mu        sync.Mutex
	endpoints map[string]*endpoint
	published map[string]time.Time
}

func simulate(t *testing.T, test func(*testing.T, *world)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, log: memstore.New(nil), endpoints: map[string]*endpoint{}, published: map[string]time.Time{}}
		opts := Options(func(_ context.Context, id string) (Subscriber, error) {
			e := w.get(id)
			return e.Subscriber, e.findErr
		}, w)
		opts.Logger = nil

		var err error
		w.Worker, err = worker.Open(t.Context(), w.log, opts)
		require.NoError(t, err)
		defer w.Close()

		ctx, cancel := context.WithCancel(t.Context())
		w.stopRun = cancel
		go w.Run(ctx)

		test(t, w)
	})
}

func (w *world) RoundTrip(r *http.Request) (*http.Response, error) {
	defer r.Body.Close()

	to := w.get(r.URL.Path[1:])
	status := to.status
	if to.wants != nil && to.wants(r.Header.Get("Webhook-Id")) {
		status = http.StatusOK
	}
	if status == refuseConnection {
		w.change(r.URL.Path[1:], func(e *endpoint) { e.requests++ })
		refuse := func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("connection refused") }
		return (&http.Transport{DialContext: refuse}).RoundTrip(r)
	}

	id, event := verify(w.t, r)
	w.change(id, func(e *endpoint) {
		e.requests++
		if status == http.StatusOK {
			e.delays[event] = time.Since(w.published[event])
		}
	})
	if status == hang {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}

	resp := &http.Response{StatusCode: status, ProtoMajor: 2, Header: http.Header{"Location": {"https://hooks.example/healthy"}}, Body: http.NoBody}
	maps.Copy(resp.Header, to.header)
	if to.body != nil {
		resp.Body = io.NopCloser(to.body)
	}
	return resp, nil
}

func (w *world) subscribe(id string, status int) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.endpoints[id] = &endpoint{Subscriber: Subscriber{"https://" + cmp.Or(w.sharedHost, id+".example") + "/" + id, secret}, status: status, delays: map[string]time.Duration{}}
	return id
}

func (w *world) change(id string, f func(*endpoint)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f(w.endpoints[id])
}

func (w *world) get(id string) endpoint {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.endpoints[id] == nil {
		return endpoint{findErr: sql.ErrNoRows}
	}
	return *w.endpoints[id]
}

// publish stands in for Publish, because the log in memory has no transactions.
func (w *world) publish(subscribers ...string) {
	w.mu.Lock()
	event := fmt.Sprint("evt_", len(w.published))
	w.published[event] = time.Now()
	w.mu.Unlock()

	for _, id := range subscribers {
		job, name, in := delivery(event, bodyOf(event), id)
		require.NoError(w.t, w.Enqueue(w.t.Context(), job, name, in))
	}
}

// requirePrompt checks that a subscriber got each of its events once, and within limit.
func (w *world) requirePrompt(id string, events int, limit time.Duration) {
	w.t.Helper()
	e := w.get(id)
	require.Len(w.t, e.delays, events)
	require.Equal(w.t, events, e.requests)
	for event, delay := range e.delays {
		require.LessOrEqual(w.t, delay, limit, event)
	}
}

func openJobs(t *testing.T, w *worker.Worker) int {
	stats, err := w.Stats(t.Context())
	require.NoError(t, err)
	return stats.Held + stats.Pending + stats.Active + stats.Waiting
}

func TestHourOf502(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.subscribe("down", 502)
		w.subscribe("healthy", 200)
		for range 60 {
			w.publish("down", "healthy")
			time.Sleep(time.Minute)
		}
		w.requirePrompt("healthy", 60, promptly)

		w.change("down", func(e *endpoint) { e.status = 200 })
		time.Sleep(65 * time.Minute)
		require.Len(t, w.get("down").delays, 60)
		require.Zero(t, openJobs(t, w.Worker))
	})
}

func TestStatusesThatOpenBreaker(t *testing.T) {
	for status, opens := range map[int]bool{400: false, 500: false, 429: true, 502: true, refuseConnection: true} {
		t.Run(fmt.Sprint(status), func(t *testing.T) {
			simulate(t, func(t *testing.T, w *world) {
				w.subscribe("ada", status)
				for range 20 {
					w.publish("ada")
					time.Sleep(2 * time.Second)
				}

				stats, err := w.Stats(t.Context())
				require.NoError(t, err)
				require.Equal(t, opens, len(stats.Breakers) > 0)
			})
		})
	}
}

// The breaker delays some first attempts by hours, and they still get a resend before they expire.
func TestHoursOf503(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.subscribe("ada", 503)
		for range 100 {
			w.publish("ada")
			time.Sleep(time.Minute)
		}
		time.Sleep(8 * time.Hour)

		w.subscribe("ada", 200)
		time.Sleep(4 * time.Hour)
		require.Len(t, w.get("ada").delays, 100)
	})
}

func TestRefusalsDuringDeploy(t *testing.T) {
	for _, status := range []int{400, 401, 403, 404} {
		t.Run(fmt.Sprint(status), func(t *testing.T) {
			simulate(t, func(t *testing.T, w *world) {
				w.subscribe("ada", status)
				for range 10 {
					w.publish("ada")
					time.Sleep(3 * time.Second)
				}

				w.subscribe("ada", 200)
				time.Sleep(2 * time.Minute)
				w.requirePrompt("ada", 10, 2*time.Minute)
			})
		})
	}
}

// Some frameworks answer a successful POST with a redirect.
func TestRedirectAfterSuccess(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.subscribe("ada", 302)
		for i := range 288 {
			w.publish("ada")
			time.Sleep(5 * time.Minute)
			require.Equal(t, i+1, w.get("ada").requests)
		}
		require.Zero(t, openJobs(t, w.Worker))
	})
}

// Some subscribers answer with an error to every type of event that they don't handle.
func TestSubscriberRefusesMostEvents(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		ids := []string{w.subscribe("400", 400), w.subscribe("500", 500)}
		for _, id := range ids {
			w.change(id, func(e *endpoint) { e.wants = func(event string) bool { return strings.HasSuffix(event, "50") } })
		}
		for range 300 {
			w.publish(ids...)
			time.Sleep(10 * time.Second)
		}

		for _, id := range ids {
			require.Len(t, w.get(id).delays, 3)
			for event, delay := range w.get(id).delays {
				require.LessOrEqual(t, delay, promptly, event)
			}
		}
	})
}

func TestRetryAfter(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.change(w.subscribe("ada", 429), func(e *endpoint) { e.header = http.Header{"Retry-After": {"600"}} })
		w.publish("ada")
		time.Sleep(195 * time.Minute)
		require.Equal(t, 20, w.get("ada").requests, "these don't count toward the ten resends")

		w.subscribe("ada", 200)
		time.Sleep(10 * time.Minute)
		require.Len(t, w.get("ada").delays, 1)
	})
}

func TestHugeResponse(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		junk := strings.Repeat("junk", 1<<18)
		for i, status := range []int{101, 200, 410, 500} {
			body := strings.NewReader(junk)
			id := w.subscribe(fmt.Sprint(status), status)
			w.change(id, func(e *endpoint) {
				e.body = body
				e.header = http.Header{"X-Error": {junk[:10_000]}, "Retry-After": {junk[:10_000]}}
			})
			w.publish(id)
			time.Sleep(promptly)

			h, err := w.Log().Load(t.Context(), fmt.Sprint("evt_", i, "/", id))
			require.NoError(t, err)
			require.Equal(t, 1, w.get(id).requests)
			require.LessOrEqual(t, len(junk)-body.Len(), 4<<10)
			require.Equal(t, status == 101, body.Len() == len(junk), "reading after a 101 could block forever")
			for _, r := range h.Records {
				require.Less(t, len(r.Detail), 1000)
			}
		}
	})
}

func TestNothingWaitsForAnOperator(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		requests := map[int]int{302: 1, 307: 1, 410: 1, 400: 10, 401: 10, 403: 10, 404: 10, 502: 10, hang: 10, refuseConnection: 10}
		faults := map[string]func(*endpoint){
			"deleted":    func(e *endpoint) { e.findErr = sql.ErrNoRows },
			"malformed":  func(e *endpoint) { e.URL = "https://[" },
			"no-host":    func(e *endpoint) { e.URL = "https:///no-host" },
			"plain-http": func(e *endpoint) { e.URL = "http://hooks.example/healthy" },
			"bad-secret": func(e *endpoint) { e.Secret = "?" },
			"429":        func(e *endpoint) { e.status = 429 },
		}
		for status := range requests {
			faults[fmt.Sprint(status)] = func(e *endpoint) { e.status = status }
		}

		// Each fault begins before the first request, and while a resend is waiting.
		var all []string
		for name, fault := range faults {
			all = append(all, w.subscribe(name, 200), w.subscribe(name+"-in-doubt", 502))
			w.change(name, fault)
		}
		w.publish(append(all, w.subscribe("healthy", 200))...)
		time.Sleep(5 * time.Second)
		for name, fault := range faults {
			require.Equal(t, 1, w.get(name+"-in-doubt").requests)
			w.change(name+"-in-doubt", fault)
		}

		// This backlog is long enough to open the subscriber's circuit breaker.
		w.subscribe("backlog", 502)
		for range 10 {
			w.publish("backlog")
			time.Sleep(promptly)
		}

		for range 26 * 2 {
			time.Sleep(30 * time.Minute)
			holds, err := w.Holds(t.Context())
			require.NoError(t, err)
			for _, h := range holds {
				require.True(t, h.AutoResolves, h)
			}
		}
		require.Zero(t, openJobs(t, w.Worker))
		w.requirePrompt("healthy", 1, promptly)
		for status, want := range requests {
			assert.Equal(t, want, w.get(fmt.Sprint(status)).requests, "status %d", status)
		}
	})
}

// A shop charges through the same log, with a worker of its own.
func TestBesidePayments(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		const orders = 60
		var charges atomic.Int32
		payments := intentlog.Target{Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
			charges.Add(1)
			return nil, nil
		}}
		shop, err := worker.Open(t.Context(), w.log.Reopen(), &worker.Options{WorkerID: "shop", Targets: intentlog.Targets{"payments": payments}})
		require.NoError(t, err)
		defer shop.Close()

		charge := intent.POST("payments", "/charges", map[string]int{"amount": 1799})
		for i := range orders {
			require.NoError(t, shop.Enqueue(t.Context(), fmt.Sprint("order-", i), "charge", charge))
		}
		time.Sleep(2 * time.Second) // The webhooks' worker gets to them first.
		running, stop := context.WithTimeout(t.Context(), 10*time.Minute)
		defer stop()
		_ = shop.Run(running)
		require.EqualValues(t, orders, charges.Load())

		w.stopRun() // Simulating a month of polls would be slow.
		time.Sleep(30 * 24 * time.Hour)
		go w.Run(t.Context())
		time.Sleep(2 * time.Hour)
		for i := range orders {
			_, err := shop.Do(t.Context(), fmt.Sprint("order-", i), "charge", charge)
			require.NoError(t, err)
		}
		require.EqualValues(t, orders, charges.Load())
	})
}

func TestDeliveryWaitsForARepair(t *testing.T) {
	for name, fault := range map[string]func(*endpoint){
		"secret":   func(e *endpoint) { e.Secret = "?" },
		"database": func(e *endpoint) { e.findErr = sql.ErrConnDone },
		"429":      func(e *endpoint) { e.status = 429 },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, w *world) {
				w.publish(w.subscribe("ada", 502))
				time.Sleep(5 * time.Second)
				w.change("ada", fault)
				w.publish("ada")
				time.Sleep(10 * time.Minute)

				w.subscribe("ada", 200)
				time.Sleep(time.Hour)
				require.Len(t, w.get("ada").delays, 2)
			})
		})
	}
}

func TestBrokenSubscribersOnTheSameHost(t *testing.T) {
	for name, c := range map[string]struct {
		status, events int
		delay          time.Duration
	}{
		"502":  {502, 10, promptly},
		"hang": {hang, 60, 15*time.Second + promptly}, // Without breakers, the resends would add up until they fill the worker.
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(_ *testing.T, w *world) {
				w.sharedHost = "hooks.example"
				var broken []string
				for i := range 20 {
					broken = append(broken, w.subscribe(fmt.Sprint("broken-", i), c.status))
				}
				w.subscribe("healthy", 200)

				// The broken ones go first, so that no success comes between their failures.
				for range c.events {
					w.publish(broken...)
					time.Sleep(2 * time.Second)
					w.publish("healthy")
					time.Sleep(8 * time.Second)
				}

				time.Sleep(time.Minute)
				w.requirePrompt("healthy", c.events, c.delay)
			})
		})
	}
}

func TestPublicTransport(t *testing.T) {
	for ip := range strings.FieldsSeq(`127.0.0.1 10.0.0.1 172.16.0.1 192.168.0.1 169.254.169.254 100.100.100.200
		0.0.0.0 0.0.0.1 192.0.0.192 198.18.0.1 224.0.0.1 240.0.0.1 255.255.255.255
		:: ::1 fe80::1%eth0 fd00:ec2::254 fec0::1%eth0 ff02::1 ::ffff:127.0.0.1 ::ffff:100.64.0.1
		::10.0.0.1 64:ff9b::10.0.0.1 64:ff9b:1::1 2001::1 2002:a00:1::`) {
		assert.ErrorContains(t, refusePrivate("tcp", net.JoinHostPort(ip, "443"), nil), "not a public address", ip)
	}
	for _, ip := range []string{"8.8.8.8", "100.128.0.1", "::ffff:8.8.8.8", "2001:4860:4860::8888"} {
		assert.NoError(t, refusePrivate("tcp", net.JoinHostPort(ip, "443"), nil))
	}

	client := &http.Client{Transport: PublicTransport()}
	_, err := client.Get("https://localhost/")
	require.ErrorContains(t, err, "not a public address")
	require.Nil(t, PublicTransport().Proxy)
}
