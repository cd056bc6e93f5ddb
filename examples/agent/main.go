// Command agent is a language model's tool loop that survives being killed. The file to copy is
// agent.go.
//
//	go run ./examples/agent
//
// It runs the same task in three processes, one after the other. The first is killed after the shop
// has issued the refund, but before it responds. The second resumes from the model's recorded
// reply, and resends the request with the same idempotency key, so the shop deduplicates it. The
// third simulates a redelivery from a queue, and gets the recorded answer.
package main

import (
	"context"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

// The demo passes its settings to the agent processes in these environment variables.
const (
	logEnv  = "AGENT_LOG"
	shopEnv = "AGENT_SHOP"
)

func main() {
	var err error
	if file := os.Getenv(logEnv); file != "" {
		err = runProcess(context.Background(), file, os.Getenv(shopEnv))
	} else {
		err = runDemo(context.Background(), os.Stdout)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "agent:", err)
		os.Exit(1)
	}
}

// runProcess is the main function of an agent process. The same code handles a first run and a
// restart after a crash.
func runProcess(ctx context.Context, file, shopURL string) error {
	log, err := sqlitestore.Open(ctx, file, nil)
	if err != nil {
		return err
	}
	defer log.Close()

	w, err := worker.Open(ctx, log, &worker.Options{
		Targets: intentlog.Targets{"shop": {Base: shopURL, Contract: shopContract}},
		Logger:  slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn})),
		// A conversation can't continue while one of its calls is held, so alert an operator here.
		OnHold: func(ctx context.Context, holds []intentlog.Hold) {
			for _, h := range holds {
				slog.ErrorContext(ctx, "tool call is held", "hold", h)
			}
		},
	})
	if err != nil {
		return err
	}
	defer w.Close()
	go w.Run(ctx)

	answer, err := runAgent(ctx, w, "ticket-1042", "My order arrived broken.", fakeModel)
	if err != nil {
		return err
	}

	fmt.Println("  answer:", answer)
	return nil
}

// runDemo starts the fake shop, and then runs this program three times as the agent.
func runDemo(ctx context.Context, out *os.File) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}

	dir, err := os.MkdirTemp("", "agent")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)

	firstCtx, kill := context.WithCancel(ctx)
	defer kill()

	dead := make(chan struct{})
	server := httptest.NewServer(&shop{out: out, responses: map[string]string{}, beforeNextResponse: func() {
		kill()
		<-dead // the response must not reach the process
	}})
	defer server.Close()

	run := func(ctx context.Context) error {
		cmd := exec.CommandContext(ctx, self) // when ctx ends, the process gets SIGKILL
		cmd.Env = append(os.Environ(), logEnv+"="+filepath.Join(dir, "intents.db"), shopEnv+"="+server.URL)
		cmd.Stdout = out
		cmd.Stderr = os.Stderr
		return cmd.Run()
	}

	fmt.Fprintln(out, "first run")
	err = run(firstCtx)
	close(dead)
	if err == nil || firstCtx.Err() == nil {
		return fmt.Errorf("the first run ended before it was killed: %v", err)
	}

	fmt.Fprintln(out, "  killed")

	fmt.Fprintln(out, "second run")
	if err := run(ctx); err != nil {
		return err
	}

	fmt.Fprintln(out, "redelivery")
	return run(ctx)
}
