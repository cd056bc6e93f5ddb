//go:build unix

package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

var (
	compare = flag.Bool("compare", false, "run TestComparison, which takes 5 to 25 minutes")
	seed    = flag.Uint64("seed", 1, "selects the faults of TestComparison")
)

// Some delays must outlast the wait of AtLeastOnce, or it couldn't make a duplicate.
const longestDelay = 5 * time.Minute

// TestComparison runs four programs under the same faults, each with its own Gitea, and prints a
// table. To run it, use "make comparison".
//
// A duplicate is any ticket after a job's first. A review is a hold that remains after the late
// requests have arrived and have been looked up. A lost ticket doesn't exist, although the program
// asks for no review.
func TestComparison(t *testing.T) {
	if !*compare {
		t.Skip("it takes 5 to 25 minutes; run it with -compare")
	}
	needGitea(t)

	f := faults{jobs: 150, seed: *seed, spoiled: 0.18, maxDelay: longestDelay}
	rows := []struct{ program, label, cells string }{
		{program: "retry", label: "a plain retry loop"},
		{program: "search", label: "search first, and then create"},
		{program: "run", label: "`recovery.Run`, with that search as its lookup"},
		{program: "worker", label: "the same in a `Worker`, with `AtLeastOnce`"},
	}

	// The programs mostly wait, so they all run at once, whatever -parallel says.
	var trials sync.WaitGroup
	for i, row := range rows {
		trials.Go(func() {
			t.Run(row.program, func(t *testing.T) {
				rows[i].cells = measure(t, row.program, f)
				t.Log("duplicates | lost | reviews:", rows[i].cells)
			})
		})
	}
	trials.Wait()

	fmt.Printf("\n%d tickets each, 5 kills of the program, 1 of Gitea, %.0f%% of requests spoiled, late by up to %s, seed %d\n\n",
		f.jobs, 100*f.spoiled, f.maxDelay, f.seed)
	fmt.Println("| program | duplicate tickets | lost tickets | manual reviews |\n|---|---|---|---|")
	for _, row := range rows {
		fmt.Printf("| %s | %s |\n", row.label, row.cells)
	}
	fmt.Println()
}

// measure runs one program, and returns its cells of the table.
func measure(t *testing.T, program string, f faults) string {
	tr := newTrial(t, startServer(t, "db"), f)

	var reviews []intentlog.Hold
	if program == "run" {
		_, reviews = tr.runAndSettle(program)
	} else {
		tr.runUnderFaults(program, func(exit error) bool { return exit == nil })
	}
	if program == "worker" {
		log, err := sqlitestore.Open(t.Context(), tr.file, nil)
		require.NoError(t, err)
		defer log.Close()
		reviews, _ = settled(t.Context(), log, tr.names)
	}

	var duplicates, lost int
	tickets := tr.gitea.tickets(t, tr.repo)
	for _, job := range tr.names {
		duplicates += max(len(tickets[job])-1, 0)
		isHeld := slices.ContainsFunc(reviews, func(h intentlog.Hold) bool { return h.Job == job })
		if len(tickets[job]) == 0 && !isHeld {
			lost++
		}
	}

	// The other figures depend on timing.
	require.Zero(t, lost, "lost tickets")
	if program == "run" {
		require.Zero(t, duplicates, "duplicate tickets")
	}

	if program == "retry" || program == "search" {
		return fmt.Sprintf("%d | %d | –", duplicates, lost)
	}
	return fmt.Sprintf("%d | %d | %d", duplicates, lost, len(reviews))
}

// runCompared runs one of the four programs, or the wrapped worker. It returns nil when nothing is
// left to do.
func runCompared(program, file string, jobs []string) error {
	t := &tracker{url: os.Getenv("GITEA_URL"), repo: os.Getenv("GITEA_REPO"), token: os.Getenv("GITEA_TOKEN"), bot: "bot"}
	switch program {
	case "run":
		return runLoop(context.Background(), t, file, jobs)
	case "worker":
		return runWorker(context.Background(), t, file, jobs)
	case "wrapped":
		return runWrapped(context.Background(), t, file, jobs)
	}
	return runBaseline(context.Background(), t, file, jobs, program == "search")
}

// runLoop files the tickets as the example does, but beside recovery.Run, as a server would.
func runLoop(ctx context.Context, t *tracker, file string, jobs []string) error {
	log, err := sqlitestore.Open(ctx, file, nil)
	if err != nil {
		return err
	}
	defer log.Close()
	t.log = log

	var loop sync.WaitGroup
	defer loop.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	loop.Go(func() {
		_ = recovery.Run(ctx, log, t.findTicket, &recovery.Options{ // It logs its errors.
			Targets:       intentlog.Targets{"gitea": t.target()},
			LookupTimeout: 2 * time.Minute, // as in recoverTickets
			Retry: func(ctx context.Context, claim *recovery.Claim) error {
				_, err := claim.Send(ctx)
				return err
			},
		})
	})

	if err := t.fileTickets(ctx, io.Discard, jobs); err != nil {
		return err
	}
	time.Sleep(longestDelay) // Run keeps retrying, and finds the late tickets.
	return nil
}

