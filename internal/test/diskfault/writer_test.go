//go:build linux && amd64

package diskfault

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"modernc.org/sqlite"

	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

// With writeVariable set, this test binary is the program under test. It appends
// batches to a log, deletes two of every three, and prints each result.
const writeVariable = "DISKFAULT_WRITE" // "first batches path", or "probe"

// With waitVariable set, it waits for the outcome of a failed append.
const waitVariable = "DISKFAULT_WAIT"

func TestMain(m *testing.M) {
	job := os.Getenv(writeVariable)
	if job == "" {
		os.Exit(m.Run())
	}
	if err := Enable(); err != nil {
		panic(err)
	}
	if job == "probe" {
		_ = os.WriteFile("/dev/null", nil, 0)
		return
	}
	write(job)
}

// The lines of a report, each written at once:
//
//	try N           batch N is about to be appended
//	stored N        it is in the log
//	not stored N    it is not, and never will be
//	unknown N       the outcome is unknown
//	delete N        the log is about to delete the batches N and N-2
//	deleted N       it has
//	kept N ERROR    it may have, or not
//	end ERROR       Open or Close failed, or nothing did
func write(job string) {
	part := strings.SplitN(job, " ", 3)
	first, _ := strconv.Atoi(part[0])
	count, _ := strconv.Atoi(part[1])
	ctx := context.Background()

	// Many programs do this for their own database. It must not cost the log a sync.
	sqlite.RegisterConnectionHook(func(conn sqlite.ExecQuerierContext, _ string) error {
		_, err := conn.ExecContext(ctx, "PRAGMA synchronous = NORMAL", nil)
		return err
	})

	st, err := sqlitestore.Open(ctx, part[2], &sqlitestore.Options{Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		fmt.Printf("end %q\n", fmt.Sprint(err))
		return
	}
	for n := first; n < first+count; n++ {
		fmt.Println("try", n)
		b := batch(n)
		_, err := st.Append(ctx, b[0].JobID, store.Head{}, b, store.Index{State: store.Ended})
		if err != nil {
			h, lost := st.Load(ctx, b[0].JobID)
			for tries := 0; os.Getenv(waitVariable) != "" && lost != nil && tries < 1000; tries++ {
				<-time.After(10 * time.Millisecond)
				h, lost = st.Load(ctx, b[0].JobID)
			}
			switch {
			case lost != nil:
				fmt.Printf("unknown %d %q %q\n", n, err.Error(), lost.Error())
				continue
			case h.Events == 0:
				fmt.Printf("not stored %d %q\n", n, err.Error())
				continue
			}
		}
		fmt.Println("stored", n)
		if n%3 != 2 {
			continue
		}
		fmt.Println("delete", n)
		if err := st.Delete(ctx, b[0].JobID, batch(n - 2)[0].JobID); err != nil {
			fmt.Printf("kept %d %q\n", n, err.Error())
			continue
		}
		fmt.Println("deleted", n)
	}
	fmt.Printf("end %q\n", fmt.Sprint(st.Close()))
}

// batch returns two events. Every third batch is large enough for chains of overflow pages.
func batch(n int) []store.Event {
	size := 200
	if n%3 == 2 {
		size = 17_000
	}
	events := make([]store.Event, 2)
	for i := range events {
		job := fmt.Sprintf("job-%d", n)
		events[i] = store.Event{
			JobID: job, EventID: fmt.Sprintf("%s/1.0b9bb3d4-7d1b-4a6e-9df1-9a46b9c64e01/%d", job, i+1),
			Attempt: 1, Step: int32(i + 1), Type: store.ComputeStarted, EmittedAtMS: int64(n),
			Detail: strings.Repeat("x", size),
		}
	}
	return events
}

// report has the results that all writers of a log have printed.
type report struct {
	stored    map[int]bool
	notStored map[int]bool
	open      map[int]bool // outcome unknown
	deleted   map[int]bool // true if certain, false if in doubt
}

// readReport parses the report in a file.
func readReport(file string) (r report, err error) {
	r = report{stored: map[int]bool{}, notStored: map[int]bool{}, open: map[int]bool{}, deleted: map[int]bool{}}
	text, err := os.ReadFile(file)
	if err != nil {
		return r, err
	}
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSuffix(line, "\n")
		var n int
		switch {
		case strings.HasPrefix(line, "end"):
		case scan(line, "try %d", &n):
			r.open[n] = true
		case scan(line, "stored %d", &n):
			delete(r.open, n)
			r.stored[n] = true
		case scan(line, "not stored %d", &n):
			delete(r.open, n)
			r.notStored[n] = true
		case scan(line, "unknown %d", &n):
		case scan(line, "delete %d", &n):
			for _, job := range []int{n, n - 2} { // from now on it may be
				r.deleted[job] = r.deleted[job] || false
			}
		case scan(line, "deleted %d", &n):
			r.deleted[n] = true
			r.deleted[n-2] = true
		case scan(line, "kept %d", &n):
		default:
			return r, fmt.Errorf("unexpected report line %q", line)
		}
	}
	return r, nil
}

