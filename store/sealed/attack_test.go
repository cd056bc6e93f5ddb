package sealed_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/store/sealed"
)

// attacks tamper with the history of job a, without a key. The attacker also has the
// history of job b, and that of job a in another log. Most attacks renumber the events,
// so that the inner store notices nothing.
var attacks = map[string]func(a, b, other []store.Record) []store.Record{
	"an event changed":     func(a, _, _ []store.Record) []store.Record { a[1].EmittedAtMS++; return a },
	"an event dropped":     func(a, _, _ []store.Record) []store.Record { return renumber(slices.Delete(a, 1, 2)) },
	"the beginning cut":    func(a, _, _ []store.Record) []store.Record { return renumber(a[1:]) },
	"an event repeated":    func(a, _, _ []store.Record) []store.Record { return renumber(slices.Insert(a, 2, a[1])) },
	"events reordered":     func(a, _, _ []store.Record) []store.Record { a[1], a[2] = a[2], a[1]; return renumber(a) },
	"moved to another job": func(_, b, _ []store.Record) []store.Record { return rename(b, "a") },
	"moved between jobs": func(a, b, _ []store.Record) []store.Record {
		a[2] = rename(b, "a")[2]
		return a
	},
	"replayed from another log": func(_, _, other []store.Record) []store.Record { return other },
	"details swapped": func(a, b, _ []store.Record) []store.Record {
		a[1].Detail = b[1].Detail
		return a
	},
	"forged intent": func(a, _, _ []store.Record) []store.Record {
		return append(a, store.Record{Event: event("a", stranger, 5, store.ActionRequested, "POST pay /v1/charges\n\n{}")})
	},
	"forged intent with a borrowed envelope": func(a, _, _ []store.Record) []store.Record {
		return append(a, store.Record{Event: event("a", stranger, 5, store.ActionRequested, a[1].Detail)})
	},
	"forged confirmation": func(a, _, _ []store.Record) []store.Record {
		return append(a[:2], store.Record{Event: event("a", call, 3, store.ActionConfirmed, `{"code":201}`)})
	},
	"seal taken off": func(a, _, _ []store.Record) []store.Record {
		_, a[1].Detail, _ = strings.Cut(a[1].Detail, "\n")
		return a
	},
	"shown in the other mode": func(a, _, _ []store.Record) []store.Record {
		a[1].Detail = strings.NewReplacer("/1 aead ", "/1 sign ", "/1 sign ", "/1 aead ").Replace(a[1].Detail)
		return a
	},
	"an event dropped without renumbering": func(a, _, _ []store.Record) []store.Record { return slices.Delete(a, 1, 2) },
}

// renumber sets the step and the ID of each record to match its position.
func renumber(rows []store.Record) []store.Record {
	for i := range rows {
		e := &rows[i].Event
		e.Step = int32(i) + 1
		e.EventID = ids.Event(e.JobID, e.Attempt, call, e.Step)
	}
	return rows
}

func rename(rows []store.Record, job string) []store.Record {
	for i := range rows {
		e := &rows[i].Event
		e.JobID, e.ActionID = job, strings.Replace(e.ActionID, e.JobID, job, 1)
	}
	return renumber(rows)
}

// A tampered history can't be loaded, so no request is sent for its job. Other jobs are
// not affected.
func TestLoadTampered(t *testing.T) {
	for mode, opts := range bothModes {
		inner, elsewhere := memstore.New(), memstore.New()
		other, err := sealed.New(elsewhere, "test/other", ring, opts)
		require.NoError(t, err)
		for _, job := range []string{"a", "b"} {
			add(t, wrap(t, inner, ring, opts), ended, history(job)...)
			add(t, other, ended, history(job)...)
		}
		for name, attack := range attacks {
			t.Run(mode+"/"+name, func(t *testing.T) {
				st := wrap(t, &tamperedStore{inner, func(job string, rows []store.Record) []store.Record {
					if job != "a" {
						return rows
					}
					return attack(rows, records(t, inner, "b"), records(t, elsewhere, "a"))
				}}, ring, opts)
				_, err := st.Load(t.Context(), "a")
				require.ErrorIs(t, err, sealed.ErrUntrusted)
				require.ErrorIs(t, err, store.ErrCorrupt, "the error is permanent")
				require.ErrorContains(t, err, `job "a"`)
				_, err = st.View(t.Context(), "a")
				require.ErrorIs(t, err, sealed.ErrUntrusted)

				require.Len(t, records(t, st, "b"), 4)
				var seen []string
				err = st.Scan(t.Context(), true, func(h store.History) error {
					seen = append(seen, h.Job)
					return nil
				})
				require.ErrorIs(t, err, sealed.ErrUntrusted)
				require.Equal(t, []string{"b"}, seen)
			})
		}
		load := func(ring sealed.Keys) error {
			_, err := wrap(t, inner, ring, opts).Load(t.Context(), "a")
			return err
		}
		t.Run(mode+"/wrong key", func(t *testing.T) {
			require.ErrorIs(t, load(sealed.Keys{Use: "k1", ByID: map[string][]byte{"k1": key(2)}}), sealed.ErrUntrusted)
		})
		t.Run(mode+"/missing key", func(t *testing.T) {
			require.ErrorIs(t, load(sealed.Keys{Use: "k2", ByID: map[string][]byte{"k2": key(1)}}), sealed.ErrKey)
		})
		t.Run(mode+"/untouched", func(t *testing.T) { require.NoError(t, load(ring)) })
	}
}

