package recovery_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
)

var badRelease = intentlog.Cancellation{By: "ada", Why: "wrong prices"}

// pauseTarget and resumeTarget act as another process would.
func (s *shop) pauseTarget(target string) {
	require.NoError(s.t, recovery.Pause(s.t.Context(), s.log.Reopen(), target, badRelease, time.Time{}))
}

func (s *shop) resumeTarget(target string) {
	require.NoError(s.t, recovery.Resume(s.t.Context(), s.log.Reopen(), target, intentlog.Cancellation{}))
}

// order charges a job, with the API that the shop uses.
func (s *shop) order(job string) (err error) {
	if !s.usesWorker {
		_, err = recovery.Send(s.t.Context(), s.log, charge.WithAction(job, "charge"), s.target, nil)
		return err
	}

	w := s.openWorker()
	defer w.Close()
	_, err = w.Do(s.t.Context(), job, "charge", charge.WithAction(job, "charge"))
	return err
}

func (s *shop) eventTypes(job string) (types []string) {
	h, err := s.log.Load(s.t.Context(), job)
	require.NoError(s.t, err)
	for _, r := range h.Records {
		types = append(types, r.Type)
	}
	return types
}

func requirePaused(t *testing.T, err error) *intentlog.HeldError {
	t.Helper()
	var held *intentlog.HeldError
	require.ErrorAs(t, err, &held)
	require.Equal(t, receipt.ReasonPaused, held.Reason)
	require.True(t, held.AutoResolves)
	require.Contains(t, held.LogValue().String(), "by ada: wrong prices")
	return held
}

func TestPausedCallIsSentAfterResume(t *testing.T) {
	t.Parallel()
	withBothAPIs(t, "", func(t *testing.T, s *shop) {
		s.start()
		s.pauseTarget("Payments")

		begun := time.Now()
		require.False(t, requirePaused(t, s.order("kept")).MayHaveArrived)
		requirePaused(t, s.order("kept"))
		requirePaused(t, s.order("withdrawn"))
		_, err := recovery.Send(t.Context(), s.log, charge.WithAction("kept", "next"), s.target, nil)
		require.Equal(t, "kept/next", requirePaused(t, err).Waiting)
		require.Zero(t, time.Since(begun))
		require.NoError(t, recovery.Cancel(t.Context(), s.log, "withdrawn", "charge", badRelease))

		// The key's clock hasn't started, so a lost response can still be retried after two days.
		recorded := s.eventTypes("kept")
		time.Sleep(48 * time.Hour)
		require.Empty(t, s.received())
		require.Equal(t, recorded, s.eventTypes("kept"))
		require.NotContains(t, recorded, store.HoldUnknown)

		var isLost atomic.Bool
		s.gateway = func(*http.Request) *http.Response {
			if isLost.Swap(true) {
				return nil
			}
			return respond(http.StatusBadGateway, "")
		}
		s.resumeTarget("payments")
		s.requirePaidWithin(5*time.Minute, []string{"kept"})
		require.Len(t, s.charges, 1)
	})
}

func TestPauseBeginsDuringCall(t *testing.T) {
	waits := map[string]func(s *shop, wait func()){
		"Ready": func(s *shop, wait func()) {
			s.target.Ready = func(context.Context) error { wait(); return nil }
		},
		"Auth": func(s *shop, wait func()) {
			s.target.Auth = func(*http.Request) error { wait(); return nil }
		},
		"append": func(s *shop, wait func()) {
			s.log = memstore.New(&memstore.Options{Fault: func(op, job string, _ []store.Event) (before, after error) {
				if op == "Append" && job == "order" {
					wait()
				}
				return nil, nil
			}})
		},
	}
	for name, setUp := range waits {
		withBothAPIs(t, name, func(t *testing.T, s *shop) {
			var hasWaited atomic.Bool
			setUp(s, func() {
				if !hasWaited.Swap(true) {
					s.pauseTarget("*")
				}
			})

			require.False(t, requirePaused(t, s.order("order")).MayHaveArrived)
			require.Empty(t, s.received())
			require.NotContains(t, s.eventTypes("order"), store.HoldUnknown)

			s.resumeTarget("*")
			s.start()
			s.requirePaidWithin(2*time.Minute, []string{"order"})
		})
	}
}