func scan(line, format string, into ...any) bool {
	_, err := fmt.Sscanf(line, format, into...)
	return err == nil
}

// verify opens the log without faults and compares it with the report. Stored batches
// must be present, refused ones absent, and unknown ones complete or absent. The log
// must accept new appends.
func (r *report) verify(path string) (err error) {
	st, err := sqlitestore.Open(context.Background(), path, nil)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, st.Close()) }()
	got, err := read(st)
	if err != nil {
		return err
	}
	for n := range got {
		if r.deleted[n] {
			return fmt.Errorf("batch %d was deleted", n)
		}
		if !r.stored[n] && !r.open[n] {
			return fmt.Errorf("batch %d was not stored", n)
		}
	}
	gone := 0
	for n := range r.stored {
		_, asked := r.deleted[n]
		if !got[n] && !asked {
			return fmt.Errorf("batch %d was acknowledged, and is not there", n)
		}
		if !got[n] {
			gone++
		}
	}
	if gone%2 != 0 && len(r.open)+len(r.notStored) == 0 {
		return errors.New("a deletion of two batches was not atomic")
	}
	b := batch(1000)
	_, err = st.Append(context.Background(), b[0].JobID, store.Head{}, b, store.Index{State: store.Ended})
	return errors.Join(err, st.Verify(context.Background()))
}

// read returns the batches in a log, each of which must be whole.
func read(st *sqlitestore.Store) (map[int]bool, error) {
	got := map[int]bool{}
	if err := st.Verify(context.Background()); err != nil {
		return nil, err
	}
	return got, st.Scan(context.Background(), true, func(h store.History) error {
		n := int(h.Records[0].EmittedAtMS)
		want := batch(n)
		if len(h.Records) != 2 || h.Records[0].Event != want[0] || h.Records[1].Event != want[1] {
			return fmt.Errorf("batch %d is torn or altered", n)
		}
		got[n] = true
		return nil
	})
}

// fixture is a log, its writers, and what they report.
type fixture struct {
	dir    string // of the log
	path   string
	report string
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	dir, err := filepath.EvalSymlinks(t.TempDir())
	require.NoError(t, err)
	s := &fixture{dir: filepath.Join(dir, "d"), report: filepath.Join(dir, "report")}
	s.path = filepath.Join(s.dir, "log.db")
	require.NoError(t, os.Mkdir(s.dir, 0o700))
	return s
}

// runWriter runs a writer of batches [first, first+count) under faults. If each is nil, the
// writer is not traced.
func (s *fixture) runWriter(t *testing.T, first, count int, each func(Op) Fault) []Op {
	t.Helper()
	exe, err := os.Executable()
	require.NoError(t, err)
	out, err := os.OpenFile(s.report, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	require.NoError(t, err)
	defer out.Close()
	cmd := exec.Command(exe)
	cmd.Env = append(os.Environ(), fmt.Sprintf("%s=%d %d %s", writeVariable, first, count, s.path), "GORACE=atexit_sleep_ms=0")
	cmd.Stdout = out
	cmd.Stderr = out
	if each == nil {
		require.NoError(t, cmd.Run())
		return nil
	}
	ops, err := Run(cmd, s.dir, each)
	require.NoError(t, err)
	return ops
}

func pass(Op) Fault { return Fault{} }

// traceable returns an error if processes can't be traced here.
func traceable() error {
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), writeVariable+"=probe", "GORACE=atexit_sleep_ms=0")
	ops, err := Run(cmd, "/dev", pass)
	if err == nil && len(ops) == 0 {
		return errors.New("the traced process did not stop at its operations")
	}
	return err
}
