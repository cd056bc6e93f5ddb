package sealed_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/store/sealed"
)

// Filters and groups work on the plaintext, whichever key and mode sealed an entry.
func TestIndexMixedKeysAndModes(t *testing.T) {
	inner := memstore.New()
	both := map[string][]byte{"k1": key(1), "k2": key(2)}
	n := 0
	var st *sealed.Store
	for _, use := range []string{"k1", "k2"} {
		for _, opts := range bothModes {
			st = wrap(t, inner, sealed.Keys{Use: use, ByID: both}, opts)
			for _, target := range []string{"pay", "mail"} {
				index := held
				index.Target, index.Wait = target, 0
				add(t, st, index, event(fmt.Sprintf("job-%02d", n), call, 1, store.Started, "{}"))
				n++
			}
		}
	}
	groups, err := st.Count(t.Context(), store.Filter{})
	require.NoError(t, err)
	require.Len(t, groups, 2)
	for _, g := range groups {
		require.Equal(t, 4, g.Jobs)
		require.Equal(t, "timeout", g.Reason)
		require.Contains(t, []string{"pay", "mail"}, g.Target)
	}
	var jobs []string
	f := store.Filter{Target: "mail", Reason: "timeout", Limit: 3}
	for range 2 {
		page, err := st.List(t.Context(), f)
		require.NoError(t, err)
		for _, e := range page {
			require.Equal(t, "mail", e.Target)
			jobs = append(jobs, e.Job)
		}
		f.After = page[len(page)-1]
	}
	require.Equal(t, []string{"job-01", "job-03", "job-05", "job-07"}, jobs)

	due, err := st.Due(t.Context(), 10, time.Hour, []string{"pay"})
	require.NoError(t, err)
	require.Len(t, due, 4)
	require.Equal(t, "mail", due[0].Target)
}

func TestIndexModes(t *testing.T) {
	hidden, signed := memstore.New(), memstore.New()
	add(t, wrap(t, hidden, ring, nil), held, event("job", call, 1, store.Started, "{}"))
	add(t, wrap(t, signed, ring, bothModes["sign"]), held, event("job", call, 1, store.Started, "{}"))
	list, err := hidden.List(t.Context(), store.Filter{})
	require.NoError(t, err)
	tag := strings.Fields(list[0].Target)[2]
	require.Regexp(t, `^aead k1 [\w-]{22} [\w-]{4}$`, list[0].Target)
	require.Regexp(t, `^aead k1 [\w-]{22} [\w-]{10}$`, list[0].Reason)
	list, err = signed.List(t.Context(), store.Filter{})
	require.NoError(t, err)
	require.Regexp(t, `^sign k1 [\w-]{22} pay$`, list[0].Target)
	require.NotContains(t, list[0].Target, tag, "a signed value does not reveal the encrypted one")
	require.Regexp(t, `^sign k1 [\w-]{22} timeout$`, list[0].Reason)
}

// List and Due return a forged entry as Untrusted, together with the others.
func TestIndexForgedEntry(t *testing.T) {
	inner := memstore.New()
	st := wrap(t, inner, ring, nil)
	genuine := held
	genuine.Wait = 0
	add(t, st, genuine, event("a", call, 1, store.Started, "{}"))
	entries, err := inner.List(t.Context(), store.Filter{})
	require.NoError(t, err)
	sealedTarget, sealedReason := entries[0].Target, entries[0].Reason
	forgeries := []struct{ target, reason, want string }{
		{"pay", "timeout", ""},
		{sealedReason, sealedTarget, ""}, // swapped
		{sealedTarget, sealedReason[:len(sealedReason)-1] + "A", "pay"},
		{"aead other " + sealedTarget[8:], sealedReason, ""},
		{sealedTarget, "none k1 x y", "pay"},
		{sealedTarget, "aead k1 x y", "pay"},
		{sealedTarget, "sign" + sealedReason[4:], "pay"},
	}
	for i, f := range forgeries {
		x := store.Index{State: store.Held, Target: f.target, Reason: f.reason}
		_, err := inner.Append(t.Context(), fmt.Sprint("b", i), store.Head{}, []store.Event{event(fmt.Sprint("b", i), stranger, 1, store.Started, "{}")}, x)
		require.NoError(t, err)
	}
	check := func(entries []store.Entry, err error) {
		t.Helper()
		require.NoError(t, err)
		require.Len(t, entries, len(forgeries)+1)
		require.Equal(t, "timeout", entries[0].Reason)
		for i, f := range forgeries {
			require.Equal(t, sealed.Untrusted, entries[i+1].Reason, "%d", i)
			require.Equal(t, f.want, entries[i+1].Target, "%d", i)
		}
	}
	check(st.List(t.Context(), store.Filter{}))
	check(st.Due(t.Context(), 100, time.Hour, nil))

	groups, err := st.Count(t.Context(), store.Filter{})
	require.NoError(t, err)
	jobs := map[string]int{}
	for _, g := range groups {
		jobs[g.Reason] += g.Jobs
	}
	require.Equal(t, map[string]int{"timeout": 1, sealed.Untrusted: len(forgeries)}, jobs)

	f := store.Filter{Reason: sealed.Untrusted, Limit: 2}
	var found []string
	for {
		page, err := st.List(t.Context(), f)
		require.NoError(t, err)
		if len(page) == 0 {
			break
		}
		for _, e := range page {
			found = append(found, e.Job)
		}
		f.After = page[len(page)-1]
	}
	require.Equal(t, []string{"b0", "b1", "b2", "b3", "b4", "b5", "b6"}, found)
}

// deriving is a store that derives its index from the events, as flussstore does.
type deriving struct {
	*memstore.Store
	index func(*store.History) (store.Index, error)
}

func (d *deriving) SetIndexer(index func(*store.History) (store.Index, error)) { d.index = index }

func TestSetIndexer(t *testing.T) {
	inner := &deriving{Store: memstore.New()}
	st := wrap(t, inner, ring, nil)
	add(t, st, held, history("a")[:2]...)
	broken := errors.New("broken")
	st.SetIndexer(func(h *store.History) (store.Index, error) {
		require.Equal(t, history("a")[1], h.Records[1].Event)
		return held, broken
	})
	h, err := inner.Load(t.Context(), "a")
	require.NoError(t, err)
	_, err = inner.index(&h)
	require.ErrorIs(t, err, broken)

	st.SetIndexer(func(*store.History) (store.Index, error) { return held, nil })
	got, err := inner.index(&h)
	require.NoError(t, err)
	entries, err := inner.List(t.Context(), store.Filter{})
	require.NoError(t, err)
	require.Equal(t, entries[0].Target, got.Target)
	require.Equal(t, entries[0].Reason, got.Reason)
	require.Contains(t, h.Records[1].Detail, "sealed/1 ", "the store's own events are left alone")

	h.Records[0].EmittedAtMS++
	got, err = inner.index(&h)
	require.NoError(t, err)
	require.Zero(t, got.Wait, "the job is due immediately")
	add(t, inner, got, event("b", stranger, 1, store.Started, "{}"))
	entries, err = st.List(t.Context(), store.Filter{Reason: sealed.Untrusted})
	require.NoError(t, err)
	require.Len(t, entries, 1)

	wrap(t, memstore.New(), ring, nil).SetIndexer(nil) // no effect on memstore
}
