package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/worker"
)

const (
	warmUp    = 500 * time.Millisecond // connections are opened, and statements prepared
	callsLast = 2 * time.Second
	callers   = 64 // of all processes together
)

// replica is the result for a number of processes on one log. The workload "replicas"
// calls a service that responds at once. "appends" makes only the log's writes for such
// calls. "inserts" makes two bare INSERTs for each call, over 64 connections of one
// process.
type replica struct {
	Work      string  `json:"work"`
	Processes int     `json:"processes"`
	Rate      float64 `json:"calls_per_s"`
	CPU       float64 `json:"cpu_us"`     // per call, of the processes and the server together
	Bare      float64 `json:"bare"`       // the rate as a multiple of that of "inserts"
	Growth    float64 `json:"cpu_growth"` // CPU as a multiple of that with one process
}

// replicas measures 64 callers in 1, 4 and 16 processes on one PostgreSQL.
func replicas(ctx context.Context, fs *flag.FlagSet, args []string, r *report) (err error) {
	rounds := fs.Int("rounds", 7, "number of rounds")
	if err := fs.Parse(args); err != nil {
		return err
	}

	server, err := pgtest.Start(ctx, &pgtest.Options{Conf: []string{"max_connections = 300"}})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, server.Close()) }()

	url := server.URL("postgres")
	if err := pgstore.Migrate(ctx, url, nil); err != nil {
		return err
	}

	all := []replica{{Work: "inserts", Processes: 1}}
	for _, work := range []string{"replicas", "appends"} {
		for _, n := range []int{1, 4, 16} {
			all = append(all, replica{Work: work, Processes: n})
		}
	}

	rates := make([][]float64, len(all))
	cpus := make([][]float64, len(all))
	for round := range *rounds {
		for i, l := range all {
			got, err := together(ctx, url, l, fmt.Sprintf("run-%02d-%d", round, i))
			if err != nil {
				return err
			}
			rates[i] = append(rates[i], got.Calls/callsLast.Seconds())
			cpus[i] = append(cpus[i], got.CPU/got.Calls)
		}
	}

	for i, l := range all {
		one := slices.IndexFunc(all, func(o replica) bool { return o.Work == l.Work })
		l.Rate = median(rates[i])
		l.CPU = median(cpus[i])
		l.Bare = ratio(rates[i], rates[0])
		l.Growth = ratio(cpus[i], cpus[one])
		r.print(l, "%-8s %2d processes: %7.0f calls/s (%.2f x bare INSERTs), %5.0f us of CPU a call (%.2f x one process)",
			l.Work, l.Processes, l.Rate, l.Bare, l.CPU, l.Growth)
	}
	return nil
}

// ratio returns the median of the ratios within each round, because the machine's speed may
// change between rounds.
func ratio(a, b []float64) float64 {
	ratios := make([]float64, len(a))
	for i := range a {
		ratios[i] = a[i] / b[i]
	}
	return median(ratios)
}

// worked is the result of one process.
type worked struct{ Calls, CPU float64 }

// together runs the processes concurrently, and adds up their results and the server's.
func together(ctx context.Context, url string, l replica, name string) (sum worked, err error) {
	server, err := serverOf(ctx, url)
	if err != nil {
		return sum, err
	}

	begin := time.Now().Add(warmUp + 200*time.Millisecond + time.Duration(l.Processes)*30*time.Millisecond) // all have started by then
	var mu sync.Mutex
	var wg sync.WaitGroup
	for i := range l.Processes {
		wg.Go(func() {
			var got worked
			e := child(ctx, &got, "call-one", url, l.Work, fmt.Sprintf("%s-%02d", name, i), fmt.Sprint(begin.UnixMilli()), fmt.Sprint(callers/l.Processes))
			mu.Lock()
			defer mu.Unlock()
			sum.Calls += got.Calls
			sum.CPU += got.CPU
			err = errors.Join(err, e)
		})
	}

	time.Sleep(time.Until(begin))
	before := server()
	time.Sleep(time.Until(begin.Add(callsLast)))
	cpu := server() - before
	wg.Wait()
	sum.CPU += cpu
	return sum, err
}

