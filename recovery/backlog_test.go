package recovery_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
)

// inDoubt counts the jobs whose request may have arrived, and has no outcome.
func (s *shop) inDoubt(jobs []string) (n int) {
	for _, job := range jobs {
		if held, ok := errors.AsType[*intentlog.HeldError](s.outcome(job)); ok && held.MayHaveArrived {
			n++
		}
	}
	return n
}

// placeInOrder records unsent orders, which a pass takes in the order of their numbers.
func (s *shop) placeInOrder(n int) (jobs []string) {
	for i := range n {
		jobs = append(jobs, s.place(fmt.Sprintf("order-%04d", i), 1, receipt.ErrUnprocessed)...)
	}
	return jobs
}

// breakJobs answers the requests of some jobs with a status.
func (s *shop) breakJobs(jobs []string, status int) {
	s.gateway = func(r *http.Request) *http.Response {
		if slices.Contains(jobs, strings.TrimSuffix(keyOf(r), "/charge")) {
			return respond(status, "")
		}
		return nil
	}
}

func TestOutageLeavesBacklogUnsent(t *testing.T) {
	t.Parallel()
	for _, trouble := range []string{"503", "503 or 429", "no token", "panic"} {
		runLoop(t, trouble, func(t *testing.T, l *watchedLoop) {
			var isDown atomic.Bool
			isDown.Store(true)
			l.target.Contract = receipt.Contract{}
			l.gateway = func(*http.Request) *http.Response {
				switch {
				case !isDown.Load():
					return nil
				case trouble == "503 or 429" && len(l.received())%2 == 0:
					return respond(http.StatusTooManyRequests, "")
				}
				return respond(http.StatusServiceUnavailable, "")
			}
			l.opts.Retry = func(ctx context.Context, claim *recovery.Claim) error {
				switch {
				case isDown.Load() && trouble == "no token":
					return errors.New(trouble)
				case isDown.Load() && trouble == "panic":
					panic(trouble)
				}
				return sendClaim(ctx, claim)
			}

			jobs := l.placeInOrder(300)
			stop := l.run()
			time.Sleep(9*time.Minute + 30*time.Second)
			isDown.Store(false)
			time.Sleep(5 * time.Minute)
			stop()

			require.Equal(t, 50, l.inDoubt(jobs), "five for each pass")
			require.Len(t, l.charges, 250)
			require.Len(t, l.logged("requests are left unsent"), 1)
			require.Contains(t, l.logged("requests are left unsent")[0], "level=WARN")
		})
	}
}

func TestRunOnceSamplesBacklog(t *testing.T) {
	runLoop(t, "", func(t *testing.T, l *watchedLoop) {
		l.target.Contract = receipt.Contract{}
		jobs := l.placeInOrder(100)
		l.breakJobs(jobs, http.StatusBadGateway)
		require.ErrorContains(t, l.runOnce(t.Context()), `95 requests of target "payments" are left unsent`)
		require.Equal(t, 5, l.inDoubt(jobs))
		require.Equal(t, 5, l.inDoubt([]string{jobs[0], jobs[1], jobs[99], jobs[50], jobs[26]}))
	})
}

func TestOperatorsRetriesAreNotSpentOnAnOutage(t *testing.T) {
	runLoop(t, "", func(t *testing.T, l *watchedLoop) {
		l.target.Contract = receipt.Contract{}
		jobs := l.place("order", 40, errReset)
		for _, job := range jobs {
			l.allowResend(job)
		}

		l.breakJobs(jobs, http.StatusBadGateway)
		require.Error(t, l.runOnce(t.Context()))
		l.breakJobs(nil, 0)
		require.NoError(t, l.runOnce(t.Context()))
		require.Len(t, l.charges, 35)
	})
}

