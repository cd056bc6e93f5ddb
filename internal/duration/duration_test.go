package duration

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestParse(t *testing.T) {
	for text, want := range map[string]time.Duration{"6m": 6 * time.Minute, " 1.5d\r": 36 * time.Hour, "1h30m": 90 * time.Minute} {
		got, err := Parse(text)
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
	for _, text := range []string{"", "7", "-1h", "6M", "1m1d", "999999d"} {
		_, err := Parse(text)
		require.Error(t, err, text)
	}
}

func TestParseRetention(t *testing.T) {
	for _, text := range []string{"6m", "1.5m", " 12m ", "+6m"} {
		_, err := ParseRetention(text)
		require.ErrorContains(t, err, "ambiguous", text)
	}
	for text, want := range map[string]time.Duration{"6m0s": 6 * time.Minute, "1h30m": 90 * time.Minute, "180d": 180 * 24 * time.Hour} {
		got, err := ParseRetention(text)
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
}
