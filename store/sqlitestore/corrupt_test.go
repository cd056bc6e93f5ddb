package sqlitestore_test

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

var long = flag.Bool("long", false, "kill more writers, and damage more bytes")

// snapshot is a copy of a log's files, with the events that were acknowledged.
type snapshot struct {
	dir   string
	files map[string][]byte // by suffix
	acked map[string]int    // events by job

	onlyVerify int // jobs whose loss only Verify has noticed
}

// newSnapshot returns a log of a few jobs: closed, or as it is after the process was
// killed, with its events in the write-ahead log.
func newSnapshot(t *testing.T, killed bool) *snapshot {
	path := filepath.Join(t.TempDir(), "log.db")
	st := open(t, path, nil)
	v := &snapshot{dir: t.TempDir(), files: map[string][]byte{}, acked: map[string]int{"b-ended": 3, "d-ended": 1, "f-open": 2, "g-held": 1, "h-open": 1}}
	end(t, st, "a-deleted", 2)
	end(t, st, "b-ended", 3)
	add(t, st, "f-open", 2)
	require.NoError(t, next(st, "g-held", 0, store.Index{State: store.Held, Wait: store.Never}))
	require.NoError(t, st.Delete(t.Context(), "a-deleted")) // not last: truncation could undo a final deletion
	end(t, st, "d-ended", 1)
	add(t, st, "h-open", 1)
	if !killed {
		require.NoError(t, st.Close())
	}
	for _, ext := range []string{"", "-wal", "-acked"} {
		if b, err := os.ReadFile(path + ext); err == nil {
			v.files[ext] = b
		}
	}
	require.Equal(t, killed, len(v.files["-wal"]) > 0)
	return v
}

// openDamaged opens the log with one file damaged. reported is the damage that the store
// detected. wrong is set if an event is altered without a typed error, or if events are missing
// and not even Verify notices.
func (v *snapshot) openDamaged(t *testing.T, ext string, damaged []byte) (reported, wrong error) {
	path := filepath.Join(v.dir, "log.db")
	for _, e := range []string{"", "-wal", "-shm", "-acked", "-journal", "-new"} {
		os.Remove(path + e)
		b, ok := v.files[e]
		if e == ext {
			b = damaged
			ok = true
		}
		if ok {
			require.NoError(t, os.WriteFile(path+e, b, 0o600))
		}
	}
	st, err := sqlitestore.Open(t.Context(), path, &sqlitestore.Options{MustExist: true})
	if err != nil {
		return err, typed(err)
	}
	defer st.Close()
	verified := st.Verify(t.Context())
	reported = verified
	if verified != nil {
		wrong = typed(verified)
	}
	for job, n := range v.acked {
		h, err := st.Load(t.Context(), job)
		if err != nil {
			reported = err
			wrong = errors.Join(wrong, typed(err))
			continue
		}
		got := []store.Event{}
		for _, r := range h.Records {
			got = append(got, r.Event)
		}
		if len(got) == 0 && verified != nil { // the package comment names this limit
			v.onlyVerify++
			continue
		}
		if !slices.Equal(got, history(job, n)) {
			wrong = errors.Join(wrong, fmt.Errorf("%s has %d of %d events, or altered ones, and no error", job, len(got), n))
		}
		if err := next(st, job, 0, active); err == nil {
			wrong = errors.Join(wrong, fmt.Errorf("%s could begin again", job))
		}
	}
	return reported, wrong
}

func typed(err error) error {
	for _, known := range []error{
		store.ErrWrongLog, store.ErrVersion, store.ErrCorrupt, store.ErrLogRegressed, store.ErrNotFound,
	} {
		if errors.Is(err, known) {
			return nil
		}
	}
	return fmt.Errorf("an error without a type: %w", err)
}

// sweep damages each file of a log at a sample of its nonzero bytes. Long runs use a
// larger sample.
func sweep(t *testing.T, damage func(whole []byte, at int) []byte) {
	for _, killed := range []bool{false, true} {
		v := newSnapshot(t, killed)
		for ext, whole := range v.files {
			t.Run(fmt.Sprintf("killed=%t/file=db%s", killed, ext), func(t *testing.T) {
				var used []int
				for at, b := range whole {
					if b != 0 {
						used = append(used, at)
					}
				}
				step := len(used)/testenv.Sample(t, 150) | 1
				reported := 0 // odd, so that every bit position is hit
				if *long {
					step = 7
				}
				for i := 0; i < len(used); i += step {
					err, wrong := v.openDamaged(t, ext, damage(whole, used[i]))
					if wrong != nil {
						t.Errorf("at byte %d of %d: %v", used[i], len(whole), wrong)
					}
					if err != nil {
						reported++
					}
				}
				t.Logf("%d bytes, %d corruptions, %d reported; so far only Verify noticed %d lost jobs", len(whole), len(used)/step+1, reported, v.onlyVerify)
				if (killed && ext == "-wal") || (!killed && ext == "") { // where the jobs are
					require.Positive(t, reported)
				}
			})
		}
	}
}

func TestOpenTruncatedFile(t *testing.T) {
	testenv.Sweep(t)
	t.Parallel()
	sweep(t, func(whole []byte, at int) []byte { return whole[:at] })
}

func TestOpenFlippedByte(t *testing.T) {
	testenv.Sweep(t)
	t.Parallel()
	sweep(t, func(whole []byte, at int) []byte {
		damaged := slices.Clone(whole)
		damaged[at] ^= 1 << (at % 8)
		return damaged
	})
}
