//go:build unix

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

// faults describes what goes wrong in a trial. Besides these, the program is killed five times and
// Gitea once, each time during a request.
type faults struct {
	jobs     int
	seed     uint64
	spoiled  float64       // the share of requests that are dropped, lose their response, or arrive late
	maxDelay time.Duration // for a late request
}

// A trial runs a program until it has done what it can, behind a proxy that injects faults.
type trial struct {
	faults
	t     *testing.T
	gitea *server
	repo  string
	file  string // where the program keeps its progress
	names []string

	background sync.WaitGroup // late requests, and the restart of Gitea

	mu          sync.Mutex
	posts       map[int]int // the number of requests for each job
	gets        int
	killProgram func()
}

func newTrial(t *testing.T, gitea *server, f faults) *trial {
	tr := &trial{faults: f, t: t, gitea: gitea, posts: map[int]int{}}
	tr.repo = gitea.newTracker(t, strings.ReplaceAll(t.Name(), "/", "-")).repo
	tr.file = filepath.Join(t.TempDir(), "progress")
	for job := range f.jobs {
		tr.names = append(tr.names, fmt.Sprint("ticket-", job))
	}
	return tr
}

// runUnderFaults restarts the program until isDone accepts the result of a run. When it returns,
// Gitea is up and no request is on its way.
func (tr *trial) runUnderFaults(program string, isDone func(exit error) bool) {
	proxy := httptest.NewServer(tr)
	defer tr.background.Wait()
	defer proxy.Close()

	ctx, cancel := context.WithTimeout(tr.t.Context(), 40*time.Minute)
	defer cancel()
	for {
		output, err := tr.runOnce(ctx, program, proxy.URL)
		require.NotContains(tr.t, output, "DATA RACE")
		if isDone(err) {
			return
		}
		require.NoError(tr.t, ctx.Err(), "the last run wrote: %s", output)
		time.Sleep(250 * time.Millisecond)
	}
}

// runOnce runs a program in a child process; see TestMain.
func (tr *trial) runOnce(ctx context.Context, program, url string) (string, error) {
	ctx, kill := context.WithCancel(ctx)
	defer kill()
	tr.mu.Lock()
	tr.killProgram = kill
	tr.mu.Unlock()

	cmd := exec.CommandContext(ctx, os.Args[0], slices.Concat([]string{"-log", tr.file}, tr.names)...)
	cmd.Env = append(os.Environ(), "GORACE=atexit_sleep_ms=0", "PROGRAM="+program,
		"GITEA_URL="+url, "GITEA_REPO="+tr.repo, "GITEA_TOKEN="+tr.gitea.token)
	if _, err := cmd.StdinPipe(); err != nil {
		return "", err
	}
	output, err := cmd.CombinedOutput()
	return string(output), err
}

// runAndSettle runs a program under faults until it has tried every job. It then runs the example
// on the same log without faults, until every job is either confirmed or needs manual review. It
// returns the log and those holds.
func (tr *trial) runAndSettle(program string) (store.Store, []intentlog.Hold) {
	tr.runUnderFaults(program, func(error) bool {
		tr.mu.Lock()
		defer tr.mu.Unlock()
		return len(tr.posts) == tr.jobs
	})

	log, err := sqlitestore.Open(tr.t.Context(), tr.file, nil)
	require.NoError(tr.t, err)
	tr.t.Cleanup(func() { log.Close() })

	// One run is enough, unless the machine is so busy that a lookup times out.
	for runs := 1; ; runs++ {
		output, _ := tr.runOnce(tr.t.Context(), "example", tr.gitea.url)
		reviews, isSettled := settled(tr.t.Context(), log, tr.names)
		if isSettled && len(reviews) == strings.Count(output, "needs manual review. Look") {
			return log, reviews
		}
		require.Less(tr.t, runs, 5, output)
	}
}

