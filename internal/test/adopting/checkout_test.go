package adopting

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/test/proctest"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt/provider"
	"github.com/intentlog/intentlog/worker"
)

// These tests run the checkout of docs/recipes.md, which is in guide_test.go.

// fakeStripe reserves, captures and cancels payments, and replays its responses by key.
type fakeStripe struct {
	beforeResponse func(*http.Request) // may be nil

	mu        sync.Mutex
	outage    string // how requests fail in RoundTrip; empty if they don't
	responses map[string]response
	payments  map[string]*payment
}

type response struct {
	status int
	body   string
}

type payment struct{ order, card, status string }

func (s *fakeStripe) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	key := r.Header.Get(keyHeader)
	resp, isStored := s.responses[key]
	if isStored && key != "" {
		w.Header().Set("Idempotent-Replayed", "true")
	} else {
		resp = s.perform(r)
		s.responses[key] = resp
	}
	s.mu.Unlock()

	if s.beforeResponse != nil {
		s.beforeResponse(r)
	}
	w.Header().Set("Request-Id", "req_1")
	w.WriteHeader(resp.status)
	fmt.Fprint(w, resp.body)
}

func (s *fakeStripe) perform(r *http.Request) response {
	id := path.Base(path.Dir(r.URL.Path))
	p := s.payments[id]

	switch card := r.FormValue("payment_method"); {
	case card == "declined":
		return response{402, `{"error":{"type":"card_error","code":"card_declined"}}`}
	case card != "":
		id = fmt.Sprint("pi_", len(s.payments))
		p = &payment{r.FormValue("metadata[order]"), card, "requires_capture"}
		if card == "3ds" {
			p.status = "requires_action"
		}
		s.payments[id] = p
	case p.status != "requires_capture":
		return response{400, fmt.Sprintf(`{"error":{"code":"payment_intent_unexpected_state","payment_intent":{"status":%q}}}`, p.status)}
	case path.Base(r.URL.Path) == "cancel":
		p.status = "canceled"
	case p.card == "capture_refused":
		p.status = "canceled"
		return response{400, `{"error":{"code":"charge_expired_for_capture"}}`}
	case p.card == "capture_500":
		return response{500, `{"error":{"type":"api_error"}}`}
	default:
		p.status = "succeeded"
	}
	return response{200, fmt.Sprintf(`{"id":%q,"object":"payment_intent","status":%q}`, id, p.status)}
}

// ordersWith returns the order of each payment that has a status.
func (s *fakeStripe) ordersWith(status string) string {
	s.mu.Lock()
	defer s.mu.Unlock()

	var orders []string
	for _, p := range s.payments {
		if p.status == status {
			orders = append(orders, p.order)
		}
	}
	slices.Sort(orders)
	return strings.Join(orders, "")
}

func (s *fakeStripe) RoundTrip(r *http.Request) (*http.Response, error) {
	time.Sleep(100 * time.Millisecond)
	s.mu.Lock()
	outage := s.outage
	s.mu.Unlock()

	recorder := httptest.NewRecorder()
	switch outage {
	case "refused":
		if trace := httptrace.ContextClientTrace(r.Context()); trace != nil {
			trace.GetConn(r.Host) // and no connection follows
		}
		return nil, errors.New("connection refused")
	case "503":
		time.Sleep(3 * time.Second)
		recorder.WriteHeader(http.StatusServiceUnavailable)
	case "responses_lost":
		s.ServeHTTP(recorder, r)
		return nil, io.ErrUnexpectedEOF
	default:
		s.ServeHTTP(recorder, r)
	}
	return recorder.Result(), nil
}

func (s *fakeStripe) fail(outage string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.outage = outage
}

// shop has the orders A and B.
type shop struct {
	*testing.T
	stripe *fakeStripe
	file   string
	db     *sql.DB
	w      *worker.Worker
}

func openDatabase(file string) (*sql.DB, error) {
	return sql.Open("sqlite", file+"?_pragma=busy_timeout(10000)&_pragma=journal_mode(WAL)&_pragma=synchronous(FULL)&_txlock=immediate")
}

func newShop(t *testing.T) *shop {
	file := filepath.Join(t.TempDir(), "shop.db")
	db, err := openDatabase(file)
	require.NoError(t, err)
	t.Cleanup(func() { db.Close() })
	_, err = db.Exec("CREATE TABLE collected (id TEXT PRIMARY KEY); CREATE TABLE orders (id TEXT, state TEXT DEFAULT 'unpaid', payment TEXT); INSERT INTO orders (id) VALUES ('A'), ('B')")
	require.NoError(t, err)
	return &shop{T: t, stripe: &fakeStripe{responses: map[string]response{}, payments: map[string]*payment{}}, file: file, db: db}
}

