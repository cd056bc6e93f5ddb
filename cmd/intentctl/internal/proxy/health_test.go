package proxy

import (
	"fmt"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/store/pgstore"
)

func TestHealth(t *testing.T) {
	server := pgtest.Run(t, nil)
	require.NoError(t, pgstore.Migrate(t.Context(), server.URL("postgres"), nil))
	log, err := pgstore.Open(t.Context(), server.URL("postgres"), nil)
	require.NoError(t, err)
	defer log.Close()

	url, stop := start(t, log, `"bank": {"base": "https://bank.example"}`)
	defer stop()

	probe := func() string { // without the token
		resp, err := http.Get(url + "/-/health")
		require.NoError(t, err)
		defer resp.Body.Close()

		body, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		return fmt.Sprintf("%d %s", resp.StatusCode, body)
	}
	const healthy = `200 {"status":"ok"}` + "\n"
	require.Equal(t, healthy, probe())

	require.NoError(t, server.Stop(pgtest.Fast))
	require.Equal(t, `503 {"status":"log_unreachable"}`+"\n", probe())

	require.NoError(t, server.Start(t.Context()))
	require.Eventually(t, func() bool { return probe() == healthy }, time.Minute, 50*time.Millisecond)
}
