package workertest

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

// An intent is either refused before it is recorded, or matches its record after a
// restart.
func TestDoUnusualIntents(t *testing.T) {
	with := func(change func(*intent.Intent)) intent.Intent {
		in := pay(1)
		change(&in)
		return in
	}
	header := func(h http.Header) intent.Intent { return with(func(in *intent.Intent) { in.Header = h }) }
	body := func(b string) intent.Intent { return with(func(in *intent.Intent) { in.Payload = []byte(b) }) }
	for _, in := range []intent.Intent{
		body(""), body("\x00"), body("intentlog/1 POST a /b\n\nx"), body("\xff\xfe"), body(strings.Repeat("\x00", intent.MaxPayload)),
		body(strings.Repeat("\xff", intent.MaxPayload)), body(strings.Repeat("x", intent.MaxPayload+1)), body("a\r\nb\n\n"),
		with(func(in *intent.Intent) { in.Payload = nil }),
		header(nil), header(http.Header{}), header(http.Header{"x-lower": {"1"}}), header(http.Header{"X-None": nil}), header(http.Header{"X-None": {}}),
		header(http.Header{"X-Empty": {""}}), header(http.Header{"X-Two": {"1", "2"}}), header(http.Header{"X-Spaces": {" 1 "}}),
		header(http.Header{"x-twice": {"1"}, "X-Twice": {"2"}}), header(http.Header{"X-Line": {"1\n2"}}), header(http.Header{"X-Ünicode": {"ü"}}),
		header(http.Header{"X-Value": {"ü€"}}), header(http.Header{"X-Bytes": {"\xff"}}), header(http.Header{"X Space": {"1"}}), header(http.Header{"": {"1"}}),
		header(http.Header{"X-Long": {strings.Repeat("x", 70<<10)}}), header(http.Header{"~Tilde": {"1"}}), header(http.Header{"Intentlog-Key": {"x"}}),
		with(func(in *intent.Intent) { in.Path = "" }), with(func(in *intent.Intent) { in.Path = "/a b" }), with(func(in *intent.Intent) { in.Path = "/a?b=c&d=%20" }),
		with(func(in *intent.Intent) { in.Path = "-" }), with(func(in *intent.Intent) { in.Method = "-" }), with(func(in *intent.Intent) { in.Method = "patch" }),
		with(func(in *intent.Intent) { in.Method, in.Path = "", "" }), with(func(in *intent.Intent) { in.Method = "" }),
		with(func(in *intent.Intent) { in.Target = "" }), with(func(in *intent.Intent) { in.Target = "-" }),
		{},
		with(func(in *intent.Intent) { in.Action = "another/name" }),
		intent.POST("bank", "/x", "text"), intent.POST("bank", "/x", strings.NewReader("x")), intent.POST("bank", "/x", func() {}),
	} {
		what := fmt.Sprint(in.Target, " ", in.Method, " ", in.Path, " ", in.Header, " ", string(in.Payload[:min(len(in.Payload), 20)]))
		t.Run(fmt.Sprintf("%.80q", what), func(t *testing.T) {
			svc, st := &fakeService{}, memstore.New()
			any := func(o *intentlog.Options) {
				o.Targets = nil
				o.FindTarget = nil
				o.Targets = intentlog.Targets{"bank": svc.target(receipt.Contract{}), "": svc.target(receipt.Contract{})}
			}
			w := open(t, st.Reopen(), "w", intentlog.Target{}, any)
			_, err := w.Do(t.Context(), "order", "charge", in)
			if err != nil {
				require.ErrorIs(t, err, intentlog.ErrNoEffect)
				require.True(t, intentlog.Permanent(err))
				require.Zero(t, countEvents(t, st, ""), "nothing is recorded")
				_, err = w.Do(t.Context(), "order", "charge", pay(1))
				require.NoError(t, err, "the name is still free")
				return
			}
			for _, w := range []*intentlog.Worker{w, open(t, st.Reopen(), "w", intentlog.Target{}, any)} {
				_, err := w.Do(t.Context(), "order", "charge", in)
				require.NoError(t, err)
			}
			require.Equal(t, 1, svc.sent())
		})
	}
}

func TestDoUnusualNames(t *testing.T) {
	svc, st := &fakeService{}, memstore.New()
	w := open(t, st, "w", svc.target(receipt.Contract{}))
	for _, c := range [][2]string{
		{"", "charge"},
		{"order", ""},
		{"order", "a/b"},
		{"order\n", "a"},
		{"order", "a b"},
		{"ördér", "a"},
		{"order", "\x00"},
		{strings.Repeat("j", 201), "a"},
		{"order", strings.Repeat("n", 101)},
	} {
		_, err := w.Do(t.Context(), c[0], c[1], pay(1))
		require.ErrorIs(t, err, intentlog.ErrNoEffect, "%q", c)
	}
	require.Zero(t, countEvents(t, st, ""))
	// Job IDs may look like parts of an event ID.
	for _, job := range []string{"/", "a/", "/a", "a//b", "a/1.0b9bb3d4-7d1b-4a6e-9df1-9a46b9c64e01/1", "..", "-"} {
		svc.next(loseResponse)
		_, err := w.Do(t.Context(), job, "charge", pay(1))
		held := (*intentlog.HeldError)(nil)
		require.ErrorAs(t, err, &held, "%q", job)
		require.NoError(t, w.Resolve(t.Context(), held.ID, intentlog.Confirm, "ada", "seen"), "%q", job)
		_, err = w.Receipt(t.Context(), job, "charge")
		require.NoError(t, err)
	}
	for _, hold := range []string{"", "/", "//", "x", "a/b/c", strings.Repeat("x/", 1000)} {
		require.ErrorIs(t, w.Resolve(t.Context(), hold, intentlog.Confirm, "ada", "seen"), intentlog.ErrNotHeld, "%q", hold)
	}
}

func TestDoLongestNames(t *testing.T) {
	job, name := strings.Repeat("j", 200), strings.Repeat("n", 100)
	lite, err := sqlitestore.Open(t.Context(), t.TempDir()+"/intents.db", nil)
	require.NoError(t, err)
	defer lite.Close()
	for _, st := range []store.Store{memstore.New(), lite} {
		svc := &fakeService{dedupes: true}
		w := open(t, st, strings.Repeat("w", 200), svc.target(keysForDay))
		svc.next(loseResponse)
		_, err := w.Do(t.Context(), job, name, pay(1))
		require.NoError(t, err)
		require.Equal(t, 1, svc.effectCount(job+"/"+name))
		require.NoError(t, w.Close())
	}
}
