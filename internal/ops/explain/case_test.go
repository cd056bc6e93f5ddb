package explain_test

import (
	"context"
	"errors"
	"fmt"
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
	"github.com/intentlog/intentlog/internal/ops/explain"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/internal/test/lookuptest"
	"github.com/intentlog/intentlog/internal/test/opstest"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store/memstore"
)

// Each case is checked an hour after its request, and described as the worker has left it.
func TestCase(t *testing.T) {
	const day = 24 * time.Hour
	all := []string{"confirm", "reject", "retry"}
	refused := errors.Join(receipt.ErrUnprocessed, receipt.ReasonAuth)
	accept := func(context.Context, receipt.Request) (*receipt.Receipt, error) {
		return &receipt.Receipt{Reference: "po_1"}, receipt.ErrPending
	}
	for name, c := range map[string]struct {
		send     opstest.Send
		contract receipt.Contract
		expires  time.Duration
		reason   receipt.Reason
		says     []string
		offers   []string
	}{
		"never_sent": {
			send: opstest.Failing(refused), reason: receipt.ReasonAuth, offers: all[:1],
			says: []string{"Bank has not processed it.", "within a minute", "A worker will try to send it.", explain.LoopKeepsSchedule, "That is safe: no request was processed."},
		},
		"lost": {
			send: opstest.Lose, reason: receipt.ReasonTransport, offers: all,
			says: []string{"It may have arrived.", "Detail: unexpected EOF.", "no way to ask Bank", "not known to detect duplicates"},
		},
		"lost_then_401": {
			send: opstest.Failing(io.EOF, refused), contract: receipt.Contract{KeyTTL: day}, reason: receipt.ReasonAuth, offers: all,
			says: []string{"It may have arrived."},
		},
		"no_record": {
			send: opstest.Lose, contract: receipt.Contract{Lookup: opstest.Absent}, reason: receipt.ReasonUnsafeRetry, offers: all,
			says: []string{"Result of checking with Bank: no record.", "not known to detect duplicates", "Otherwise it stays on hold"},
		},
		"key": {
			send: opstest.Lose, contract: receipt.Contract{KeyTTL: 10 * time.Hour}, reason: receipt.ReasonTransport, offers: all,
			says: []string{"up to 2 times", "That is safe until 09:00 UTC: the idempotency key is still valid.", "Otherwise it is sent again"},
		},
		"key_expired": {
			send: opstest.Lose, contract: receipt.Contract{KeyTTL: time.Hour}, reason: receipt.ReasonKeyExpired, offers: all,
			says: []string{"Bank only detects duplicates for 1 h"},
		},
		"repeatable": {
			send: opstest.Lose, contract: receipt.Contract{KeyTTL: day, Repeatable: true}, reason: receipt.ReasonTransport, offers: all,
			says: []string{"That is safe: the contract declares the request repeatable."},
		},
		"settles": {
			send: opstest.Lose, contract: receipt.Contract{Lookup: opstest.Absent, SettlesWithin: day}, reason: receipt.ReasonInFlight, offers: all,
			says: []string{"Result of checking with Bank: no record.", "once the last request can no longer arrive", "may still arrive"},
		},
		"rejected_retry": {
			send: opstest.Failing(io.EOF, receipt.ErrRejected), contract: receipt.Contract{KeyTTL: day}, reason: receipt.ReasonRetryRejected, offers: all,
			says: []string{"the first request may have arrived"},
		},
		"forbidden": {
			send: opstest.Failing(receipt.ReasonAuth), reason: receipt.ReasonForbidden, offers: all, says: []string{"may have processed the request"},
		},
		"expired": {
			send: opstest.Lose, contract: receipt.Contract{KeyTTL: day}, expires: time.Minute, reason: receipt.ReasonExpired, offers: all[:2],
			says: []string{"has expired, but may have reached Bank"},
		},
		"overdue": {
			send: accept, contract: receipt.Contract{KeyTTL: day, PendingLimit: time.Minute}, reason: receipt.ReasonOverdue, offers: all[:2],
			says: []string{"Bank has accepted it.", "its result is overdue"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := opstest.Open(t, memstore.New(nil), intentlog.Target{Send: c.send, Contract: c.contract})
				in := intent.POST("bank", "/", nil)
				if c.expires > 0 {
					in.Expires = time.Now().Add(c.expires)
				}
				_, err := w.Do(t.Context(), "j", "pay", in)
				require.Error(t, err)
				time.Sleep(time.Hour)
				timeline := opstest.Recovered(t, w)
				got := caseOf(timeline)
				require.Equal(t, c.reason, got.Reason)
				require.Equal(t, c.offers, offered(got))
				for _, want := range c.says {
					require.Contains(t, fmt.Sprint(got.Title, got.Known, got.Next, got.Check, got.Safe, got.Risk), want)
				}

				held, err := w.Holds(t.Context())
				require.NoError(t, err)
				require.Equal(t, held[0].MayHaveArrived, got.MayHaveArrived)
				require.Equal(t, held[0].MayHaveArrived, timeline.Foremost().CancelVerdict() != jobs.Cancel)
				err = w.Resolve(t.Context(), got.ID, intentlog.Resolution{Verdict: intentlog.Resend, By: "ada", Why: "test"})
				require.Equal(t, err == nil, got.Allows("retry"))
			})
		})
	}
}