// runWorker files the tickets with a Worker that resends a request if findTicket doesn't find its
// ticket.
func runWorker(ctx context.Context, t *tracker, file string, jobs []string) error {
	log, err := sqlitestore.Open(ctx, file, nil)
	if err != nil {
		return err
	}
	defer log.Close()

	target := t.target()
	target.Contract.Lookup = t.findTicket
	target.Timeout = 2 * time.Minute // for the lookup, as in recoverTickets
	target.InDoubt = intentlog.AtLeastOnce
	w, err := worker.Open(ctx, log, &worker.Options{WorkerID: "filer", Targets: intentlog.Targets{"gitea": target}})
	if err != nil {
		return err
	}
	defer w.Close()
	go w.Run(ctx)

	for _, job := range jobs {
		_, err := w.Do(ctx, job, "follow-up", t.newTicket(job, "Follow up on "+job, "Text"))
		if _, isHeld := errors.AsType[*intentlog.HeldError](err); err != nil && !isHeld {
			return err
		}
	}
	for {
		if _, isSettled := settled(ctx, log, jobs); isSettled {
			return nil
		}
		time.Sleep(time.Second)
	}
}

// progress is what a baseline knows about one job.
type progress struct {
	requests    int
	first, last time.Time // when the first and the last were sent
	done        bool
}

// isDue reports whether a request may be sent. The waits are those of AtLeastOnce with a lookup,
// and give a late request time to arrive.
func (p progress) isDue() bool {
	waits := []time.Duration{0, 45 * time.Second, 45 * time.Second, time.Minute, 5 * time.Minute, 15 * time.Minute}
	return !p.done && time.Since(p.last) >= waits[min(p.requests, len(waits)-1)]
}

// A journal keeps a baseline's progress in a file, with a line before each request and one after a
// success.
type journal struct {
	file *os.File
	jobs map[string]progress
}

func openJournal(name string) (*journal, error) {
	file, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_APPEND|os.O_SYNC, 0o600)
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(file)

	j := &journal{file: file, jobs: map[string]progress{}}
	for line := range strings.Lines(string(text)) {
		j.apply(line)
	}
	return j, err
}

func (j *journal) record(job, event string) error {
	line := fmt.Sprintln(job, event, time.Now().UnixMilli())
	j.apply(line)
	_, err := j.file.WriteString(line)
	return err
}

func (j *journal) apply(line string) {
	var job, event string
	var at int64
	fmt.Sscan(line, &job, &event, &at)

	p := j.jobs[job]
	if event == "done" {
		p.done = true
	} else {
		p.requests++
		p.last = time.UnixMilli(at)
	}
	if p.first.IsZero() {
		p.first = p.last
	}
	j.jobs[job] = p
}

// runBaseline files the tickets without intentlog. It keeps its progress on disk, backs off, and
// sends nothing while Gitea is down. With searchFirst, it repeats a request only right after
// findTicket has read the whole list without finding the ticket.
func runBaseline(ctx context.Context, t *tracker, file string, jobs []string, searchFirst bool) error {
	j, err := openJournal(file)
	if err != nil {
		return err
	}
	defer j.file.Close()

	get := func(ctx context.Context, path string) (receipt.Response, error) {
		return plainRequest(ctx, t, http.MethodGet, path, nil)
	}

	// try returns an error only if the journal fails.
	try := func(job string) error {
		in := t.newTicket(job, "Follow up on "+job, "Text")
		if p := j.jobs[job]; searchFirst && p.requests > 0 {
			switch _, err := t.findTicket(ctx, receipt.Request{Intent: in, Recorded: p.first, Get: get}); {
			case err == nil:
				return j.record(job, "done")
			case !errors.Is(err, receipt.ErrAbsent):
				return nil // Search again in the next round.
			}
		}

		if err := j.record(job, "sending"); err != nil {
			return err
		}
		if _, err := plainRequest(ctx, t, http.MethodPost, in.Path, in.Payload); err == nil {
			return j.record(job, "done")
		}
		for t.connect(ctx) != nil {
			time.Sleep(time.Second)
		}
		return nil
	}

	for slices.ContainsFunc(jobs, func(job string) bool { return !j.jobs[job].done }) {
		for _, job := range jobs {
			if !j.jobs[job].isDue() {
				continue
			}
			if err := try(job); err != nil {
				return err
			}
		}
		time.Sleep(time.Second)
	}
	return nil
}

// plainRequest sends one request, and returns an error unless the status is 2xx.
func plainRequest(ctx context.Context, t *tracker, method, path string, payload []byte) (receipt.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()

	req, err := http.NewRequestWithContext(ctx, method, t.target().Base+path, bytes.NewReader(payload))
	if err != nil {
		return receipt.Response{}, err
	}
	req.Header.Set("Authorization", "Bearer "+t.token)
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return receipt.Response{}, err
	}
	defer resp.Body.Close()

	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode/100 != 2 {
		err = errors.New(resp.Status)
	}
	return receipt.Response{StatusCode: resp.StatusCode, Body: body}, err
}