// A truncated history is still authentic; only a bookmark detects the loss. The removed
// events are not authentic if they follow a different event.
func TestLoadTruncated(t *testing.T) {
	inner := memstore.New()
	add(t, wrap(t, inner, ring, nil), ended, history("a")...)
	h, err := inner.Load(t.Context(), "a")
	require.NoError(t, err)
	bookmark := h.Head
	for left := range 4 {
		cut := memstore.New()
		for _, r := range h.Records[:left] {
			add(t, cut, held, r.Event)
		}
		st := wrap(t, cut, ring, nil)
		require.Len(t, records(t, st, "a"), left)
		_, err := st.Append(t.Context(), "a", bookmark, nil, held)
		require.ErrorIs(t, err, store.ErrConflict)

		// Append a different event, and then the removed ones.
		add(t, st, held, event("a", stranger, int32(left)+1, store.Started, "{}"))
		st = wrap(t, &tamperedStore{cut, func(_ string, rows []store.Record) []store.Record {
			return append(rows, h.Records[min(left+1, 3):]...)
		}}, ring, nil)
		_, err = st.Load(t.Context(), "a")
		require.ErrorIs(t, err, sealed.ErrUntrusted)
	}
}

// alteringStore is a store that returns altered histories.
type alteringStore struct {
	store.Store
	alter func(store.History) store.History
}

func (l alteringStore) Load(ctx context.Context, job string) (store.History, error) {
	h, err := l.Store.Load(ctx, job)
	return l.alter(h), err
}

func TestLoadIncompleteOrWrongJob(t *testing.T) {
	inner := memstore.New()
	add(t, wrap(t, inner, ring, nil), ended, history("a")...)
	other, err := inner.Load(t.Context(), "a")
	require.NoError(t, err)
	for job, alter := range map[string]func(store.History) store.History{
		"a": func(h store.History) store.History { h.Records = h.Records[:2]; return h },
		"b": func(store.History) store.History { return other },
	} {
		_, err := wrap(t, alteringStore{inner, alter}, ring, nil).Load(t.Context(), job)
		require.ErrorIs(t, err, sealed.ErrUntrusted, job)
	}
	inner = memstore.NewWith(&memstore.Options{Fault: func(string, string, []store.Event) (before, after error) {
		return store.ErrCorrupt, nil
	}})
	_, err = wrap(t, inner, ring, nil).Load(t.Context(), "a")
	require.ErrorIs(t, err, sealed.ErrUntrusted, "the inner store noticed first")
}

func TestLoadFlippedBit(t *testing.T) {
	for mode, opts := range bothModes {
		t.Run(mode, func(t *testing.T) {
			inner := memstore.New()
			add(t, wrap(t, inner, ring, opts), ended, history("order-1")...)
			at, change := 0, func(*store.Event) {}
			st := wrap(t, &tamperedStore{inner, func(_ string, rows []store.Record) []store.Record {
				change(&rows[at].Event)
				return rows
			}}, ring, opts)
			flips, noticed := 0, 0
			try := func(flip func(*store.Event)) {
				change = flip
				if flips++; noticed != flips-1 {
					return
				}
				if _, err := st.Load(t.Context(), "order-1"); err != nil {
					noticed++
				}
			}
			for ; at < 4; at++ {
				for _, field := range []func(*store.Event) *string{
					func(e *store.Event) *string { return &e.JobID },
					func(e *store.Event) *string { return &e.EventID },
					func(e *store.Event) *string { return &e.Type },
					func(e *store.Event) *string { return &e.ActionID },
					func(e *store.Event) *string { return &e.PayloadDigest },
					func(e *store.Event) *string { return &e.Detail },
				} {
					for i := range len(*field(&records(t, inner, "order-1")[at].Event)) {
						try(func(e *store.Event) {
							b := []byte(*field(e))
							b[i] ^= 1 << ((i + at) % 8)
							*field(e) = string(b)
						})
					}
				}
				for bit := range 32 {
					try(func(e *store.Event) { e.Attempt ^= 1 << bit })
					try(func(e *store.Event) { e.Step ^= 1 << bit })
					try(func(e *store.Event) { e.EmittedAtMS ^= 1 << (2 * bit) })
				}
			}
			require.Equal(t, flips, noticed)
			require.Greater(t, flips, 1000)
		})
	}
}

// Scan returns the intact jobs and a short error, however many jobs are corrupt.
func TestScanManyCorruptJobs(t *testing.T) {
	inner := memstore.New()
	for i := range 30 {
		add(t, inner, held, event(fmt.Sprintf("forged-%02d", i), stranger, 1, store.Started, "{}"))
	}
	add(t, wrap(t, inner, ring, nil), ended, history("z")...)
	seen := 0
	err := wrap(t, inner, ring, nil).Scan(t.Context(), true, func(store.History) error { seen++; return nil })
	require.Equal(t, 1, seen)
	require.ErrorIs(t, err, sealed.ErrUntrusted)
	require.ErrorContains(t, err, `job "forged-09"`)
	require.NotContains(t, err.Error(), "forged-10")
	require.ErrorContains(t, err, "20 more jobs")
}