func (s *shop) start() *shop {
	// SQLite stamps an enqueued action with the real time, so the bubble's clock must catch up
	// first.
	var now int64
	require.NoError(s, s.db.QueryRow("SELECT unixepoch()").Scan(&now))
	time.Sleep(time.Until(time.Unix(now, 0)))

	w, err := openShop(s.Context(), s.db, "", s.stripe)
	require.NoError(s, err)
	s.Cleanup(func() {
		w.Close()
		w.Log().Close()
	})
	s.w = w
	return s
}

// checkout is the shop's own code around the recipe.
func checkout(ctx context.Context, db *sql.DB, client *http.Client, stripeURL, order, card string) error {
	resp, err := client.PostForm(stripeURL+"/v1/payment_intents", url.Values{
		"confirm": {"true"}, "capture_method": {"manual"}, "payment_method": {card}, "metadata[order]": {order},
	})
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	var reserved struct{ ID, Status string }
	if err := json.NewDecoder(resp.Body).Decode(&reserved); err != nil || reserved.Status != "requires_capture" {
		return errors.New("not reserved")
	}
	return collect(ctx, db, order, reserved.ID)
}

// click reports whether the customer is told that the order was received.
func (s *shop) click(order, card string) bool {
	_ = checkout(s.Context(), s.db, &http.Client{Transport: s.stripe}, "https://stripe.example", order, card)
	return !strings.Contains(s.ordersIn("unpaid"), order)
}

func (s *shop) ordersIn(state string) (orders string) {
	assert.NoError(s, s.db.QueryRow("SELECT coalesce(group_concat(id, ''), '') FROM orders WHERE state = ?", state).Scan(&orders))
	return orders
}

// requirePaid lets the worker finish. It then checks that exactly these orders are marked as paid,
// that each was charged once, and that the others can be paid.
func (s *shop) requirePaid(orders string) {
	s.Helper()
	time.Sleep(6 * time.Minute)
	require.Equal(s, orders, s.ordersIn("paid"))
	require.Equal(s, orders, s.stripe.ordersWith("succeeded"))
	require.Empty(s, s.ordersIn("capturing"))
}

func TestCheckoutDoubleClick(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t).start()
		told := make(chan bool)
		go func() { told <- s.click("A", "pm_1") }()
		require.True(t, s.click("A", "pm_2"))
		require.True(t, <-told)
		for _, reloaded := range []string{"pi_0", "pi_1"} {
			require.NoError(t, collect(t.Context(), s.db, "A", reloaded))
		}
		s.requirePaid("A")

		require.True(t, s.click("A", "pm_3"))
		s.requirePaid("A")
		require.Equal(t, "AA", s.stripe.ordersWith("canceled"))
	})
}

func TestCheckoutWithoutWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t).start()
		require.NoError(t, s.w.Close()) // The log stays open.
		require.True(t, s.click("A", "pm_1"))

		stripe := intentlog.Target{Contract: provider.Stripe(), Auth: intentlog.Bearer(paymentsKey), Transport: s.stripe}
		for _, outage := range []string{"responses_lost", ""} {
			time.Sleep(time.Minute)
			require.Equal(t, "A", s.ordersIn("capturing"))
			s.stripe.fail(outage)
			recoverOnce(t, s.w.Log(), intentlog.Targets{"stripe": stripe})
		}
		s.requirePaid("A")
	})
}

func TestCheckoutAfterDecline(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t).start()
		require.False(t, s.click("A", "declined"))
		s.requirePaid("")
		require.True(t, s.click("A", "pm_2"))
		s.requirePaid("A")
	})
}

func TestCheckoutRefusedCapture(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t).start()
		for range 2 {
			require.True(t, s.click("A", "capture_refused"))
			s.requirePaid("")
		}

		for _, late := range []string{"pi_0", "pi_1"} { // Webhooks for those must not block the order.
			require.NoError(t, collect(t.Context(), s.db, "A", late))
		}
		require.True(t, s.click("A", "pm_2"))
		s.requirePaid("A")
	})
}

func TestCheckoutStored500(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t).start()
		require.True(t, s.click("A", "capture_500"))
		time.Sleep(10 * time.Minute)
		require.Equal(t, "A", s.ordersIn("capturing"))

		require.Eventually(t, func() bool { // A retry may be in flight.
			holds, _ := s.w.Holds(t.Context())
			return len(holds) == 1 && s.w.Resolve(t.Context(), holds[0].ID, intentlog.Resolution{Verdict: intentlog.Reject, By: "ada", Why: "not captured"}) == nil
		}, time.Minute, time.Second)
		s.requirePaid("")
		require.True(t, s.click("A", "pm_2"))
		s.requirePaid("A")
	})
}