// settled reports whether every job is confirmed or needs manual review, and returns the holds of
// the latter.
func settled(ctx context.Context, log store.Store, jobs []string) (reviews []intentlog.Hold, ok bool) {
	for _, job := range jobs {
		_, err := recovery.Receipt(ctx, log, job, "follow-up")
		switch held, isHeld := errors.AsType[*intentlog.HeldError](err); {
		case isHeld && !held.AutoResolves:
			reviews = append(reviews, held.Hold)
		case err != nil:
			return nil, false
		}
	}
	return reviews, true
}

// ServeHTTP is the proxy. What happens to a job's nth request depends only on the seed, so every
// program meets the same faults, whatever its timing.
func (tr *trial) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return // The program was killed.
	}
	req, _ := http.NewRequest(r.Method, tr.gitea.url+r.URL.RequestURI(), bytes.NewReader(body))
	req.Header.Set("Authorization", r.Header.Get("Authorization"))
	req.Header.Set("Content-Type", "application/json")

	if r.Method == http.MethodGet {
		tr.mu.Lock()
		tr.gets++
		dice := rand.New(rand.NewPCG(^tr.seed, uint64(tr.gets)))
		tr.mu.Unlock()

		if dice.Float64() < tr.spoiled {
			w.WriteHeader(http.StatusGatewayTimeout)
			return
		}
		forward(w, req.WithContext(r.Context())) // Unlike a write, a read ends when the program gives up.
		return
	}

	var ticket struct{ Title string }
	var job int
	json.Unmarshal(body, &ticket)
	fmt.Sscanf(ticket.Title, "Follow up on ticket-%d", &job)

	tr.mu.Lock()
	tr.posts[job]++
	nth := tr.posts[job]
	killProgram := tr.killProgram
	tr.mu.Unlock()
	dice := rand.New(rand.NewPCG(tr.seed, uint64(job*1000+nth)))

	// The kills are spread evenly over the jobs.
	isAt := func(sevenths ...int) bool {
		return nth == 1 && slices.ContainsFunc(sevenths, func(n int) bool { return job == tr.jobs*n/7 })
	}
	lost := httptest.NewRecorder()

	switch roll := dice.Float64() / tr.spoiled; {
	case isAt(1, 3, 6): // The program dies after Gitea has created the ticket.
		forward(lost, req)
		fallthrough
	case isAt(2, 5): // The program dies before its request reaches Gitea.
		killProgram()
		<-r.Context().Done()
	case isAt(4): // Gitea dies, and the proxy answers 502 until it is back.
		tr.background.Go(func() { forward(lost, req) })
		time.Sleep(10 * time.Millisecond)
		tr.gitea.kill()
		tr.background.Go(func() {
			if err := tr.gitea.start(); err != nil {
				tr.t.Error(err)
			}
		})
	case roll >= 1:
		forward(w, req)
		return
	case roll < 1.0/3: // The request is lost.
	case roll < 2.0/3: // The response is lost.
		forward(lost, req)
	default: // The request arrives late. Short delays are the most common, on a logarithmic scale.
		const minDelay = 100 * time.Millisecond
		delay := float64(minDelay) * math.Pow(float64(tr.maxDelay/minDelay), dice.Float64())
		tr.background.Go(func() {
			time.Sleep(time.Duration(delay))
			forward(lost, req)
		})
	}
	w.WriteHeader(http.StatusGatewayTimeout)
}

// noReuse gives each request its own connection, so that net/http never resends one.
var noReuse = &http.Transport{DisableKeepAlives: true}

func forward(w http.ResponseWriter, req *http.Request) {
	resp, err := noReuse.RoundTrip(req)
	if err != nil {
		w.WriteHeader(http.StatusBadGateway)
		return
	}
	defer resp.Body.Close()

	body, err := io.ReadAll(resp.Body)
	if err != nil {
		w.WriteHeader(http.StatusBadGateway)
		return
	}
	w.Header().Set("Content-Type", resp.Header.Get("Content-Type"))
	w.WriteHeader(resp.StatusCode)
	w.Write(body)
}