func TestPauseBeginsDuringDial(t *testing.T) {
	for _, usesWorker := range []bool{false, true} {
		t.Run(fmt.Sprint("Worker=", usesWorker), func(t *testing.T) {
			t.Parallel()
			var requests atomic.Int32
			server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { requests.Add(1) }))
			defer server.Close()

			s := newShop(t)
			s.usesWorker = usesWorker
			s.target.Base = server.URL
			s.target.Transport = &http.Transport{DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
				s.pauseTarget("*")
				return new(net.Dialer).DialContext(ctx, network, address)
			}}

			require.False(t, requirePaused(t, s.order("order")).MayHaveArrived)
			require.NotContains(t, s.eventTypes("order"), store.HoldUnknown)
			require.Zero(t, requests.Load())
		})
	}
}

func TestPauseKeepsLookingUp(t *testing.T) {
	withBothAPIs(t, "", func(t *testing.T, s *shop) {
		jobs := s.place("order", 3, errors.New("timeout"))
		s.pauseTarget("payments")
		s.start()
		time.Sleep(10 * time.Minute)

		s.mu.Lock()
		s.charges[jobs[0]+"/charge"]++ // It has arrived late.
		s.mu.Unlock()
		s.requirePaidWithin(15*time.Minute, jobs[:1])
		require.NotContains(t, s.received(), http.MethodPost)

		s.resumeTarget("payments")
		s.requirePaidWithin(2*time.Minute, jobs)
	})
}

func TestTimeGoesOnDuringPause(t *testing.T) {
	t.Parallel()
	withBothAPIs(t, "", func(t *testing.T, s *shop) {
		inDoubt := s.place("doubt", 1, errors.New("timeout"))[0]
		s.expires = time.Now().Add(time.Hour)
		unsent := s.place("unsent", 1, receipt.ErrUnprocessed)[0]
		s.pauseTarget("payments")
		s.start()

		time.Sleep(time.Hour + 2*time.Minute)
		require.ErrorIs(t, s.outcome(unsent), intentlog.ErrNoEffect)
		time.Sleep(24 * time.Hour)
		require.Equal(t, receipt.ReasonKeyExpired, s.hold(inDoubt).Reason)
		require.NotContains(t, s.received(), http.MethodPost)
	})
}

func TestRecoverReportsEachPauseOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		s.place("order", 5, receipt.ErrUnprocessed)
		before, err := recovery.Recover(t.Context(), s.log, nil, s.options())
		require.NoError(t, err)
		s.pauseTarget("payments")
		s.pauseTarget("mail")

		claim, err := before[0].Apply(t.Context())
		require.Nil(t, claim)
		requirePaused(t, err)

		decisions, err := recovery.Recover(t.Context(), s.log, nil, s.options())
		require.NoError(t, err)
		require.Equal(t, `[intentlog:pauses: HoldUnknown (paused): 5 waiting; "payments" is paused by ada: wrong prices `+
			`intentlog:pauses: HoldUnknown (paused): 0 waiting; "mail" is paused by ada: wrong prices]`, fmt.Sprint(decisions))
		_, err = decisions[0].Apply(t.Context())
		requirePaused(t, err)
	})
}

// fourMethods hides everything but the methods of [store.Store].
type fourMethods struct{ store.Store }

func TestPausedRecordNeedsNoTargetsLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		log := fourMethods{s.log}
		require.NoError(t, recovery.Pause(t.Context(), log, "*", badRelease, time.Now().Add(time.Hour)))
		_, err := recovery.Record(t.Context(), log, charge.WithAction("order", "charge"), s.target, nil)
		require.ErrorContains(t, err, `"*" is paused by ada until 2000-01-01T01:00:00Z`)

		time.Sleep(time.Hour)
		decisions, err := recovery.Recover(t.Context(), log, nil, nil)
		require.NoError(t, err)
		require.Len(t, decisions, 1)
		claim, err := decisions[0].Apply(t.Context())
		require.NoError(t, err)
		require.Greater(t, time.Until(claim.Deadline), 21*time.Hour)
	})
}

