//go:build linux && amd64

package diskfault

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

func TestOpenReadOnlyFileSystem(t *testing.T) {
	testenv.Feature(t, testenv.Ptrace, traceable)
	testenv.Feature(t, testenv.Root, mountable)
	s := newFixture(t)
	mountTmpfs(t, s.dir, 8<<20)
	s.runWriter(t, 0, 3, pass)
	require.NoError(t, unix.Mount("", s.dir, "", unix.MS_REMOUNT|unix.MS_RDONLY, ""))
	_, err := sqlitestore.Open(t.Context(), s.path, nil)
	require.ErrorIs(t, err, syscall.EROFS)
	_, err = sqlitestore.Open(t.Context(), filepath.Join(s.dir, "new.db"), nil)
	require.ErrorIs(t, err, syscall.EROFS)
	st, err := sqlitestore.Open(t.Context(), s.path, &sqlitestore.Options{ReadOnly: true})
	require.NoError(t, err)
	events, err := read(st)
	require.NoError(t, err)
	require.Len(t, events, 1, "the others are deleted")
	require.NoError(t, st.Close())
	require.NoError(t, unix.Mount("", s.dir, "", unix.MS_REMOUNT, ""))
	r, err := readReport(s.report)
	require.NoError(t, err)
	require.NoError(t, r.verify(s.path))
}

func TestOpenOtherUser(t *testing.T) {
	testenv.Feature(t, testenv.Ptrace, traceable)
	testenv.Feature(t, testenv.Root, mountable)
	s := newFixture(t)
	s.runWriter(t, 0, 1, pass)
	for dir := s.dir; dir != os.TempDir() && dir != "/"; dir = filepath.Dir(dir) {
		require.NoError(t, os.Chmod(dir, 0o755))
	}
	refused := make(chan [2]error)
	go func() {
		// The thread stays locked, and so ends with this goroutine.
		runtime.LockOSThread()
		_, _ = unix.SetfsuidRetUid(65534)
		_, err := sqlitestore.Open(t.Context(), s.path, nil)
		_, create := sqlitestore.Open(t.Context(), filepath.Join(s.dir, "new.db"), nil)
		refused <- [2]error{err, create}
	}()
	errs := <-refused
	require.ErrorIs(t, errs[0], fs.ErrPermission)
	require.ErrorIs(t, errs[1], fs.ErrPermission)
	r, err := readReport(s.report)
	require.NoError(t, err)
	require.NoError(t, r.verify(s.path))
}

// A second process reads and writes after each commit of a writer, before the writer has noted
// the log's position.
func TestOpenSecondProcess(t *testing.T) {
	testenv.Feature(t, testenv.Ptrace, traceable)
	s := newFixture(t)
	second := map[int]bool{}
	s.runWriter(t, 0, 6, func(op Op) Fault {
		r, err := readReport(s.report)
		if err != nil || len(r.stored) == 0 || len(r.stored) == 6 || filepath.Base(op.Path) != "log.db-acked" {
			return Fault{}
		}
		st, err := sqlitestore.Open(t.Context(), s.path, nil)
		require.NoError(t, err, "before operation %d (%s of %s)", op.N, op.Call, op.Path)
		defer st.Close()
		events, err := read(st)
		require.NoError(t, err)
		require.GreaterOrEqual(t, len(events), len(r.stored)+len(second)-len(r.deleted))
		b := batch(100 + op.N)
		_, err = st.Append(t.Context(), b[0].JobID, store.Head{}, b, store.Index{State: store.Ended})
		require.NoError(t, err)
		second[100+op.N] = true
		return Fault{}
	})
	r, err := readReport(s.report)
	require.NoError(t, err)
	require.Len(t, r.stored, 6)
	require.NotEmpty(t, second)
	maps.Copy(r.stored, second)
	require.NoError(t, r.verify(s.path))
}
