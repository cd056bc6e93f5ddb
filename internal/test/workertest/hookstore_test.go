package workertest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/detail"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
)

var errDisk = errors.New("no space left on device")

// hookStore is an in-memory store whose appends a test can intercept.
type hookStore struct {
	*memstore.Store
	mu     sync.Mutex
	append func(events []store.Event, do func() error) error
}

func (s *hookStore) onAppend(fn func(events []store.Event, do func() error) error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.append = fn
}

func (s *hookStore) Append(ctx context.Context, job string, after store.Head, events []store.Event, x store.Index) (now time.Time, err error) {
	s.mu.Lock()
	fn := s.append
	s.mu.Unlock()
	do := func() error {
		now, err = s.Store.Append(ctx, job, after, events, x)
		return err
	}
	if fn == nil || len(events) == 0 {
		return now, do()
	}
	err = fn(events, do)
	return now, err
}

func newHookStore(st *memstore.Store) *hookStore { return &hookStore{Store: st.Reopen()} }

// hasEvent reports whether one of the events is of the type.
func hasEvent(events []store.Event, typ string) bool {
	for i := range events {
		if events[i].Type == typ {
			return true
		}
	}
	return false
}

// countEvents returns how many events of a type, or of any if typ is empty, the log has.
func countEvents(t *testing.T, st *memstore.Store, typ string) (n int) {
	t.Helper()
	require.NoError(t, st.Reopen().Scan(t.Context(), true, func(h store.History) error {
		for i := range h.Records {
			if typ == "" || h.Records[i].Type == typ {
				n++
			}
		}
		return nil
	}))
	return n
}

// countJobEvents returns the number of events of a job.
func countJobEvents(t *testing.T, w *intentlog.Worker, job string) (n int) {
	t.Helper()
	require.NoError(t, w.Records(t.Context(), job, func(*store.Record) error { n++; return nil }))
	return n
}

// formatHistory formats the events of an action's job, for failure messages.
func formatHistory(t *testing.T, st *memstore.Store, action string) (lines []string) {
	t.Helper()
	job, _, _ := strings.Cut(action, "/")
	h, err := st.Reopen().Load(t.Context(), job)
	require.NoError(t, err)
	for _, r := range h.Records {
		id := strings.Split(r.EventID, ".")
		lines = append(lines, fmt.Sprintf("%s %s.%.4s/%d %s %s %.200s", time.UnixMilli(r.CommitMS).Format("05.000"),
			id[0], id[1], r.Step, r.Type, r.ActionID, strings.ReplaceAll(r.Detail, "\n", " ")))
	}
	return lines
}

func logText(t *testing.T, st *memstore.Store) string {
	t.Helper()
	var all strings.Builder
	require.NoError(t, st.Reopen().Scan(t.Context(), true, func(h store.History) error {
		for _, r := range h.Records {
			all.WriteString(r.ActionID + r.Detail + "\n")
		}
		return nil
	}))
	return all.String()
}

// enqueue adds intents to a job without a claim, as a user's transaction does.
func enqueue(t *testing.T, st *memstore.Store, job string, intents map[string]intent.Intent, order ...string) {
	t.Helper()
	h, err := st.Reopen().Load(t.Context(), job)
	require.NoError(t, err)
	j, err := history.Read(&h)
	require.NoError(t, err)
	call, err := ids.NewOwner()
	require.NoError(t, err)
	var batch []store.Event
	add := func(e store.Event) {
		attempt, step := max(1, j.Attempt), h.Events+int32(len(batch))+1
		e.JobID, e.EventID, e.Attempt, e.Step, e.EmittedAtMS = job, ids.Event(job, attempt, call, step), attempt, step, time.Now().UnixMilli()
		require.NoError(t, j.Apply(&store.Record{CommitMS: time.Now().UnixMilli(), Event: e}))
		batch = append(batch, e)
	}
	if h.Events == 0 {
		add(store.Event{Type: store.Started, Detail: "{}"})
	}
	for _, name := range order {
		in := intents[name]
		in.Action = ids.Action(job, name)
		detail, err := detail.Request{Intent: in}.Encode()
		require.NoError(t, err)
		add(store.Event{Type: store.ActionRequested, ActionID: in.Action, PayloadDigest: intent.Digest(in.Payload), Detail: detail})
	}
	for len(batch) > 0 {
		part := batch[:min(len(batch), store.MaxEvents)]
		batch = batch[len(part):]
		_, err = st.Reopen().Append(t.Context(), job, h.Head, part, j.Index())
		require.NoError(t, err)
		h.Head = store.Head{Events: part[len(part)-1].Step, Last: part[len(part)-1].EventID}
	}
}

// deleteJobs deletes finished jobs, as another worker's Retention would.
func deleteJobs(t *testing.T, st *memstore.Store, jobs ...string) {
	t.Helper()
	require.NoError(t, st.Reopen().Delete(t.Context(), jobs...))
}

// corruptJob appends an event that makes the job's history corrupt.
func corruptJob(t *testing.T, st *memstore.Store, job string) {
	t.Helper()
	h, err := st.Reopen().Load(t.Context(), job)
	require.NoError(t, err)
	_, err = st.Reopen().Append(t.Context(), job, h.Head, []store.Event{{
		JobID: job, EventID: fmt.Sprintf("%s/1.0b9bb3d4-7d1b-4a6e-9df1-9a46b9c64e01/%d", job, h.Events+1), Attempt: 1, Step: h.Events + 1, Type: store.Completed,
	}}, store.Index{})
	require.NoError(t, err)
}

// operator decides through the store alone, as intentctl does.
type operator struct{ log store.Store }

func (c operator) resolve(t *testing.T, hold string, r intentlog.Resolution) error {
	return engine.New(c.log, engine.Options{Closing: t.Context().Done()}).Resolve(t.Context(), hold, string(r), "ada", "asked")
}

// requestCheck makes a job due now.
func (c operator) requestCheck(t *testing.T, job string) error {
	h, err := c.log.View(t.Context(), job)
	if err != nil {
		return err
	}
	return c.log.Postpone(t.Context(), job, h.Events, 0)
}
