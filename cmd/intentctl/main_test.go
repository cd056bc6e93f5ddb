package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/signal"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	_ "github.com/intentlog/intentlog/internal/test/lazygc"
	_ "github.com/intentlog/intentlog/internal/test/quiet"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

func TestMain(m *testing.M) {
	testenv.SetParallel(16) // dry runs and pauses wait for a second or two
	testscript.Main(m, map[string]func(){"intentctl": main, "billing": billing, "invoicing": invoicing})
}

// TestScripts runs the scripts in testdata. Besides intentctl, they can run
// billing, a service that pays invoices.
func TestScripts(t *testing.T) {
	testscript.Run(t, testscript.Params{
		Dir: "testdata",
		Setup: func(env *testscript.Env) error {
			env.Setenv("TMPDIR", env.WorkDir) // The logs are temporary, and may be on a tmpfs.
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			// backdate makes the events in intents.db two minutes older.
			"backdate": func(ts *testscript.TestScript, _ bool, _ []string) { ts.Check(backdate(ts.MkAbs("intents.db"))) },
			// until-state JOB PATTERN waits until the job's trace begins with a state that matches.
			"until-state": func(ts *testscript.TestScript, _ bool, args []string) {
				for range 1200 {
					ts.Check(ts.Exec("intentctl", "trace", args[0]))
					if regexp.MustCompile("^" + args[0] + ": " + args[1]).MatchString(ts.ReadFile("stdout")) {
						return
					}
					<-time.After(50 * time.Millisecond)
				}
				ts.Fatalf("%s is not %s", args[0], args[1])
			},
			// until FILE [TEXT N] waits until a program in the background has made a file,
			// and written a text there N times.
			"until": func(ts *testscript.TestScript, _ bool, args []string) {
				for range 1200 {
					text, err := os.ReadFile(ts.MkAbs(args[0]))
					if err == nil && (len(args) == 1 || fmt.Sprint(strings.Count(string(text), args[1])) == args[2]) {
						return
					}
					<-time.After(50 * time.Millisecond)
				}
				ts.Fatalf("no %s", args[0])
			},
		},
	})
}

// billing pays the given invoices through a bank that loses its responses and doesn't
// deduplicate. The file statement has the bank's records. It runs until it is
// interrupted.
func billing() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := pay(ctx, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func pay(ctx context.Context, invoices []string) error {
	bank := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		note("arrived", r.Header.Get("Idempotency-Key"))
		panic(http.ErrAbortHandler) // lose the response
	}))
	defer bank.Close()
	st, err := sqlitestore.Open(ctx, os.Getenv("INTENTLOG_LOG"), nil)
	if err != nil {
		return err
	}
	defer st.Close()
	w, err := worker.Open(ctx, st, &worker.Options{WorkerID: "billing-0", Targets: intentlog.Targets{"bank": {
		Base: bank.URL, MaxSends: 1,
		Contract: receipt.Contract{Lookup: func(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
			note("asked", r.Key)
			if text, err := os.ReadFile("statement"); err != nil || !strings.Contains(string(text), r.Key) {
				return nil, receipt.ErrAbsent
			}
			return &receipt.Receipt{Reference: "on-the-statement"}, nil
		}},
	}}})
	if err != nil {
		return err
	}
	defer w.Close()
	for _, id := range invoices {
		w.Do(ctx, id, "payout", intent.POST("bank", "/payouts", map[string]string{"amount": "92.50", "to": "Atelier \x1b[31mFerrand\u202e"}))
	}
	go w.Run(ctx)
	if err := os.WriteFile("ready", nil, 0o600); err != nil {
		return err
	}
	<-ctx.Done()
	return os.Remove("ready")
}

// note adds a line to a file.
func note(file, line string) {
	f, err := os.OpenFile(file, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		panic(err)
	}
	fmt.Fprintln(f, line)
	f.Close()
}

func TestExitStatus(t *testing.T) {
	t.Parallel()
	ctl := func(args ...string) int {
		return int(run(t.Context(), args, io.Discard, io.Discard))
	}
	path := t.TempDir() + "/intents.db"
	st, err := sqlitestore.Open(t.Context(), path, nil)
	require.NoError(t, err)
	defer st.Close()
	require.Equal(t, 0, ctl("--log", path, "list"))
	w, err := worker.Open(t.Context(), st, &worker.Options{Targets: intentlog.Targets{"bank": {
		Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, io.ErrUnexpectedEOF },
	}}})
	require.NoError(t, err)
	defer w.Close()
	_, err = w.Do(t.Context(), "a", "b", intent.POST("bank", "/", nil))
	require.Error(t, err)
	require.Equal(t, 3, ctl("list", "--log", path))
	require.Equal(t, 3, ctl("list", "--log", path, "--json"))
	require.Equal(t, 2, ctl("list", "--log", path, "--target", "mail"), "a service that the log does not know is no all-clear")
	require.Equal(t, 2, ctl("list", "--log", path, "--reason", "unsafe_retri"))
	require.Equal(t, 1, ctl("list", "--log", path+"-none"))
	require.Equal(t, 0, ctl("list", "--log", path, "--reason", "auth", "--json"), "the status is that of the filter")
	require.Equal(t, 2, ctl("list"))
	require.Equal(t, 2, ctl("--log", path, "list", "--none"))
	require.Equal(t, 2, ctl("--log", path, "cancel", "a"))
	require.Equal(t, 2, ctl("--log", path, "lsit"))
}
