package explain_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/explain"
	"github.com/intentlog/intentlog/internal/test/holds"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
)

func lose(context.Context, receipt.Request) (*receipt.Receipt, error) {
	return nil, io.ErrUnexpectedEOF
}

// open returns a worker with the target bank.
func open(t *testing.T, log store.Store, bank intentlog.Target) *intentlog.Worker {
	bank.MaxSends = 1
	w, err := intentlog.Open(t.Context(), log, &intentlog.Options{Targets: intentlog.Targets{"bank": bank}})
	require.NoError(t, err)
	t.Cleanup(func() { w.Close() })
	return w
}

// hold requests an action of job j, and returns the ID of its hold.
func hold(t *testing.T, w *intentlog.Worker, name string, body any) string {
	t.Helper()
	_, err := w.Do(t.Context(), "j", name, intent.POST("bank", "/", body))
	var held *intentlog.HeldError
	require.ErrorAs(t, err, &held)
	return held.ID
}

func read(t *testing.T, w *intentlog.Worker) *explain.Timeline {
	t.Helper()
	s, err := explain.Read(t.Context(), w.Log(), "j")
	require.NoError(t, err)
	return s
}

func TestCaseLastLookup(t *testing.T) {
	result := errors.New("status 503")
	w := open(t, memstore.New(), intentlog.Target{Send: lose, Contract: receipt.Contract{
		Lookup: func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, result },
	}})
	hold(t, w, "pay", nil)
	after := func(err error) *explain.Case {
		result = err
		_, err = w.Recover(t.Context(), "j")
		require.NoError(t, err)
		return read(t, w).Case()
	}
	require.Contains(t, after(errors.New("status 500")).Why[1], "status 500")
	reset := after(errors.New("read 10.0.0.1:40001: connection reset"))
	require.Contains(t, reset.Why[1], "connection reset")
	require.Equal(t, reset.ID, after(errors.New("read 10.0.0.1:40002: connection reset")).ID, "another port is no news")
	require.Contains(t, after(receipt.ErrAbsent).Why[1], "no record")
}

// Neither reason shows what the lookup has returned.
func TestCaseNoRecord(t *testing.T) {
	for reason, contract := range map[receipt.Reason]receipt.Contract{
		receipt.ReasonInFlight: {SettlesWithin: 48 * time.Hour}, receipt.ReasonKeyExpired: {KeyTTL: time.Hour},
	} {
		synctest.Test(t, func(t *testing.T) {
			result := receipt.ErrAbsent
			contract.Lookup = func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, result }
			w := open(t, memstore.New(), intentlog.Target{Send: lose, Contract: contract})
			hold(t, w, "pay", nil)
			time.Sleep(2 * time.Hour)
			after := func(err error) *explain.Case {
				result = err
				_, err = w.Recover(t.Context(), "j")
				require.NoError(t, err)
				return read(t, w).Case()
			}
			c := after(receipt.ErrAbsent)
			require.Equal(t, reason, c.Reason)
			require.Contains(t, c.Why[1], "Asked Bank: no record.")
			require.Equal(t, c.ID, after(receipt.ErrAbsent).ID)
			require.Contains(t, after(receipt.ErrInFlight).Why[1], "Asked Bank: still in progress.")
		})
	}
}

func TestCasePasswordInError(t *testing.T) {
	w := open(t, memstore.New(), intentlog.Target{Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
		return nil, &url.Error{Op: "Post", URL: "https://bank.example/pay?id=7&password=swordfish&api_key=swordfish", Err: io.EOF}
	}})
	hold(t, w, "pay", nil)
	require.Contains(t, read(t, w).Case().Why[1], `?id=7&password=xxxxx&api_key=xxxxx": EOF`)
}

func TestCaseKeyAddedLater(t *testing.T) {
	bank := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer bank.Close()
	log := memstore.New()
	w := open(t, log, intentlog.Target{Base: bank.URL, Contract: receipt.Contract{HTTP: receipt.HTTP{KeyHeader: "-"}}})
	hold(t, w, "pay", nil)
	require.NoError(t, w.Close())
	w = open(t, log, intentlog.Target{Base: bank.URL, Contract: receipt.Contract{Lookup: lose}})
	_, err := w.Recover(t.Context(), "j")
	require.NoError(t, err)
	require.Empty(t, read(t, w).Case().Clues.Key, "the request was sent without a key")
}

func TestCaseContractWeakened(t *testing.T) {
	log := memstore.New()
	w := open(t, log, intentlog.Target{Send: lose, Contract: receipt.Contract{KeyTTL: 24 * time.Hour}})
	hold(t, w, "pay", nil)
	require.Empty(t, read(t, w).Case().Risk)
	require.NoError(t, w.Close())
	w = open(t, log, intentlog.Target{Send: lose, Contract: receipt.Contract{
		Lookup: func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, receipt.ErrAbsent },
	}})
	_, err := w.Recover(t.Context(), "j")
	require.NoError(t, err)
	require.NotEmpty(t, read(t, w).Case().Risk)
}

