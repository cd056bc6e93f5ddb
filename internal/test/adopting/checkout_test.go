package adopting

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/test/proctest"
)

// These tests run the checkout of docs/adopting.md, which is in guide_test.go.

// fakeStripe charges cards, and replays its responses by key.
type fakeStripe struct {
	afterCharge func() // may be nil

	mu        sync.Mutex
	outage    string // how requests fail in RoundTrip; empty if they don't
	responses map[string]string
	objects   []string
	charged   []string // one order for each charge
}

func (s *fakeStripe) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Request-Id", "req_1")
	body := s.respond(r, w.Header())
	if strings.Contains(body, "card_declined") {
		w.WriteHeader(http.StatusPaymentRequired)
	}
	if s.afterCharge != nil {
		s.afterCharge()
	}
	fmt.Fprint(w, body)
}

func (s *fakeStripe) respond(r *http.Request, header http.Header) string {
	s.mu.Lock()
	defer s.mu.Unlock()

	key := r.Header.Get(keyHeader)
	switch action := r.FormValue("metadata[action]"); {
	case r.URL.Path == "/v1/payment_intents/search":
		return `{"data":[` + strings.Join(s.objects, ",") + `]}`
	case s.responses[key] != "":
		header.Set("Idempotent-Replayed", "true")
	case r.FormValue("payment_method") == "declined":
		s.responses[key] = `{"error":{"type":"card_error","code":"card_declined"}}`
	default:
		s.responses[key] = fmt.Sprintf(`{"id":"pi_%d","object":"payment_intent","status":"succeeded","amount":1799,"currency":"eur","metadata":{"action":%q}}`, len(s.objects), action)
		s.objects = append(s.objects, s.responses[key])
		s.charged = append(s.charged, path.Dir(action))
	}
	return s.responses[key]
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
	w      *intentlog.Worker
}

func openDatabase(file string) (*sql.DB, error) {
	return sql.Open("sqlite", file+"?_pragma=busy_timeout(10000)&_pragma=journal_mode(WAL)&_pragma=synchronous(FULL)&_txlock=immediate")
}

func newShop(t *testing.T) *shop {
	file := filepath.Join(t.TempDir(), "shop.db")
	db, err := openDatabase(file)
	require.NoError(t, err)
	t.Cleanup(func() { db.Close() })
	_, err = db.Exec("CREATE TABLE orders (id TEXT, paid BOOLEAN); INSERT INTO orders VALUES ('A', false), ('B', false)")
	require.NoError(t, err)
	return &shop{T: t, stripe: &fakeStripe{responses: map[string]string{}}, file: file, db: db}
}

func (s *shop) start() *shop {
	w, err := openShop(s.Context(), s.db, "", s.stripe)
	require.NoError(s, err)
	s.Cleanup(func() {
		w.Close()
		w.Log().Close()
	})
	s.w = w
	return s
}

// click returns what the customer is told.
func (s *shop) click(order, card string) string {
	switch err := checkout(s.Context(), s.w, Order{ID: order, Amount: 1799}, card); {
	case err == nil:
		return "paid"
	case errors.Is(err, intentlog.ErrNoEffect):
		return "not paid"
	}
	return "checking"
}

// requirePaid checks that exactly these orders are marked as paid, and that each was charged once.
func (s *shop) requirePaid(orders string) {
	require.EventuallyWithT(s, func(t *assert.CollectT) {
		var marked string
		require.NoError(t, s.db.QueryRow("SELECT coalesce(group_concat(id, ''), '') FROM orders WHERE paid").Scan(&marked))
		require.Equal(t, orders, marked)
	}, 3*time.Minute, 100*time.Millisecond)

	s.stripe.mu.Lock()
	defer s.stripe.mu.Unlock()
	require.Equal(s, orders, strings.Join(s.stripe.charged, ""))
}

func TestCheckoutDoubleClick(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t).start()
		told := make(chan string)
		go func() { told <- s.click("A", "pm_1") }()
		require.Equal(t, "paid", s.click("A", "pm_2"))
		require.Equal(t, "paid", <-told)
		require.Equal(t, "paid", s.click("A", "pm_3"))
		s.requirePaid("A")

		require.ErrorIs(t, checkout(t.Context(), s.w, Order{ID: "A", Amount: 9999}, "pm_4"), intentlog.ErrMismatch)
	})
}

