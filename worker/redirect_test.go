package worker_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/store/memstore"
)

// A redirectingBank redirects some paths, and answers the others.
type redirectingBank struct {
	status    int
	redirects map[string]string
	paysAt    string // This path pays even if it then redirects.
	paid      int
	requests  int
}

func (b *redirectingBank) RoundTrip(r *http.Request) (*http.Response, error) {
	b.requests++
	if r.URL.Path == b.paysAt {
		b.paid++
	}
	if to := b.redirects[r.URL.Path]; to != "" {
		return status(b.status, "Location", to), nil
	}
	return status(http.StatusOK), nil
}

func TestRedirectAfterTheWork(t *testing.T) {
	t.Parallel()
	type paths = map[string]string
	for name, bank := range map[string]*redirectingBank{
		"to itself":             {status: 307, paysAt: "/payments", redirects: paths{"/payments": "/payments"}},
		"to itself, forever":    {status: 308, paysAt: "/payments", redirects: paths{"/payments": "/payments"}},
		"with a query":          {status: 307, paysAt: "/payments", redirects: paths{"/payments": "?paid=1"}},
		"in another spelling":   {status: 307, paysAt: "/payments", redirects: paths{"/payments": "https://BANK.example:443/%70ayments"}},
		"to the recorded path":  {status: 307, paysAt: "/payments/", redirects: paths{"/payments": "/payments/", "/payments/": "/payments"}},
		"to the result":         {status: 307, paysAt: "/payments", redirects: paths{"/payments": "/payments/17"}},
		"to a page that pays":   {status: 307, paysAt: "/payments", redirects: paths{"/payments": "/cart", "/cart": "/payments"}},
		"from behind the slash": {status: 307, paysAt: "/payments/", redirects: paths{"/payments": "/payments/", "/payments/": "/payments/"}},
	} {
		runBubble(t, name, func(t *testing.T) {
			w := open(t, memstore.New(nil), "w", intentlog.Target{Base: "https://bank.example", Transport: bank})
			startRun(t, w)
			_, err := w.Do(t.Context(), "order", "charge", pay(1))
			require.ErrorContains(t, err, "may have done the work")

			time.Sleep(time.Hour)
			require.ErrorIs(t, w.Cancel(t.Context(), "order", "charge", intentlog.Cancellation{}), intentlog.ErrTooLate)
			require.Equal(t, 1, bank.paid)
		})
	}
}

func TestRedirectBeforeTheWork(t *testing.T) {
	for _, c := range []struct {
		status int
		to     string
	}{{307, "/payments/"}, {307, "/v2/payments"}, {307, "/eu/payments/?a=b"}, {308, "/charges"}} {
		runBubble(t, fmt.Sprint(c), func(t *testing.T) {
			path, _, _ := strings.Cut(c.to, "?")
			bank := &redirectingBank{status: c.status, paysAt: path, redirects: map[string]string{"/payments": c.to}}
			w := open(t, memstore.New(nil), "w", intentlog.Target{Base: "https://bank.example", Transport: bank})
			_, err := w.Do(t.Context(), "order", "charge", pay(1))
			require.NoError(t, err)
			require.Equal(t, 1, bank.paid)
		})
	}
}

func TestFiveRedirects(t *testing.T) {
	for hops, paid := range map[int]int{5: 1, 6: 0} {
		runBubble(t, fmt.Sprint(hops), func(t *testing.T) {
			bank := &redirectingBank{status: 307, paysAt: "/payments", redirects: map[string]string{}}
			for range hops {
				bank.redirects[bank.paysAt] = "/x" + bank.paysAt
				bank.paysAt = "/x" + bank.paysAt
			}

			w := open(t, memstore.New(nil), "w", intentlog.Target{Base: "https://bank.example", Transport: bank})
			_, err := w.Do(t.Context(), "order", "charge", pay(1))
			require.Equal(t, paid == 0, isHeld(err))
			require.Equal(t, paid, bank.paid)
			require.Equal(t, 6, bank.requests)
		})
	}
}

func TestRenamedRoute(t *testing.T) {
	runBubble(t, "", func(t *testing.T) {
		bank := &redirectingBank{status: 307, paysAt: "/charges", redirects: map[string]string{"/payments": "/charges"}}
		w := open(t, memstore.New(nil), "w", intentlog.Target{Base: "https://bank.example", Transport: bank})
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.ErrorContains(t, err, "reject the action, and send to the new path under a new name")

		require.NoError(t, w.Resolve(t.Context(), mustHolds(t, w)[0].ID, byAda(intentlog.Reject)))
		_, err = w.Do(t.Context(), "order", "charge-2", intent.POST("bank", "/charges", map[string]int{"amount": 1}))
		require.NoError(t, err)
		require.Equal(t, 1, bank.paid)
	})
}
