package frozen_test

import (
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/test/frozen"
	_ "github.com/intentlog/intentlog/internal/test/lazygc"
	_ "github.com/intentlog/intentlog/internal/test/quiet"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

func TestMain(m *testing.M) { testenv.IOBound(m, 4) }

// sqlOnly is the prefix of the jobs that exist only in the SQL stores. The files that all stores
// share leave them out.
const sqlOnly = "sql-"

// Paths in schemas.sha256, from the module's root.
const migrationsDir = "store/pgstore/migrations/"

var sqliteSchemas = []string{"store/sqlitestore/schema.sql", "store/sqlitestore/format3.sql"}

func checksumOf(t *testing.T, path string) string {
	text, err := os.ReadFile("../../../" + path)
	require.NoError(t, err)
	return fmt.Sprintf("%x", sha256.Sum256(text))
}

// A database that has applied a migration never applies it again, so an edit would only reach new
// ones.
func TestReleasedSchemas(t *testing.T) {
	for _, r := range frozen.Releases(t) {
		for line := range strings.Lines(r.File(t, "schemas.sha256")) {
			want, path, _ := strings.Cut(strings.TrimSpace(line), "  ")
			require.Equal(t, want, checksumOf(t, path), "%s was released in %s and must not change: add a migration in a new file", path, r)
		}
	}
}

func TestSQLite(t *testing.T) {
	t.Parallel()
	for _, r := range frozen.Releases(t) {
		t.Run(string(r), func(t *testing.T) {
			var outcomes deliveries
			checkSQL(t, r, openSQLite(t, loadSQLite(t, r), outcomes.add), &outcomes)
		})
	}
}

func TestPostgres(t *testing.T) {
	t.Parallel()
	for _, r := range frozen.Releases(t) {
		t.Run(string(r), func(t *testing.T) {
			var outcomes deliveries
			checkSQL(t, r, openPostgres(t, loadPostgres(t, r), outcomes.add), &outcomes)
		})
	}
}

// The migrations after this release's are optional.
func TestPostgresWithoutMigrating(t *testing.T) {
	t.Parallel()
	const r = frozen.Release("v0.4.0")
	var outcomes deliveries
	checkSQL(t, r, openPostgres(t, loadPostgresAsReleased(t, r), outcomes.add), &outcomes)
}

func TestFluss(t *testing.T) {
	t.Parallel()
	for _, r := range frozen.Releases(t) {
		for _, checkpoints := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s/checkpoints=%t", r, checkpoints), func(t *testing.T) {
				check(t, r, restoreFluss(t, r.File(t, "fluss.jsonl"), checkpoints))
			})
		}
	}
}

// check reads a restored log, and continues it.
func check(t *testing.T, r frozen.Release, log store.WorkerStore) {
	require.Equal(t, r.Events(t), eventsOf(t, log))
	require.Equal(t, r.File(t, "state.txt"), stateOf(t, log))

	deleted, err := log.Load(t.Context(), "deleted")
	require.NoError(t, err)
	require.Empty(t, deleted.Records)
	require.Equal(t, 2000, deleted.Deleted.UTC().Year())

	require.Equal(t, r.File(t, "continued.txt"), continueLog(t, log))
}

// deliveries collects the calls of OnOutcome.
type deliveries struct {
	mu  sync.Mutex
	all []store.Outcome
}

func (d *deliveries) add(o store.Outcome) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.all = append(d.all, o)
}

func (d *deliveries) of(job string) []store.Outcome {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(d.all), func(o store.Outcome) bool { return o.Job != job })
}

// checkSQL is like check, and then closes the log. The outcome that the release left undelivered,
// and that of the action that it enqueued in SQL, must have been delivered once.
func checkSQL(t *testing.T, r frozen.Release, log store.WorkerStore, outcomes *deliveries) {
	check(t, r, log)
	if file, ok := log.(*sqlitestore.Store); ok {
		require.NoError(t, file.Verify(t.Context()))
	}

	require.Eventually(t, func() bool {
		left, err := log.(store.UndeliveredLister).Undelivered(t.Context(), 1)
		return err == nil && len(left) == 0
	}, time.Minute, 10*time.Millisecond)
	require.NoError(t, log.Close())

	for job, reference := range map[string]string{sqlOnly + "undelivered": "ch_1", sqlOnly + "enqueued": "ch_new"} {
		delivered := outcomes.of(job)
		require.Len(t, delivered, 1, job)
		require.Equal(t, reference, delivered[0].Receipt.Reference)
	}
}

// histories returns the jobs that all stores share, in order.
func histories(t *testing.T, log store.WorkerStore) (all []store.History) {
	require.NoError(t, log.Scan(t.Context(), true, func(h store.History) error {
		if !strings.HasPrefix(h.Job, sqlOnly) {
			all = append(all, h)
		}
		return nil
	}))
	slices.SortFunc(all, func(a, b store.History) int { return strings.Compare(a.Job, b.Job) })
	return all
}

func eventsOf(t *testing.T, log store.WorkerStore) (all []store.Event) {
	for _, h := range histories(t, log) {
		for _, r := range h.Records {
			all = append(all, r.Event)
		}
	}
	return all
}