func TestPausesOverlap(t *testing.T) {
	for _, row := range []struct {
		pause, target string
		covers        bool
	}{
		{"bank", "BANK/tenant-1", true},
		{" bank\n", "bank", true},
		{"bank", "banking", false},
		{"bank/tenant-1", "bank/tenant-10", false},
		{"bank/tenant-1", "bank", false},
		{"bank*", "banking", true},
		{"*", "bank", true},
		{"bank", "bank/*", true},
		{"bank", "bank*", false},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newShop(t)
			s.pauseTarget(row.pause)
			err := recovery.Resume(t.Context(), s.log, row.target, badRelease)
			isSame := strings.TrimSpace(row.pause) == row.target
			assert.Equal(t, row.covers && !isSame, err != nil, "%+v: %v", row, err)
		})
	}
}

func TestPauseCanBeRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		s.resumeTarget("payments")
		s.pauseTarget("payments")
		s.pauseTarget("payments")
		require.Len(t, s.eventTypes(ids.Pauses), 2)
		require.ErrorIs(t, s.log.Delete(t.Context(), ids.Pauses), store.ErrJobOpen)

		s.resumeTarget("PAYMENTS")
		s.resumeTarget("payments")
		require.Len(t, s.eventTypes(ids.Pauses), 3)
		require.NoError(t, s.log.Delete(t.Context(), ids.Pauses))
	})
}

func TestRepeatedPauseOutlastsFailedResume(t *testing.T) {
	withBothAPIs(t, "", func(t *testing.T, s *shop) {
		ctx, leave := context.WithCancel(t.Context())
		s.log = memstore.New(&memstore.Options{Fault: func(_, _ string, events []store.Event) (before, after error) {
			if len(events) > 0 && strings.Contains(events[0].Detail, `"resume"`) {
				leave()
				return memstore.Late(10 * time.Second), nil
			}
			return nil, nil
		}})
		s.pauseTarget("payments")
		require.Error(t, recovery.Resume(ctx, s.log, "payments", badRelease))
		s.pauseTarget("payments")

		time.Sleep(time.Minute)
		requirePaused(t, s.order("order"))
	})
}

func TestPauseRunsOutDuringItsAppend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := memstore.New(&memstore.Options{Fault: func(op, _ string, _ []store.Event) (before, after error) {
			if op == "Append" {
				time.Sleep(2 * time.Second)
			}
			return nil, nil
		}})
		require.NoError(t, recovery.Pause(t.Context(), log, "bank", badRelease, time.Now().Add(time.Second)))
		require.NoError(t, recovery.Resume(t.Context(), log, "bank", badRelease))
		require.NoError(t, log.Delete(t.Context(), ids.Pauses))
	})
}

func TestPauseReportsGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		first := make(chan error, 1)
		go func() { first <- recovery.Pause(t.Context(), s.log.Reopen(), "payments", badRelease, time.Time{}) }()

		// This reading is still good when the first pause returns.
		time.Sleep(time.Second)
		s.resumeTarget("payments")
		require.NoError(t, s.order("order"))
		s.pauseTarget("payments")
		require.ErrorContains(t, <-first, "resumed in the meantime")
	})
}

func TestPauseRefusesMistakes(t *testing.T) {
	log := memstore.New(nil)
	for _, target := range []string{"", " ", "*bank", "bank mail", "bank,mail", "bänk", strings.Repeat("x", 201)} {
		require.ErrorIs(t, recovery.Pause(t.Context(), log, target, badRelease, time.Time{}), intent.ErrInvalid, "%q", target)
	}
	require.ErrorContains(t, recovery.Pause(t.Context(), log, "bank", badRelease, time.Unix(1, 0)), "has passed")

	_, err := recovery.Record(t.Context(), log, charge.WithAction(ids.Pauses, "charge"), intentlog.Target{}, nil)
	require.ErrorContains(t, err, "reserved")
	require.ErrorContains(t, recovery.Cancel(t.Context(), log, ids.Pauses, "charge", badRelease), "reserved")
}