func TestCaseCheckMaySend(t *testing.T) {
	for name, contract := range map[string]receipt.Contract{
		"repeatable": {Lookup: lose, Repeatable: func(intent.Intent) bool { return true }},
		"settles":    {Lookup: lose, SettlesWithin: time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			w := open(t, memstore.New(), intentlog.Target{Send: lose, Contract: contract})
			hold(t, w, "pay", nil)
			require.Contains(t, read(t, w).Case().Check, "sent again")
		})
	}
}

func TestStateRefusedJob(t *testing.T) {
	w := open(t, memstore.New(), intentlog.Target{Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
		return nil, receipt.ErrRejected
	}})
	require.Error(t, w.Job(t.Context(), "j", func(ctx context.Context, j *intentlog.Job) error {
		_, err := j.Do(ctx, "pay", intent.POST("bank", "/", nil))
		return err
	}))
	require.Equal(t, explain.Refused, read(t, w).State())
	for _, step := range read(t, w).Steps() {
		require.NotEqual(t, explain.Done, step.State, step.Text)
	}
}

func TestSearchSpellings(t *testing.T) {
	for name, c := range map[string]struct {
		body, text string
		want       int
	}{
		"json_ampersand": {`{"to":"Okafor \u0026 Sons"}`, "Okafor & Sons", 1},
		"json_capital":   {`{"to":"\u00d8rsted A\/S"}`, "Ørsted A/S", 1},
		"form":           {`to=%C3%98rsted%20Wind+Power`, "Ørsted Wind Power", 1},
		"xml":            {`<to>Okafor &amp; Sons</to>`, "Okafor & Sons", 1},
		"binary":         {"\x00\xffNordwind", "nordwind", 1},
		"log_format":     {`{}`, "carnation", 0},
	} {
		t.Run(name, func(t *testing.T) {
			w := open(t, memstore.New(), intentlog.Target{Send: lose})
			hold(t, w, "pay", []byte(c.body))
			found, err := explain.Search{Text: c.text, Limit: 1, Time: time.Hour}.Run(t.Context(), w.Log())
			require.NoError(t, err)
			require.Equal(t, c.want, found.Matches)
		})
	}
}

// Each decision is exported with the request that it was about.
func TestExportDecisions(t *testing.T) {
	w := open(t, memstore.New(), intentlog.Target{Send: lose})
	require.NoError(t, w.Resolve(t.Context(), hold(t, w, "pay", map[string]int{"amount": 900}), intentlog.Reject, "ada", "not there"))
	require.NoError(t, w.Confirm(t.Context(), hold(t, w, "fee", map[string]int{"amount": 5}), "tx_7", "bob", "there"))
	found, err := explain.Search{Ended: true, Decided: time.Now().Add(-time.Hour), Limit: 9, Time: time.Hour}.Run(t.Context(), w.Log())
	require.NoError(t, err)
	var got []string
	for _, s := range found.Jobs {
		var out bytes.Buffer
		require.NoError(t, explain.Export(&out, true, false, func(fn func(*explain.Timeline) error) error { return fn(s) }))
		var rows []map[string]string
		require.NoError(t, json.Unmarshal(out.Bytes(), &rows))
		got = append(got, strings.Join([]string{rows[0]["decided_by"], rows[0]["amount"], rows[0]["state"], rows[0]["reference"]}, ","))
	}
	require.ElementsMatch(t, []string{"ada,900,Canceled,", "bob,5,Done,tx_7"}, got)
}

// unavailable is a log whose jobs can't be read.
type unavailable struct{ store.Store }

func (unavailable) View(context.Context, string) (store.History, error) {
	return store.History{}, io.ErrClosedPipe
}

func TestEachLogUnavailable(t *testing.T) {
	log := memstore.New()
	require.NoError(t, holds.Fill(t.Context(), log, 1))
	require.ErrorIs(t, explain.Query{}.Each(t.Context(), unavailable{log}, func(*explain.Timeline) error { return nil }), io.ErrClosedPipe)
}

// A lookup's first failure is news, even if the hold keeps its reason.
func TestCaseFirstLookup(t *testing.T) {
	log, bank := memstore.New(), intentlog.Target{Send: lose, Contract: receipt.Contract{KeyTTL: 24 * time.Hour}}
	w := open(t, log, bank)
	hold(t, w, "pay", nil)
	require.NoError(t, w.Close())
	bank.Contract = receipt.Contract{Lookup: func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, errors.New("status 503") }}
	w = open(t, log, bank)
	_, err := w.Recover(t.Context(), "j")
	require.NoError(t, err)
	require.Contains(t, read(t, w).Case().Why[1], "Asked Bank: status 503")
}

// A customer's later jobs must not push the held one off the page.
func TestSearchHoldsFirst(t *testing.T) {
	log := memstore.New()
	require.NoError(t, holds.Fill(t.Context(), log, 1))
	w := open(t, log, intentlog.Target{Send: lose})
	require.NoError(t, w.Resolve(t.Context(), hold(t, w, "pay", []byte("Nordwind")), intentlog.Confirm, "ada", "there"))
	found, err := explain.Search{Text: "nordwind", Ended: true, Limit: 1, Time: time.Hour}.Run(t.Context(), log)
	require.NoError(t, err)
	require.Equal(t, 2, found.Matches)
	require.Equal(t, "invoice-0", found.Jobs[0].Job)
}