// stateOf describes what today's code concludes from each job's events and index entry.
func stateOf(t *testing.T, log store.WorkerStore) string {
	entries, err := log.List(t.Context(), store.Filter{Limit: 1000})
	require.NoError(t, err)
	index := map[string]store.Entry{}
	for _, e := range entries {
		index[e.Job] = e
	}

	var text strings.Builder
	line := func(title string, pairs ...any) {
		text.WriteString(title)
		for pair := range slices.Chunk(pairs, 2) {
			if value := fmt.Sprint(pair[1]); !slices.Contains([]string{"", "0", "0s", "false", "[]"}, value) {
				fmt.Fprintf(&text, " %s=%q", pair[0], value)
			}
		}
		text.WriteString("\n")
	}

	for _, h := range histories(t, log) {
		j, err := history.Read(&h)
		require.NoError(t, err)
		result, err := j.End.Bytes()
		require.NoError(t, err)
		line(h.Job, "program", j.Program, "finished", j.Finished, "result", string(result), "ended_with", j.End.Action, "given_up", j.End.GivenUp, "by", j.End.By)

		if e, open := index[h.Job]; open {
			line("  open:", "state", e.State, "target", e.Target, "reason", e.Reason, "manual", e.Due.IsZero())
		}
		for _, c := range j.Results {
			result, err := c.Bytes()
			require.NoError(t, err)
			line("  computed:", c.Name, string(result))
		}

		for _, a := range j.Actions {
			line("  action "+a.ID+": "+a.Status.String(), "requests", a.Requests(), "void", a.Void, "retry_allowed", a.Allowed, "by", a.By, "why", a.Why,
				"reason", a.Hold.Reason, "retry_after", a.Hold.RetryAfter(), "failed", a.FailedObjects, "contradiction", a.Contradiction != nil,
				"test_key", a.Sandbox.TestKey, "test_host", a.Sandbox.TestHost)

			req, err := a.Request()
			require.NoError(t, err)
			terms := a.KnownTerms()
			line("    request:", "method", req.Method, "path", req.Path, "body", string(req.Payload), "missing", req.Missing, "expires", !req.Expires.IsZero(),
				"key", terms.Key, "key_header", terms.KeyHeader, "key_ttl", terms.KeyTTL, "margin", terms.Margin, "settles", terms.Settles,
				"replays", terms.Replays, "repeatable", terms.Repeatable, "judged", terms.Judged, "wrapped", req.Wrapped)

			if a.Status == history.Confirmed {
				r := a.Confirmation(a.ID)
				line("    receipt:", "reference", r.Reference, "status", r.StatusCode, "body", string(r.Body), "omitted", r.BodyOmitted, "indirect", r.Indirect)
			}
		}
	}
	return text.String()
}

// bank is a service that accepts every request, and records it.
type bank struct {
	mu       sync.Mutex
	requests []string
}

func (b *bank) RoundTrip(r *http.Request) (*http.Response, error) {
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)

	b.mu.Lock()
	defer b.mu.Unlock()
	if key := r.Header.Get("Idempotency-Key"); !strings.HasPrefix(key, sqlOnly) {
		b.requests = append(b.requests, fmt.Sprintf("sent %s %s key=%s %s\n", r.Method, r.URL.Path, key, body))
	}
	return &http.Response{
		StatusCode: http.StatusCreated, Header: http.Header{"Content-Type": {"application/json"}},
		Body: io.NopCloser(strings.NewReader(`{"id":"ch_new"}`)), Request: r,
	}, err
}

// continueLog runs a worker on the log, repeats a call that has ended, adds an action to its job,
// and confirms every hold. It returns what was sent and what was held.
func continueLog(t *testing.T, log store.WorkerStore) string {
	ctx := t.Context()
	service := &bank{}
	w, err := worker.Open(ctx, log, &worker.Options{WorkerID: "billing-0", Targets: intentlog.Targets{"bank": {
		Base: "https://bank.example", Transport: service,
		Contract: receipt.Contract{KeyTTL: receipt.Forever, Reference: "id"},
	}}})
	require.NoError(t, err)
	defer w.Close()

	_, err = w.RunOnce(ctx)
	require.NoError(t, err)

	r, err := w.Do(ctx, "confirmed", "charge", intent.POST("bank", "/charges", []byte(`{"amount":1799}`)))
	require.NoError(t, err)
	require.Equal(t, "ch_1", r.Reference)
	_, err = w.Do(ctx, "confirmed", "refund", intent.POST("bank", "/refunds", []byte(`{"charge":"ch_1"}`)))
	require.NoError(t, err)

	// The hashes of an erased request must still match it, however it is spelled.
	if h, err := log.Load(ctx, "erased"); assert.NoError(t, err) && h.Events > 0 {
		r, err = w.Do(ctx, "erased", "charge", intent.POST("bank", "/charges", []byte(`{ "amount": 1799 }`)).WithHeader("Content-Type", "application/json"))
		require.NoError(t, err)
		require.Equal(t, "ch_1", r.Reference)
	}

	holds, err := w.Holds(ctx)
	require.NoError(t, err)
	lines := slices.Clone(service.requests)
	for _, h := range holds {
		lines = append(lines, fmt.Sprintf("held %s/%s %s\n", h.Job, h.Name, h.Reason))
		require.NoError(t, w.Resolve(ctx, h.ID, intentlog.Resolution{Verdict: intentlog.Confirm, By: "grace", Why: "on the statement"}))
	}

	entries, err := log.List(ctx, store.Filter{})
	require.NoError(t, err)
	for _, e := range entries {
		lines = append(lines, fmt.Sprintf("still open %s %s\n", e.Job, e.State))
	}

	slices.Sort(lines)
	return strings.Join(lines, "")
}