func TestNothingIsSentOnOldReading(t *testing.T) {
	errDown := errors.New("the log is down")
	withBothAPIs(t, "", func(t *testing.T, s *shop) {
		var failsUntil time.Time
		s.log = memstore.New(&memstore.Options{Fault: func(_, job string, _ []store.Event) (before, after error) {
			if job == ids.Pauses && time.Now().Before(failsUntil) {
				return errDown, nil
			}
			return nil, nil
		}})

		failsUntil = time.Now().Add(10 * time.Second)
		require.NoError(t, s.order("blip"))

		time.Sleep(2 * time.Second)
		failsUntil = time.Now().Add(time.Hour)
		require.ErrorIs(t, s.order("outage"), errDown)
		require.Empty(t, s.eventTypes("outage"))
		require.Len(t, s.received(), 1)
	})
}

// lateAnswer is a log whose reads of the pauses take long to arrive.
type lateAnswer struct {
	store.Store
	meanwhile func()
}

func (l lateAnswer) Load(ctx context.Context, job string) (store.History, error) {
	h, err := l.Store.Load(ctx, job)
	if job == ids.Pauses {
		l.meanwhile()
	}
	return h, err
}

func TestSlowReadingOfPauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		_, err := recovery.Send(t.Context(), lateAnswer{s.log, func() { time.Sleep(5 * time.Second) }}, charge.WithAction("first", "charge"), s.target, nil)
		require.NoError(t, err)

		_, err = recovery.Send(t.Context(), lateAnswer{s.log, sync.OnceFunc(func() { s.pauseTarget("*") })}, charge.WithAction("second", "charge"), s.target, nil)
		requirePaused(t, err)
	})
}

func TestDamagedPauses(t *testing.T) {
	withBothAPIs(t, "", func(t *testing.T, s *shop) {
		s.pauseTarget("mail")
		h, err := s.log.Load(t.Context(), ids.Pauses)
		require.NoError(t, err)
		damaged := h.Records[0].Event
		damaged.Step++
		_, err = s.log.Append(t.Context(), ids.Pauses, h.Head, []store.Event{damaged}, store.Index{State: store.Pending, Reason: "paused"})
		require.NoError(t, err)

		const advice = "intentctl delete intentlog:pauses --damaged"
		err = s.order("order")
		require.ErrorContains(t, err, advice)
		require.False(t, intentlog.IsPermanent(err))
		decisions, err := recovery.Recover(t.Context(), s.log, nil, s.options())
		require.NoError(t, err)
		require.Contains(t, decisions[0].Message, advice)

		require.NoError(t, s.log.Purge(t.Context(), ids.Pauses))
		require.NoError(t, s.order("order"))
	})
}

func TestSecondPauseShortensOnlyItsOwn(t *testing.T) {
	type order struct {
		by   string
		ends time.Duration // zero for never
	}
	const brief, long, never = 10 * time.Second, time.Hour, 48 * time.Hour
	for _, row := range []struct {
		pauses []order
		lasts  time.Duration
	}{
		{[]order{{"ada", 0}, {"bob", brief}}, never},
		{[]order{{"ada", long}, {"bob", brief}}, long},
		{[]order{{"ada", brief}, {"bob", long}}, long},
		{[]order{{"ada", brief}, {"bob", 0}}, never},
		{[]order{{"ada", 0}, {"bob", long}, {"bob", brief}}, never},
		{[]order{{"ada", brief}, {"bob", 0}, {"ada", brief}}, never},
		{[]order{{"", 0}, {"", brief}}, never},
		{[]order{{"", 0}, {"ada", brief}}, never},
		{[]order{{"ada", 0}, {" Ada", brief}}, brief},
	} {
		withBothAPIs(t, fmt.Sprint(row.pauses), func(t *testing.T, s *shop) {
			begun := time.Now()
			for _, p := range row.pauses {
				var until time.Time
				if p.ends != 0 {
					until = begun.Add(p.ends)
				}
				require.NoError(t, recovery.Pause(t.Context(), s.log.Reopen(), "payments", intentlog.Cancellation{By: p.by, Why: "asked by " + p.by}, until))
			}

			time.Sleep(time.Until(begun.Add(row.lasts - time.Second)))
			err := s.order("order")
			require.Empty(t, s.received())
			for _, p := range row.pauses {
				require.Regexp(t, "(?i)asked by +"+strings.TrimSpace(p.by), fmt.Sprint(err, " "))
			}

			if row.lasts == never {
				s.resumeTarget("payments")
			}
			s.start()
			s.requirePaidWithin(2*time.Minute, []string{"order"})
		})
	}
}