// serverOf returns a function that reads the CPU time of a local PostgreSQL server.
func serverOf(ctx context.Context, url string) (func() float64, error) {
	conn, err := pgx.Connect(ctx, url)
	if err != nil {
		return nil, err
	}
	defer conn.Close(ctx)

	parent, _ := processorTime(fmt.Sprint(conn.PgConn().PID()))
	return func() (us float64) {
		all, _ := filepath.Glob("/proc/[0-9]*")
		for _, dir := range all {
			if of, own := processorTime(filepath.Base(dir)); of == parent || filepath.Base(dir) == parent {
				us += own
			}
		}
		return us
	}, nil
}

// processorTime returns a process's parent, and the CPU time in microseconds that the process and
// its finished children have used.
func processorTime(pid string) (parent string, us float64) {
	text, _ := os.ReadFile("/proc/" + pid + "/stat")
	_, rest, _ := strings.Cut(string(text), ") ") // the name of its program
	fields := strings.Fields(rest)
	if len(fields) < 15 {
		return "", 0
	}

	for _, field := range fields[11:15] {
		ticks, _ := strconv.ParseFloat(field, 64)
		us += ticks * 10_000
	}
	return fields[1], us
}

// callOne is a child process that makes calls. Its arguments are the URL, the workload,
// its name, the start time and the number of callers.
func callOne(ctx context.Context, fs *flag.FlagSet, args []string, r *report) error {
	if err := fs.Parse(args); err != nil {
		return err
	}
	k, err := strconv.Atoi(fs.Arg(4))
	if err != nil {
		return err
	}

	ms, err := strconv.ParseInt(fs.Arg(3), 10, 64)
	if err != nil {
		return err
	}

	call, end, err := callsOf(ctx, fs.Arg(0), fs.Arg(1), fs.Arg(2))
	if err != nil {
		return err
	}
	defer end()

	begin := time.UnixMilli(ms)
	time.Sleep(time.Until(begin) - warmUp)
	var next, done atomic.Int64
	errs := make(chan error, k)
	for range k {
		go func() {
			for time.Since(begin) < callsLast {
				if err := call(fmt.Sprintf("%s-%08d", fs.Arg(2), next.Add(1))); err != nil {
					errs <- err
					return
				}
				done.Add(1)
			}
			errs <- nil
		}()
	}

	time.Sleep(time.Until(begin))
	_, before := processorTime("self")
	done.Store(0)
	for range k {
		err = errors.Join(err, <-errs)
	}
	_, after := processorTime("self")
	time.Sleep(100 * time.Millisecond) // the parent reads the time of the server's processes
	return errors.Join(err, json.NewEncoder(r.out).Encode(worked{float64(done.Load()), after - before}))
}

// callsOf returns the function for one call of a workload.
func callsOf(ctx context.Context, url, work, name string) (call func(job string) error, end func(), err error) {
	if work == "inserts" {
		pool, err := pgxpool.New(ctx, fmt.Sprintf("%s&pool_max_conns=%d", url, callers))
		if err != nil {
			return nil, nil, err
		}

		_, err = pool.Exec(ctx, `CREATE TABLE IF NOT EXISTS bare (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, job_id text, detail text)`)
		return func(job string) (err error) {
			for range 2 {
				_, e := pool.Exec(ctx, "INSERT INTO bare (job_id, detail) VALUES ($1, $2)", job, string(payload))
				err = errors.Join(err, e)
			}
			return err
		}, pool.Close, err
	}

	st, err := pgstore.Open(ctx, url, nil)
	if err != nil {
		return nil, nil, err
	}
	if work == "appends" {
		return func(job string) error { return appendCall(ctx, st, job) }, func() { _ = st.Close() }, nil
	}

	w, err := worker.Open(ctx, st, &worker.Options{WorkerID: name, Targets: intentlog.Targets{"bank": {
		Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
			return &receipt.Receipt{Reference: "1"}, nil
		},
	}}})
	if err != nil {
		return nil, nil, errors.Join(err, st.Close())
	}

	return func(job string) error {
			_, err := w.Do(ctx, job, "pay", intent.POST("bank", "/", payload))
			return err
		}, func() {
			_ = w.Close()
			_ = st.Close()
		}, nil
}
