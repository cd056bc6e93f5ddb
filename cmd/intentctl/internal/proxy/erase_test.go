package proxy

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/storeadmin"
)

func TestRedeliveryOfErasedJob(t *testing.T) {
	t.Parallel()
	log, conn := openPostgres(t)
	b := newBank(t)
	url, _ := start(t, log, b.targets())
	exchange{request: "POST /bank/paid paid/pay", want: "200 confirmed", sends: 1}.check(t, url, b)
	exchange{request: "POST /bank/declined declined/pay", want: "402 rejected rejected", sends: 1}.check(t, url, b)

	_, err := conn.Exec(t.Context(), "UPDATE intentlog.job_events SET commit_ms = commit_ms - 120000")
	require.NoError(t, err)
	for _, job := range []string{"paid", "declined"} {
		h, err := log.Load(t.Context(), job)
		require.NoError(t, err)
		events, err := history.Erase(&h)
		require.NoError(t, err)
		require.NoError(t, storeadmin.Of(log).Erase(t.Context(), h.Head, events[:len(events)-1], events[len(events)-1]))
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