func TestCheckoutAfterDecline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t).start()
		require.Equal(t, "not paid", s.click("A", "declined"))
		time.Sleep(time.Minute)
		s.requirePaid("")
		require.Equal(t, "paid", s.click("A", "pm_2"))
		s.requirePaid("A")
	})
}

func TestCheckoutOutage(t *testing.T) {
	const short, long = 200 * time.Millisecond, 2 * time.Minute
	for _, row := range []struct {
		outage string
		length time.Duration
		told   string

		next, toldNext string // the order that the customer pays afterward; empty if they leave
		paid           string
	}{
		{"refused", short, "paid", "", "", "A"},
		{"refused", long, "not paid", "A", "paid", "A"},
		{"refused", long, "not paid", "B", "paid", "B"},
		{"refused", long, "not paid", "", "", ""},

		{"503", short, "paid", "", "", "A"},
		{"503", long, "checking", "A", "checking", ""},
		{"503", long, "checking", "B", "paid", "B"},
		{"503", long, "checking", "", "", ""},

		{"responses_lost", long, "checking", "A", "paid", "A"},
		{"responses_lost", long, "checking", "B", "paid", "AB"}, // as without the library, but A is marked too
		{"responses_lost", long, "checking", "", "", "A"},
	} {
		t.Run(fmt.Sprint(row.outage, "/", row.length, "/then_", cmp.Or(row.next, "leaves")), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newShop(t).start()
				s.stripe.fail(row.outage)
				time.AfterFunc(row.length, func() { s.stripe.fail("") })
				require.Equal(t, row.told, s.click("A", "pm_1"))

				time.Sleep(row.length)
				if row.next != "" {
					require.Equal(t, row.toldNext, s.click(row.next, "pm_2"))
				}
				time.Sleep(10 * time.Minute)
				s.requirePaid(row.paid)
			})
		})
	}
}

// Stripe is back before the expiry, but the customer has closed the page by then.
func TestCheckoutClosedPage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t).start()
		s.stripe.fail("refused")
		ctx, closePage := context.WithCancel(t.Context())
		time.AfterFunc(300*time.Millisecond, closePage)
		require.Error(t, checkout(ctx, s.w, Order{ID: "A", Amount: 1799}, "pm_1"))

		s.stripe.fail("")
		require.Equal(t, "paid", s.click("B", "pm_2"))
		time.Sleep(time.Minute)
		s.requirePaid("B")
	})
}

// runShop is the process that TestCheckoutKilled kills.
func runShop(ctx context.Context, file, stripeURL string) error {
	db, err := openDatabase(file)
	if err != nil {
		return err
	}
	w, err := openShop(ctx, db, stripeURL, nil)
	if err != nil {
		return err
	}

	for { // On a busy machine an attempt can expire unsent, and the customer then clicks again.
		if err := checkout(ctx, w, Order{ID: "A", Amount: 1799}, "pm_1"); !errors.Is(err, intentlog.ErrNoEffect) {
			return err
		}
	}
}

func TestCheckoutKilled(t *testing.T) {
	exe, err := os.Executable()
	require.NoError(t, err)

	for name, downtime := range map[string]time.Duration{"restart_at_once": 0, "restart_after_expiry": time.Hour} {
		t.Run(name, func(t *testing.T) {
			s := newShop(t)
			charged := proctest.NewBarrier()
			s.stripe.afterCharge = func() { charged.Pass()() }
			server := httptest.NewServer(s.stripe)
			defer server.Close()

			func() {
				defer charged.Open()
				child, err := proctest.Start(nil, exe, "shop", s.file, server.URL)
				require.NoError(t, err)
				defer child.Close()
				require.NoError(t, child.Reached(t.Context(), charged))
				require.NoError(t, child.Kill())
			}()
			server.Close()
			s.stripe.afterCharge = nil

			restart := time.Now().Add(downtime).Round(0)
			synctest.Test(t, func(t *testing.T) {
				time.Sleep(time.Until(restart))
				s.T = t
				s.db, err = openDatabase(s.file) // A bubble needs its own pool.
				require.NoError(t, err)
				t.Cleanup(func() { s.db.Close() })

				s.start().requirePaid("A")
				require.Equal(t, "paid", s.click("A", "pm_2"))
				s.requirePaid("A")
			})
		})
	}
}
