package main

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/javatest"
	"github.com/intentlog/intentlog/internal/test/lookuptest"
	"github.com/intentlog/intentlog/internal/test/proctest"
	_ "github.com/intentlog/intentlog/internal/test/quiet"
	"github.com/intentlog/intentlog/internal/test/testenv"
)

// TestMain runs main if the test binary was started as the service, so that tests can kill it.
func TestMain(m *testing.M) {
	if os.Getenv("ROLE") == "service" {
		main()
		return
	}
	m.Run()
}

// gateway sits in front of the bank. It loses requests and responses, and throttles some payouts.
type gateway struct {
	bank      http.Handler
	throttled sync.Map      // the time until which a payout gets a 429, by its ID
	posted    chan struct{} // signals that a payout's request is in flight
}

func (g *gateway) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	var p payout
	if json.Unmarshal(body, &p) == nil {
		select {
		case g.posted <- struct{}{}:
		default:
		}
	}
	if until, ok := g.throttled.Load(p.ID); ok && time.Now().Before(until.(time.Time)) {
		w.WriteHeader(http.StatusTooManyRequests)
		return
	}
	if r.URL.Path == "/token" || rand.N(8) > 0 {
		g.bank.ServeHTTP(w, r)
		return
	}
	if rand.N(2) == 0 {
		g.bank.ServeHTTP(httptest.NewRecorder(), r)
	}
	w.WriteHeader([]int{200, 404, 422, 502}[rand.N(4)])
	fmt.Fprint(w, "<html>Maintenance</html>")
}

// The service is killed repeatedly, while webhooks are lost and duplicated. In the end its
// table must agree with the bank's ledger.
func TestKilled(t *testing.T) {
	testenv.Long(t) // It usually takes over a minute, most of which is waiting.
	ports, release, err := javatest.Ports(1)
	require.NoError(t, err)
	defer release()
	address := fmt.Sprint("127.0.0.1:", ports[0])
	file := filepath.Join(t.TempDir(), "payouts.db")
	bank := newFakeBank("http://" + address)
	bank.delay = 20 * time.Millisecond
	bank.webhookCopies = func() int { return rand.N(3) }
	front := &gateway{bank: bank, posted: make(chan struct{})}
	bankServer := httptest.NewServer(front)
	defer bankServer.Close()
	start := func() *proctest.Child {
		service, err := proctest.Start([]string{"ROLE=service"}, os.Args[0], "-db", file, "-listen", address, "-bank", bankServer.URL)
		require.NoError(t, err)
		t.Cleanup(service.Close)
		return service
	}

	// A client creates payouts, and retries each request until it gets a response.
	want := map[string]string{} // the status that each job must end with
	ordering, stopOrdering := context.WithCancel(t.Context())
	var client sync.WaitGroup
	client.Go(func() {
		for i := 0; ordering.Err() == nil; i++ {
			p := payout{Tenant: []string{"acme", "globex"}[i%2], ID: fmt.Sprint("p", i), IBAN: "DE02", Cents: int64(100 + i), CutOff: time.Now().Add(time.Hour)}
			job := jobID(p.Tenant, p.ID)
			want[job] = "paid"
			switch i % 7 {
			case 0:
				p.IBAN = "CLOSED"
				want[job] = "failed"
			case 1: // the bank would accept it, but only after its cut-off
				p.CutOff = time.Now().Add(200 * time.Millisecond)
				want[job] = "expired"
				front.throttled.Store(p.ID, p.CutOff.Add(3*time.Second))
			case 2: // there is time to cancel it
				front.throttled.Store(p.ID, time.Now().Add(2*time.Second))
			}
			post(t.Context(), address, "/payouts", url.Values{
				"tenant": {p.Tenant}, "id": {p.ID}, "iban": {p.IBAN}, "cents": {fmt.Sprint(p.Cents)}, "cutoff": {p.CutOff.Format(time.RFC3339Nano)},
			})
			if canceled := i%7 == 2 || i%7 == 3; canceled && post(t.Context(), address, "/cancel", url.Values{"job": {job}}) == http.StatusSeeOther {
				want[job] = "canceled"
			}
			time.Sleep(10 * time.Millisecond)
		}
	})
	defer client.Wait()
	defer stopOrdering()

	kills := testenv.Sample(t, 200)
	for range kills {
		service := start()
		for range 1 + rand.N(8) {
			select {
			case <-front.posted:
			case <-time.After(time.Minute):
				t.Fatal("the service sends nothing:", service.Kill())
			}
		}
		time.Sleep(rand.N(3 * time.Millisecond))
		require.NoError(t, service.Kill())
	}
	start()
	stopOrdering()
	client.Wait()

	db, err := sql.Open("sqlite", "file:"+file+"?_pragma=busy_timeout(5000)")
	require.NoError(t, err)
	defer db.Close()
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		var open string
		require.NoError(t, db.QueryRow("SELECT coalesce(group_concat(job), '') FROM payouts WHERE status = 'open'").Scan(&open))
		require.Empty(t, open)
	}, 5*time.Minute, 100*time.Millisecond)

	bank.mu.Lock()
	defer bank.mu.Unlock()
	booked := map[string]*transfer{}
	for _, tr := range bank.ledger {
		job := jobID(tr.Tenant, tr.ID)
		require.NotContains(t, booked, job, "booked twice")
		require.Contains(t, want, job, "booked for another tenant")
		booked[job] = tr
	}
	counts := map[string]int{}
	for job, wanted := range want {
		var status, note string
		var cents int64
		require.NoError(t, db.QueryRow("SELECT status, note, cents FROM payouts WHERE job = ?", job).Scan(&status, &note, &cents), job)
		require.Equal(t, wanted, status, job)
		counts[status]++
		if status == "expired" || status == "canceled" {
			require.NotContains(t, booked, job, status)
			continue
		}
		require.Contains(t, booked, job, status)
		require.Equal(t, booked[job].Status, status, job)
		require.Equal(t, booked[job].Cents, cents, job)
		if status == "paid" {
			require.Equal(t, booked[job].BankID, note, job)
		}
	}
	t.Log(kills, "kills:", counts)
	require.Len(t, counts, 4, "the run must have each status")
}

