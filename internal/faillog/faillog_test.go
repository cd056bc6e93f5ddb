package faillog

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// newLog returns a Log, and a function that returns its lines. Each begins with the time of day.
func newLog() (_ *Log, lines func() []string) {
	var text strings.Builder
	shorten := func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.String("at", a.Value.Time().UTC().Format(time.TimeOnly))
		}
		return a
	}

	logger := slog.New(slog.NewTextHandler(&text, &slog.HandlerOptions{ReplaceAttr: shorten}))
	return &Log{Logger: logger, Message: "failed", Subject: "job"}, func() []string {
		return strings.Split(strings.TrimSpace(text.String()), "\n")
	}
}

// everySecond calls fn once a second for the given time.
func everySecond(d time.Duration, fn func(i int)) {
	for i := range int(d.Seconds()) {
		fn(i)
		time.Sleep(time.Second)
	}
}

func TestOutages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, lines := newLog()
		for _, outage := range []time.Duration{70 * time.Minute, 2 * time.Minute} {
			everySecond(outage, func(int) { l.Failed(t.Context(), "a", "error", "down") })
			l.Succeeded(t.Context(), "a")
		}

		require.Equal(t, []string{
			`at=00:00:00 level=WARN msg=failed job=a error=down`,
			`at=00:01:00 level=ERROR msg=failed job=a error=down duration=1m0s suppressed=59`,
			`at=01:01:00 level=ERROR msg=failed job=a error=down duration=1h1m0s suppressed=3599`,
			`at=01:10:00 level=INFO msg="failure has ended" job=a failure=failed duration=1h10m0s`,
			`at=01:10:00 level=WARN msg=failed job=a error=down duration=0s suppressed=539`,
			`at=01:11:00 level=ERROR msg=failed job=a error=down duration=1m0s suppressed=59`,
			`at=01:12:00 level=INFO msg="failure has ended" job=a failure=failed duration=2m0s`,
		}, lines())
	})
}

func TestBlipsAreNoError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, lines := newLog()
		everySecond(time.Hour, func(int) {
			l.Failed(t.Context(), "a")
			l.Succeeded(t.Context(), "a")
		})

		require.Len(t, lines(), 2)
		require.Contains(t, lines()[0], "level=WARN")
	})
}

func TestSuccessesDoNotHideAnotherSubject(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, lines := newLog()
		everySecond(time.Hour, func(int) {
			l.Failed(t.Context(), "a")
			l.Succeeded(t.Context(), "b")
		})

		require.Len(t, lines(), 2)
		require.Contains(t, lines()[1], "at=00:01:00 level=ERROR msg=failed job=a")
	})
}

func TestSubjectsShareTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, lines := newLog()
		everySecond(time.Hour, func(i int) { l.FailedBadly(t.Context(), fmt.Sprint(i)) })

		require.Equal(t, []string{"at=00:00:00 level=ERROR msg=failed job=0"}, lines())
	})
}

func TestOldFailuresAreForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, lines := newLog()
		l.Failed(t.Context(), "a")
		l.Failed(t.Context(), "b")
		time.Sleep(24 * time.Hour)
		l.Failed(t.Context(), "a")

		require.Contains(t, lines()[1], "level=WARN")
		require.Len(t, l.failing, 1)
	})
}
