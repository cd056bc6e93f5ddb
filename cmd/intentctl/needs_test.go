package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/outage"
	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/worker"
)

func TestExportFinishesOrdersOnPostgres(t *testing.T) {
	t.Parallel()
	url := pgtest.Run(t, nil).URL("postgres")
	ctl := func(command string) string { return runAt(t, url, exitOK, strings.Fields(command)...) }
	ctl("migrate")
	st, err := pgstore.Open(t.Context(), url, nil)
	require.NoError(t, err)
	defer st.Close()

	shop := outage.NewShop(t)
	w, err := worker.Open(t.Context(), st, shop.Options())
	require.NoError(t, err)
	defer w.Close()
	shop.Fail(w)

	for _, command := range []string{"retry --job dropped", "confirm --job lost"} {
		command += goAhead(ctl(command))
		require.Contains(t, ctl(command), "see the column needs")
		require.Contains(t, ctl(command), "see the column needs", "the command is repeated")
	}
	for _, job := range []string{"answered-0/ticket", "answered-1/ticket"} {
		ctl("confirm " + job + " --response " + outage.Ticket + byAda)
	}

	export, _, _ := strings.Cut(ctl("find --target desk --since 24h --csv"), "\n\n")
	shop.Finish(w, export, func(job string) { ctl("report succeeded " + job + " call --by ada --response " + outage.Ticket) })
}

func TestNeedsOfWrappedCalls(t *testing.T) {
	t.Parallel()
	d := newHelpDesk(t, receipt.Contract{})
	for _, job := range []string{"fine-1", "busy-1", "lost-1", "lost-2", "odd-1"} {
		d.call(job)
	}
	needs := func(job, want string) {
		t.Helper()
		require.Contains(t, d.ctl(exitOK, "find --json --job "+job), `"needs":"`+want+`"`)
	}
	needs("fine-1", "")
	needs("lost-1", "")
	needs("busy-1", "queue")
	require.Contains(t, d.ctl(exitAttention, "list"), "1 wrapped call waits for its message")

	d.ctl(exitOK, "confirm odd-1"+byAda)
	needs("odd-1", "queue")

	console := d.console(false)
	form := fill(console.get("/job?id=lost-1"), "confirm", "")
	for range 2 {
		require.Contains(t, console.save(form), "Supply its response as described below")
	}
	needs("lost-1", "response")

	require.Contains(t, d.ctl(exitUsage, "report succeeded lost-1 --by ada --response", "\"caf\xe9\""), "UTF-8")
	d.ctl(exitOK, `report succeeded lost-1 --by ada --response {"error":"none"}`)
	needs("lost-1", "queue")
	require.Regexp(t, "queue its message again.*To correct the response", d.page("/job?id=lost-1"))
}