// post repeats a request until the service answers it.
func post(ctx context.Context, address, path string, form url.Values) (status int) {
	for ctx.Err() == nil {
		req, _ := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+address+path, strings.NewReader(form.Encode()))
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		if resp, err := http.DefaultTransport.RoundTrip(req); err == nil {
			resp.Body.Close()
			if resp.StatusCode < 500 {
				return resp.StatusCode
			}
		}
		time.Sleep(5 * time.Millisecond)
	}
	return 0
}

func TestWebhook(t *testing.T) {
	// The bank's gateway loses every response, so only webhooks can settle the payout.
	gateway := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/token" {
			fmt.Fprint(w, `{"access_token":"secret","expires_in":3600}`)
			return
		}
		w.WriteHeader(http.StatusBadGateway)
	}))
	defer gateway.Close()

	s, err := openService(t.Context(), filepath.Join(t.TempDir(), "payouts.db"), gateway.URL)
	require.NoError(t, err)
	defer s.close()
	require.NoError(t, s.create(t.Context(), payout{Tenant: "acme", ID: "p1", IBAN: "DE02", Cents: 100}))
	require.ErrorIs(t, s.create(t.Context(), payout{Tenant: "acme", ID: "p1", IBAN: "DE03", Cents: 100}), errIDTaken)
	require.ErrorIs(t, s.create(t.Context(), payout{Tenant: "nobody", ID: "p1", IBAN: "DE02", Cents: 100}), errNoTenant)
	serve := func(req *http.Request) *httptest.ResponseRecorder {
		w := httptest.NewRecorder()
		s.handler().ServeHTTP(w, req)
		return w
	}
	deliver := func(tenant, secret, status string) int {
		object := fmt.Sprintf(`{"id":"tr_1","reference":"p1","status":%q}`, status)
		req := httptest.NewRequest(http.MethodPost, "/webhooks/"+tenant, strings.NewReader(object))
		req.Header.Set("Bank-Signature", sign(secret, []byte(object)))
		return serve(req).Code
	}
	shown := func() string { return serve(httptest.NewRequest(http.MethodGet, "/", nil)).Body.String() }

	require.Equal(t, http.StatusUnauthorized, deliver("acme", "globex-webhook", "paid"))
	require.Equal(t, http.StatusUnauthorized, deliver("nobody", "", "paid"))
	require.Equal(t, http.StatusOK, deliver("globex", "globex-webhook", "paid"), "globex has no such payout")
	require.Equal(t, http.StatusInternalServerError, deliver("acme", "acme-webhook", "on the moon"))
	require.Equal(t, http.StatusOK, deliver("acme", "acme-webhook", "paid"), "it can't be about a payout that wasn't sent")
	require.Contains(t, shown(), `value="acme/p1">Cancel`)

	require.Equal(t, http.StatusNotFound, serve(httptest.NewRequest(http.MethodPost, "/cancel?job=no+such+job", nil)).Code)

	_, err = s.worker.RunOnce(t.Context())
	require.NoError(t, err)
	require.Equal(t, http.StatusOK, deliver("acme", "acme-webhook", "processing"))
	require.Contains(t, shown(), "<td>at the bank<td>tr_1")
	require.Equal(t, http.StatusConflict, serve(httptest.NewRequest(http.MethodPost, "/cancel?job=acme/p1", nil)).Code)
	for _, status := range []string{"paid", "processing", "paid", "failed"} {
		require.Equal(t, http.StatusOK, deliver("acme", "acme-webhook", status), status)
	}
	require.Eventually(t, func() bool { return strings.Contains(shown(), "<td>paid<td>tr_1") }, time.Minute, 10*time.Millisecond)
}

