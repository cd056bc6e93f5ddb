package proxy

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/engine"
)

func TestRedeliveryOfErasedJob(t *testing.T) {
	log, conn := openPostgres(t)
	b := newBank(t)
	url, _ := start(t, log, b.targets())
	exchange{request: "POST /bank/paid paid/pay", want: "200 confirmed", sends: 1}.check(t, url, b)
	exchange{request: "POST /bank/declined declined/pay", want: "402 rejected rejected", sends: 1}.check(t, url, b)

	_, err := conn.Exec(t.Context(), "UPDATE intentlog.job_events SET commit_ms = commit_ms - 120000")
	require.NoError(t, err)
	for _, job := range []string{"paid", "declined"} {
		erased, err := engine.New(log, engine.Options{}).Erase(t.Context(), job, time.Time{})
		require.NoError(t, err)
		require.True(t, erased)
	}

	for _, e := range []exchange{
		{request: "POST /bank/paid paid/pay", body: "{ }", want: "200 confirmed not-stored"},
		{request: "POST /bank/declined declined/pay", want: "402 rejected rejected not-stored"},
		{request: "POST /bank/charges paid/pay", want: "409 mismatch"},
		{request: "POST /bank/paid paid/pay", body: `{"cents":1}`, want: "409 mismatch"},
	} {
		e.check(t, url, b)
	}
}