// Run keeps retrying a stored 500 for as long as the key is valid, and only then asks for a
// decision.
func TestCheckoutStored500IsListedAsAutomaticAtFirst(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t).start()
		require.True(t, s.click("A", "capture_500"))
		for _, row := range []struct {
			sleep        time.Duration
			autoResolves bool
		}{{20 * time.Hour, true}, {5 * time.Hour, false}} {
			time.Sleep(time.Minute)
			require.NoError(t, errors.Join(s.w.Close(), s.w.Log().Close())) // Polling for a day would slow the test down.
			time.Sleep(row.sleep)
			s.start()
			time.Sleep(time.Minute)
			require.Eventually(t, func() bool { // A retry may be in flight.
				holds, _ := s.w.Holds(t.Context())
				return len(holds) == 1 && holds[0].AutoResolves == row.autoResolves
			}, time.Minute, time.Second)
		}
	})
}

func TestCheckoutOutage(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	for _, outage := range []string{"refused", "503", "responses_lost"} {
		for _, next := range []string{"A", "B", ""} { // the order that the customer pays afterward, if any
			t.Run(outage+"/reservation/then_"+cmp.Or(next, "leaves"), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					s := newShop(t).start()
					s.stripe.fail(outage)
					for range 12 {
						require.False(t, s.click("A", "pm_1"))
					}

					s.stripe.fail("")
					if next != "" {
						require.True(t, s.click(next, "pm_2"))
					}
					s.requirePaid(next)
				})
			})
		}

		for _, length := range []time.Duration{2 * time.Second, 10 * time.Minute} {
			t.Run(fmt.Sprint(outage, "/capture/", length), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					s := newShop(t).start()
					require.True(t, s.click("A", "pm_1"))
					s.stripe.fail(outage)
					time.Sleep(length)
					require.Equal(t, "A", s.ordersIn("capturing"))

					s.stripe.fail("")
					require.True(t, s.click("A", "pm_2"))
					require.True(t, s.click("B", "pm_3"))
					time.Sleep(2 * length)
					s.requirePaid("AB")
				})
			})
		}
	}
}

// Both customers pass 3-D Secure, but the first has closed the page by then.
func TestCheckoutClosedPage(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t).start()
		require.False(t, s.click("A", "3ds"))
		require.False(t, s.click("B", "3ds"))
		s.stripe.mu.Lock()
		for _, p := range s.stripe.payments {
			p.status = "requires_capture"
		}
		s.stripe.mu.Unlock()

		require.NoError(t, collect(t.Context(), s.db, "B", "pi_1"))
		s.requirePaid("B")
		require.Equal(t, "A", s.stripe.ordersWith("requires_capture"))
	})
}

// runShop is the process that TestCheckoutKilled kills.
func runShop(ctx context.Context, file, stripeURL string) error {
	db, err := openDatabase(file)
	if err != nil {
		return err
	}
	if _, err := openShop(ctx, db, stripeURL, nil); err != nil {
		return err
	}
	if err := checkout(ctx, db, http.DefaultClient, stripeURL, "A", "pm_1"); err != nil {
		return err
	}
	select {}
}

func TestCheckoutKilled(t *testing.T) {
	testenv.Long(t)
	exe, err := os.Executable()
	require.NoError(t, err)

	for _, row := range []struct {
		during     string // the end of the path of the request whose response the shop never gets
		downtime   time.Duration
		next, paid string
	}{
		{"payment_intents", 0, "A", "A"},
		{"payment_intents", 0, "B", "B"}, // The customer orders again, and pays only once.
		{"capture", 0, "A", "A"},
		{"capture", time.Hour, "A", "A"},
		{"capture", 0, "B", "AB"}, // They were told that A was received.
	} {
		t.Run(fmt.Sprint(row.during, "/", row.downtime, "/then_", row.next), func(t *testing.T) {
			s := newShop(t)
			performed := proctest.NewBarrier()
			s.stripe.beforeResponse = func(r *http.Request) {
				if path.Base(r.URL.Path) == row.during {
					performed.Pass()()
				}
			}
			server := httptest.NewServer(s.stripe)
			defer server.Close()

			func() {
				defer performed.Open()
				child, err := proctest.Start(nil, exe, "shop", s.file, server.URL)
				require.NoError(t, err)
				defer child.Close()
				require.NoError(t, child.Reached(t.Context(), performed))
				require.NoError(t, child.Kill())
			}()
			server.Close()
			s.stripe.beforeResponse = nil

			restart := time.Now().Add(row.downtime).Round(0)
			synctest.Test(t, func(t *testing.T) {
				time.Sleep(time.Until(restart))
				s.T = t
				s.db, err = openDatabase(s.file) // A bubble needs its own pool.
				require.NoError(t, err)
				t.Cleanup(func() { s.db.Close() })

				require.True(t, s.start().click(row.next, "pm_2"))
				s.requirePaid(row.paid)
			})
		})
	}
}