// A payout is submitted again after it has ended, and its job has been deleted from the log.
func TestCreateAgain(t *testing.T) {
	s, err := openService(t.Context(), filepath.Join(t.TempDir(), "payouts.db"), "https://bank.example")
	require.NoError(t, err)
	defer s.close()

	for status, want := range map[string]error{"paid": nil, "failed": errNotPaid, "expired": errNotPaid, "canceled": errNotPaid} {
		t.Run(status, func(t *testing.T) {
			job := jobID("acme", status)
			_, err := s.db.Exec("INSERT INTO payouts (job, iban, cents, status) VALUES (?, 'DE02', 100, ?)", job, status)
			require.NoError(t, err)

			require.ErrorIs(t, s.create(t.Context(), payout{Tenant: "acme", ID: status, IBAN: "DE02", Cents: 100}), want)
			_, err = s.worker.Receipt(t.Context(), job, action)
			require.ErrorIs(t, err, intentlog.ErrNotRecorded, "it must not be enqueued again")
		})
	}
}

// Rotating a secret revokes its tokens, even those that haven't expired.
func TestSecretRotated(t *testing.T) {
	var granted atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		granted.Add(1)
		_, secret, _ := r.BasicAuth()
		fmt.Fprintf(w, `{"access_token":"for-%s","expires_in":86400}`, secret)
	}))
	defer server.Close()
	s, err := openService(t.Context(), filepath.Join(t.TempDir(), "payouts.db"), server.URL)
	require.NoError(t, err)
	defer s.close()

	b := newBank(s.db, server.URL)
	for _, secret := range []string{"old", "new", "new"} {
		_, err := s.db.Exec("UPDATE tenants SET client_secret = ? WHERE name = 'acme'", secret)
		require.NoError(t, err)

		target, err := b.findTarget(t.Context(), "bank/acme")
		require.NoError(t, err)
		req := httptest.NewRequest(http.MethodPost, "/payouts", nil)
		require.NoError(t, target.Auth(req))
		require.Equal(t, "Bearer for-"+secret, req.Header.Get("Authorization"))
	}
	require.EqualValues(t, 2, granted.Load(), "tokens are still cached")
}

// A proxy serves the page under a path prefix.
func TestPathPrefix(t *testing.T) {
	s, err := openService(t.Context(), filepath.Join(t.TempDir(), "payouts.db"), "https://bank.example")
	require.NoError(t, err)
	defer s.close()
	proxy := httptest.NewServer(http.StripPrefix("/finance", s.handler()))
	defer proxy.Close()

	form := url.Values{"tenant": {"acme"}, "id": {"p1"}, "iban": {"DE02"}, "cents": {"100"}, "cutoff": {"2100-01-01T00:00:00Z"}, "job": {"acme/p1"}}
	for _, path := range []string{"/finance/payouts", "/finance/cancel"} {
		resp, err := http.PostForm(proxy.URL+path, form)
		require.NoError(t, err)
		body, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		require.NoError(t, err)
		require.Contains(t, string(body), "<td>acme/p1")
		require.NotContains(t, string(body), `="/`, "links and forms must be relative")
	}
}

func TestLookup(t *testing.T) {
	const paid = `{"id":"tr_1","status":"paid","reference":"p1","cents":500}`
	lookuptest.Check(t, lookuptest.Example{
		Contract:     contract,
		Lookup:       lookup,
		Intent:       intent.POST("bank/acme", "/payouts", payout{ID: "p1", Cents: 500}).WithAction("acme/p1", action),
		Header:       http.Header{"Bank-Request-Id": {"1"}},
		Absent:       lookuptest.Answer{Status: 404, Body: `{"error":"no_such_payout"}`},
		Own:          paid,
		OtherAction:  strings.Replace(paid, "p1", "p2", 1),
		OtherContent: strings.Replace(paid, "500", "900", 1),
	})
}