// In each case, one pass must try every request.
func TestBacklogDoesNotWaitNeedlessly(t *testing.T) {
	t.Parallel()
	all := func(jobs []string) []string { return jobs }
	for name, c := range map[string]struct {
		contract receipt.Contract
		expires  bool
		status   int
		broken   func(jobs []string) []string
	}{
		"400":                         {status: 400, broken: all},
		"403":                         {status: 403, broken: all},
		"429":                         {status: 429, broken: all},
		"with keys":                   {contract: receipt.Contract{KeyTTL: 2 * time.Hour}, status: 503, broken: all},
		"the oldest are broken":       {status: 503, broken: func(jobs []string) []string { return jobs[:90] }},
		"both ends are broken":        {status: 503, broken: func(jobs []string) []string { return slices.Concat(jobs[:40], jobs[60:]) }},
		"only a quarter is healthy":   {status: 503, broken: func(jobs []string) []string { return slices.Concat(jobs[:15], jobs[40:]) }},
		"few are healthy, and expire": {expires: true, status: 503, broken: func(jobs []string) []string { return slices.Concat(jobs[:5], jobs[10:]) }},
	} {
		runLoop(t, name, func(t *testing.T, l *watchedLoop) {
			l.target.Contract = c.contract
			if c.expires {
				l.expires = time.Now().Add(5 * time.Minute)
			}
			jobs := l.placeInOrder(100)
			l.breakJobs(c.broken(jobs), c.status)

			require.NoError(t, l.runOnce(t.Context()))
			require.Equal(t, 100, l.posts())
			require.Len(t, l.charges, 100-len(c.broken(jobs)))
		})
	}
}

func TestBrokenTenantStarvesNoOther(t *testing.T) {
	runLoop(t, "", func(t *testing.T, l *watchedLoop) {
		l.target.Contract = receipt.Contract{}
		l.opts.Targets = intentlog.Targets{"payments": l.target, "healthy": l.target}
		l.breakJobs(l.placeInOrder(50), http.StatusBadGateway)
		for i := range 20 {
			l.placeAt("healthy", fmt.Sprint("other-", i))
		}

		_ = l.runOnce(t.Context())
		require.Len(t, l.charges, 20)
	})
}

func TestFailingPollIsAWarning(t *testing.T) {
	const words = `target=payments failure="auth, status 401"`
	place := func(l *watchedLoop) {
		l.target.Contract.ParseObject = func(receipt.Request, []byte) (string, error) { return "", receipt.ErrPending }
		l.place("payout", 3, receipt.ErrPending)
		l.gateway = func(*http.Request) *http.Response {
			return respond(http.StatusUnauthorized, `{"message":"ann@example.com"}`)
		}
	}

	runLoop(t, "Run", func(t *testing.T, l *watchedLoop) {
		place(l)
		l.run()
		time.Sleep(30 * time.Second)
		require.Empty(t, l.logged("WARN"), "one failure may be a blip")

		time.Sleep(150 * time.Minute)
		require.Len(t, l.logged("WARN"), 3)
		require.Len(t, l.logged(words), 3)
		require.Empty(t, l.logged("ann@"))
	})
	runLoop(t, "RunOnce", func(t *testing.T, l *watchedLoop) {
		place(l)
		require.NoError(t, l.runOnce(t.Context()))
		require.Len(t, l.logged(words), 1)
	})
}

// By the time of the review, the hold's message is that of the lookup.
func TestHoldLogsItsFailure(t *testing.T) {
	runLoop(t, "", func(t *testing.T, l *watchedLoop) {
		l.target.Contract.KeyTTL = 0
		l.place("slow", 1, context.DeadlineExceeded)
		l.place("reset", 1, errors.New("read: connection reset by peer"))
		require.NoError(t, l.runOnce(t.Context()))

		require.Len(t, l.logged("hold.action=slow-0/charge hold.reason=unsafe_retry hold.failure=timeout"), 1)
		require.Len(t, l.logged("hold.action=reset-0/charge hold.reason=unsafe_retry hold.failure=disconnected"), 1)

		held, _ := errors.AsType[*intentlog.HeldError](l.outcome("slow-0"))
		require.Equal(t, "action slow-0/charge is held (unsafe_retry): timeout", held.LogValue().String())
	})
}