// The key's lifetime counts from the first request that may have arrived, not from the record.
func TestCaseSafeUntil(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := opstest.Open(t, memstore.New(nil), intentlog.Target{Send: opstest.Lose, Contract: receipt.Contract{KeyTTL: 10 * time.Hour}})
		require.NoError(t, w.Enqueue(t.Context(), "j", "pay", intent.POST("bank", "/", nil)))
		time.Sleep(5 * time.Hour)
		require.Contains(t, caseOf(opstest.Recovered(t, w)).Safe, "until 14:00 UTC")
		time.Sleep(9 * time.Hour)
		c := caseOf(opstest.Read(t, w))
		require.Empty(t, c.Safe)
		require.Contains(t, c.Risk, "may have forgotten")
	})
}

func TestCaseLastLookup(t *testing.T) {
	w := opstest.Open(t, memstore.New(nil), intentlog.Target{Send: opstest.Lose, Contract: receipt.Contract{Lookup: opstest.Lose}})
	opstest.Hold(t, w, "pay", nil)
	for _, message := range []string{"status 500", "connection reset"} {
		require.NoError(t, w.Close())
		w = opstest.Open(t, w.Log(), intentlog.Target{Send: opstest.Lose, Contract: receipt.Contract{Lookup: opstest.Failing(errors.New(message))}})
		require.Contains(t, caseOf(opstest.Recovered(t, w)).Known[1], "Result of checking with Bank: "+message)
	}
}

// The request gets status 504 and its lookup gets 503. Neither may be mistaken for the other.
func TestLookupStatusIsLabeled(t *testing.T) {
	bank := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		w.WriteHeader(http.StatusGatewayTimeout)
	}))
	defer bank.Close()
	contract := receipt.Contract{Lookup: lookuptest.Trusting("/payouts/lookup?key=")}
	target := intentlog.Target{Base: bank.URL, Contract: contract}
	w := opstest.Open(t, memstore.New(nil), target)

	_, err := w.Do(t.Context(), "j", "pay", intent.POST("bank", "/", 1))
	require.EqualError(t, err, "action j/pay is held (transport): lookup: status 503")

	held, err := w.Holds(t.Context())
	require.NoError(t, err)
	require.Equal(t, "lookup: status 503", held[0].Message)

	timeline := opstest.Read(t, w)
	require.Contains(t, caseOf(timeline).Known[1], "Result of checking with Bank: status 503.")
	require.Contains(t, explain.CaseOf(timeline.Foremost(), true).Known[1], "Detail: status 504.")

	require.NoError(t, w.Close())
	decisions, err := recovery.Recover(t.Context(), w.Log(), nil, &recovery.Options{Targets: intentlog.Targets{"bank": target}, Alone: true})
	require.NoError(t, err)
	require.Equal(t, "lookup: status 503", decisions[0].Message)
}

func TestCasePasswordInError(t *testing.T) {
	w := opstest.Open(t, memstore.New(nil), intentlog.Target{
		Send: opstest.Failing(&url.Error{Op: "Post", URL: "https://bank.example/pay?id=7&password=swordfish&api_key=swordfish", Err: io.EOF}),
	})
	opstest.Hold(t, w, "pay", nil)
	require.Contains(t, strings.Join(caseOf(opstest.Read(t, w)).Known, " "), `"https://bank.example/xxxxx": EOF`)
}

func TestCaseKeyAddedLater(t *testing.T) {
	bank := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer bank.Close()
	w := opstest.Open(t, memstore.New(nil), intentlog.Target{Base: bank.URL, Contract: receipt.Contract{HTTP: receipt.HTTP{KeyHeader: "-"}}})
	opstest.Hold(t, w, "pay", nil)
	require.NoError(t, w.Close())
	w = opstest.Open(t, w.Log(), intentlog.Target{Base: bank.URL, Contract: receipt.Contract{Lookup: opstest.Lose}})
	require.Empty(t, caseOf(opstest.Recovered(t, w)).Clues.Key, "the request was sent without a key")
}

func TestCaseContractWeakened(t *testing.T) {
	w := opstest.Open(t, memstore.New(nil), intentlog.Target{Send: opstest.Lose, Contract: receipt.Contract{KeyTTL: 24 * time.Hour}})
	opstest.Hold(t, w, "pay", nil)
	require.Empty(t, caseOf(opstest.Read(t, w)).Risk)
	require.NoError(t, w.Close())
	w = opstest.Open(t, w.Log(), intentlog.Target{Send: opstest.Lose, Contract: receipt.Contract{Lookup: opstest.Absent}})
	require.NotEmpty(t, caseOf(opstest.Recovered(t, w)).Risk)
}
