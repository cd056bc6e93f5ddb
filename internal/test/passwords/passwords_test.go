package passwords_test

import (
	"context"
	"errors"
	"net"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/passwords"
	_ "github.com/intentlog/intentlog/internal/test/quiet"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store/flussstore"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

var (
	errOffline = errors.New("offline")

	bank  = intentlog.Target{Base: "https://bank.test", Transport: offline{}}
	pay   = intent.POST("bank", "/payouts", 5)
	byAda = intentlog.Cancellation{By: "ada", Why: "test"}
)

type offline struct{}

func (offline) RoundTrip(*http.Request) (*http.Response, error) { return nil, errOffline }

func errorOf[T any](_ T, err error) error { return err }

// sweep checks the errors that calls returns for each text.
func sweep(t *testing.T, calls func(ctx context.Context, text string) map[string]error) {
	t.Helper()
	for _, text := range passwords.Texts {
		for name, err := range calls(t.Context(), text) {
			passwords.CheckError(t, err, name)
		}
	}
}

func openWorker(t *testing.T) *worker.Worker {
	w, err := worker.Open(t.Context(), memstore.New(nil), &worker.Options{Targets: intentlog.Targets{"bank": bank}})
	require.NoError(t, err)
	t.Cleanup(func() { w.Close() })
	return w
}

func tryWorker(ctx context.Context, opts worker.Options) error {
	w, err := worker.Open(ctx, memstore.New(nil), &opts)
	if err != nil {
		return err
	}
	return w.Close()
}

func TestIntents(t *testing.T) {
	sweep(t, func(ctx context.Context, text string) map[string]error {
		errs := map[string]error{}
		for name, in := range map[string]intent.Intent{
			"target":           intent.POST(text, "/payouts", 5),
			"path with a host": intent.POST("bank", "//"+text, 5),
			"path":             intent.POST("bank", text, 5),
			"end of path":      intent.POST("bank", "/a b/"+text, 5),
			"method":           {Target: "bank", Method: text, Path: "/payouts"},
			"header":           pay.WithHeader(text, "1"),
			"action":           intent.POST("", "/payouts", 5).WithAction(text, "pay"),
		} {
			errs[name+": Check"] = in.Check()
			errs[name+": Do"] = errorOf(openWorker(t).Do(ctx, "order", "pay", in))
			errs[name+": Enqueue"] = openWorker(t).Enqueue(ctx, "order", "pay", in)
			_, _, errs[name+": pgstore"] = pgstore.Enqueue("", "order", "pay", in)
			_, _, errs[name+": sqlitestore"] = sqlitestore.Enqueue("order", "pay", in)
			errs[name+": Send"] = errorOf(recovery.Send(ctx, memstore.New(nil), in.WithAction("order", "pay"), bank, nil))
		}
		return errs
	})
}

func TestActionIDs(t *testing.T) {
	calls := func(ctx context.Context, job, name string) map[string]error {
		w := openWorker(t)
		log := w.Log()
		noRequest := func(context.Context) error { return nil }
		errs := map[string]error{
			"Do":               errorOf(w.Do(ctx, job, name, pay)),
			"Enqueue":          w.Enqueue(ctx, job, name, pay),
			"Call":             w.Call(ctx, job, name, intent.Match("bank", "POST /payouts"), noRequest),
			"Cancel":           w.Cancel(ctx, job, name, byAda),
			"Receipt":          errorOf(w.Receipt(ctx, job, name)),
			"Report":           w.Report(ctx, job, name, []byte("{}")),
			"recovery.Send":    errorOf(recovery.Send(ctx, log, pay.WithAction(job, name), bank, nil)),
			"recovery.Record":  errorOf(recovery.Record(ctx, log, pay.WithAction(job, name), bank, nil)),
			"recovery.Cancel":  recovery.Cancel(ctx, log, job, name, byAda),
			"recovery.Receipt": errorOf(recovery.Receipt(ctx, log, job, name)),
			"recovery.Report":  recovery.Report(ctx, log, job, name, receipt.Contract{}, []byte("{}")),
			"Job.Do":           w.Job(ctx, job, func(ctx context.Context, j *worker.Job) error { return errorOf(j.Do(ctx, name, pay)) }),
		}
		_, _, errs["pgstore"] = pgstore.Enqueue("", job, name, pay)
		_, _, errs["sqlitestore"] = sqlitestore.Enqueue(job, name, pay)
		return errs
	}

	sweep(t, func(ctx context.Context, text string) map[string]error { return calls(ctx, text, "pay") })
	sweep(t, func(ctx context.Context, text string) map[string]error { return calls(ctx, "order", text) })
}

func TestOtherArguments(t *testing.T) {
	sweep(t, func(ctx context.Context, text string) map[string]error {
		w := openWorker(t)
		log := w.Log()
		noRequest := func(context.Context) error { return nil }
		reject := intentlog.Resolution{Verdict: intentlog.Reject, By: "ada", Why: "test"}
		wrapped, err := http.NewRequestWithContext(worker.WithID(ctx, "/"+text), http.MethodPost, bank.Base+"/payouts", nil)
		require.NoError(t, err)

		return map[string]error{
			"Pause":             recovery.Pause(ctx, log, text, byAda, time.Time{}),
			"Resume":            recovery.Resume(ctx, log, text, byAda),
			"Erase":             errorOf(recovery.Erase(ctx, log, text)),
			"Erase with *":      errorOf(recovery.Erase(ctx, log, text+"*")),
			"recovery.Resolve":  recovery.Resolve(ctx, log, text, reject),
			"Resolve":           w.Resolve(ctx, text, reject),
			"Actions":           errorOf(w.Actions(ctx, text)),
			"DeleteJobs":        w.DeleteJobs(ctx, text),
			"GiveUp":            w.GiveUp(ctx, text, byAda),
			"RunOnce":           errorOf(w.RunOnce(ctx, text)),
			"JobResult":         errorOf(worker.JobResult(ctx, w, text, func(context.Context, *worker.Job) (int, error) { return 0, nil })),
			"target of a Call":  w.Call(ctx, "a", "pay", intent.Match(text, "POST /payouts"), noRequest),
			"pattern":           w.Call(ctx, "b", "pay", intent.Match("bank", text), noRequest),
			"pattern's path":    w.Call(ctx, "c", "pay", intent.Match("bank", "POST //"+text), noRequest),
			"pattern's method":  w.Call(ctx, "d", "pay", intent.Match("bank", text+" /payouts"), noRequest),
			"WithID":            errorOf(w.Wrap(offline{}).RoundTrip(wrapped)), //nolint:bodyclose // There is no response.
			"WorkerID":          tryWorker(ctx, worker.Options{WorkerID: text}),
			"Bookmark":          tryWorker(ctx, worker.Options{Bookmark: text}),
			"target's name":     tryWorker(ctx, worker.Options{Targets: intentlog.Targets{text: bank}}),
			"recovery's target": errorOf(recovery.Recover(ctx, log, nil, &recovery.Options{Targets: intentlog.Targets{text: {Base: text}}})),
			"kind of decision":  new(recovery.Kind).UnmarshalText([]byte(text)),
			"Base":              tryWorker(ctx, worker.Options{Targets: intentlog.Targets{"bank": {Base: text}}}),
		}
	})
}

func TestContracts(t *testing.T) {
	sweep(t, func(_ context.Context, text string) map[string]error {
		check := func(h receipt.HTTP) error { return receipt.Contract{HTTP: h}.Check() }
		return map[string]error{
			"Base":               check(receipt.HTTP{Base: text}),
			"KeyHeader":          check(receipt.HTTP{KeyHeader: text}),
			"BearerField":        check(receipt.HTTP{BearerField: text}),
			"KeepHeaders":        check(receipt.HTTP{KeepHeaders: []string{text}}),
			"SignificantHeaders": check(receipt.HTTP{SignificantHeaders: []string{text}}),
			"NoEffect":           check(receipt.HTTP{NoEffect: []string{text}}),
			"Endpoints":          receipt.Contract{Endpoints: []receipt.Endpoint{{Patterns: []string{text}, KeyTTL: -1}}}.Check(),
			"Reference":          receipt.Contract{Reference: text + "[0]"}.Check(),
			"Protocol":           receipt.Protocol(text, time.Hour).Check(),
		}
	})
}

func TestAddressesOfLogs(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	log, err := sqlitestore.Open(t.Context(), filepath.Join(dir, "log.db"), nil)
	require.NoError(t, err)
	defer log.Close()

	sweep(t, func(ctx context.Context, text string) map[string]error {
		fluss := func(bootstrap string, opts flussstore.Options) error {
			opts.Timeout = 10 * time.Millisecond
			opts.Dial = func(context.Context, string, string) (net.Conn, error) { return nil, errOffline }
			return errors.Join(errorOf(flussstore.Open(ctx, bootstrap, &opts)), errorOf(flussstore.OpenProjection(ctx, bootstrap, &opts)))
		}
		return map[string]error{
			"SQLite":               errorOf(sqlitestore.Open(ctx, text, nil)),
			"SQLite, in directory": errorOf(sqlitestore.Open(ctx, filepath.Join(dir, text), &sqlitestore.Options{MustExist: true})),
			"Backup":               log.Backup(ctx, text+"/copy.db"),
			"Fluss":                fluss(text, flussstore.Options{}),
			"Fluss database":       fluss("127.0.0.1:1", flussstore.Options{Database: text}),
			"Fluss table":          fluss("127.0.0.1:1", flussstore.Options{Table: text}),
		}
	})
}
