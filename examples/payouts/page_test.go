package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"regexp"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/intent"
)

// browser fills in the service's form. Its tests run in a bubble, whose clock moves only while they wait.
type browser struct {
	t *testing.T
	s *service
}

func browse(t *testing.T, test func(*testing.T, browser)) {
	synctest.Test(t, func(t *testing.T) {
		s, err := openService(t.Context(), filepath.Join(t.TempDir(), "payouts.db"), "https://bank.example")
		require.NoError(t, err)
		defer s.close()
		test(t, browser{t, s})
	})
}

// form loads the page, and returns the values that its form starts with.
func (b browser) form() url.Values {
	w := httptest.NewRecorder()
	b.s.handler().ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/", nil))

	form := url.Values{"tenant": {"acme"}}
	for _, input := range regexp.MustCompile(`<input name="(\w+)" value="([^"]*)"`).FindAllStringSubmatch(w.Body.String(), -1) {
		form.Set(input[1], input[2])
	}
	return form
}

func (b browser) submit(form url.Values) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	b.s.handler().ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/payouts?"+form.Encode(), nil))
	return w
}

func (b browser) payouts() (n int) {
	require.NoError(b.t, b.s.db.QueryRow("SELECT count(*) FROM payouts").Scan(&n))
	return n
}

func TestFormLeftOpen(t *testing.T) {
	browse(t, func(t *testing.T, b browser) {
		form := b.form()
		time.Sleep(2 * time.Minute)
		submitted := time.Now()
		require.Equal(t, http.StatusSeeOther, b.submit(form).Code)

		actions, err := b.s.worker.Actions(t.Context(), jobID("acme", form.Get("id")))
		require.NoError(t, err)
		require.WithinDuration(t, submitted.Add(time.Minute), actions[0].Intent.Expires, time.Second)
	})
}

func TestTwoFormsInOneSecond(t *testing.T) {
	browse(t, func(t *testing.T, b browser) {
		first := b.form()
		second := b.form()
		for _, form := range []url.Values{first, second, second} { // The last one is a double click.
			require.Equal(t, http.StatusSeeOther, b.submit(form).Code)
		}
		require.Equal(t, 2, b.payouts())
	})
}

func TestInvalidForm(t *testing.T) {
	browse(t, func(t *testing.T, b browser) {
		for _, c := range []struct{ field, value, want string }{
			{"id", "", "needs an ID"},
			{"id", " ", "needs an ID"},
			{"iban", "\u00a0", "an IBAN"},
			{"iban", "\u200b", "an IBAN"},
			{"id", "invoice 7", "enter a short ID"},
			{"cents", "92.50", "whole number of cents"},
			{"cents", "-1", "at least one cent"},
			{"cutoff", "tomorrow", "or leave it empty"},
		} {
			form := b.form()
			form.Set(c.field, c.value)
			w := b.submit(form)
			require.Equal(t, http.StatusBadRequest, w.Code, c)
			require.Contains(t, w.Body.String(), c.want)
		}
		require.Zero(t, b.payouts())
	})
}

// The status column is written just after the log has the outcome. Until then, the page must not
// offer to cancel a payout that has ended.
func TestPageBeforeStatusIsWritten(t *testing.T) {
	t.Parallel()
	for status, want := range map[string]string{"processing": "at the bank<td>P1", "paid": "paid<td>P1", "failed": "not paid"} {
		t.Run(status, func(t *testing.T) {
			t.Parallel()
			bank := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path == "/token" {
					fmt.Fprint(w, `{"access_token":"token","expires_in":60}`)
					return
				}
				w.Header().Set("Bank-Request-Id", "1")
				fmt.Fprintf(w, `{"id":"P1","status":%q}`, status)
			}))
			defer bank.Close()

			s, err := openService(t.Context(), filepath.Join(t.TempDir(), "payouts.db"), bank.URL)
			require.NoError(t, err)
			defer s.close()
			_, err = s.db.Exec("CREATE TRIGGER lag BEFORE UPDATE OF status ON payouts BEGIN SELECT RAISE(IGNORE); END")
			require.NoError(t, err)

			p := payout{Tenant: "acme", ID: "p1", IBAN: "DE02", Cents: 9250}
			require.NoError(t, s.create(t.Context(), p))
			_, err = s.worker.Do(t.Context(), "acme/p1", action, intent.POST("bank/acme", "/payouts", p))
			require.Equal(t, status == "paid", err == nil, err)

			w := httptest.NewRecorder()
			s.handler().ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/", nil))
			require.Contains(t, w.Body.String(), "<td>9250<td>"+want)
			require.NotContains(t, w.Body.String(), "Cancel</button>")
		})
	}
}
