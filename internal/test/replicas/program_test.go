package replicas

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

// TestMain runs a replica if the first argument is "replica".
func TestMain(m *testing.M) {
	if len(os.Args) != 6 || os.Args[1] != "replica" {
		m.Run()
		return
	}

	p := &program{name: os.Args[2], url: os.Args[3]}
	if err := p.run(os.Args[4], os.Args[5]); !errors.Is(err, context.Canceled) {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// openLog opens the log at an address of the form KIND:LOCATION.
func openLog(ctx context.Context, address string) (store.WorkerStore, error) {
	switch kind, location, _ := strings.Cut(address, ":"); kind {
	case "postgres":
		return pgstore.Open(ctx, location, nil)
	case "fluss":
		table, bootstrap, _ := strings.Cut(location, ",")
		return flussstore.Open(ctx, bootstrap, flussOptions(table))
	default:
		return sqlitestore.Open(ctx, location, &sqlitestore.Options{UnsafeLocation: true})
	}
}

func flussOptions(table string) *flussstore.Options {
	return &flussstore.Options{Table: table, Replicas: 1, Require: flussstore.Durability{Replicas: 1}}
}

// program is one replica. It charges the orders of a queue until it gets SIGTERM.
type program struct {
	name, url string
	log       store.Store
	opts      *recovery.Options
}

// The targets differ in how their requests are sent.
const withSend, withDo = "send", "do"

func (p *program) run(logAddress, lease string) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()

	log, err := openLog(ctx, logAddress)
	if err != nil {
		return err
	}
	defer log.Close()
	p.log = log

	payments := intentlog.Target{Base: p.url, Auth: intentlog.Bearer(p.name), Contract: receipt.Contract{Lookup: lookup, Reference: "id"}}
	p.opts = &recovery.Options{
		Targets: intentlog.Targets{withSend: payments, withDo: payments}, Interval: 100 * time.Millisecond,
		Retry: p.send, OnHold: p.alert,
	}
	p.opts.Lease, err = time.ParseDuration(lease)
	if err != nil {
		return err
	}

	p.post("/started")
	var orders sync.WaitGroup
	defer orders.Wait()
	orders.Go(func() { p.consume(ctx) })
	return recovery.Run(ctx, log, nil, p.opts)
}

func lookup(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
	resp, err := r.Get(ctx, "/charges/"+r.Job)
	if resp.StatusCode == http.StatusNotFound {
		return nil, receipt.ErrAbsent
	}
	return &receipt.Receipt{Response: resp}, err
}

// consume acknowledges an order once it is recorded, and leaves the rest to recovery.
func (p *program) consume(ctx context.Context) {
	for done := ""; ctx.Err() == nil; {
		order := p.post("/queue?done=" + done)
		if order == "" {
			time.Sleep(50 * time.Millisecond)
			continue
		}

		err := p.charge(ctx, order)
		_, isHeld := errors.AsType[*intentlog.HeldError](err)
		_, isRecorded := errors.AsType[*recovery.RecordedError](err)
		if err == nil || isHeld || isRecorded {
			done = order
		}
	}
}

func (p *program) charge(ctx context.Context, order string) error {
	target := []string{withSend, withDo}[order[len(order)-1]%2]
	in := intent.POST(target, "/charges/"+order, map[string]int{"amount": 1799}).WithAction(order, "charge")
	if target == withSend {
		_, err := recovery.Send(ctx, p.log, in, p.opts.Targets[target], p.opts)
		return err
	}

	ctx = context.WithoutCancel(ctx)
	claim, err := recovery.Record(ctx, p.log, in, p.opts.Targets[target], p.opts)
	if err != nil {
		return err
	}
	return p.send(ctx, claim)
}

func (p *program) send(ctx context.Context, claim *recovery.Claim) error {
	if claim.Intent.Target == withSend {
		_, err := claim.Send(ctx)
		return err
	}

	req, err := http.NewRequestWithContext(ctx, http.MethodPost, p.url+claim.Intent.Path, nil)
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+p.name)
	_, err = claim.Do(nil, req)
	return err
}

func (p *program) alert(_ context.Context, holds []intentlog.Hold) {
	for _, h := range holds {
		p.post("/reviews/" + h.Job)
	}
}

// post calls the test, and returns its answer. The replica exits if the test is gone.
func (p *program) post(path string) string {
	resp, err := http.Post(p.url+"/replicas/"+p.name+path, "", nil)
	if err != nil {
		panic(err)
	}
	defer resp.Body.Close()

	body, err := io.ReadAll(resp.Body)
	if err != nil {
		panic(err)
	}
	return string(body)
}
