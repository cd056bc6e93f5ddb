package flussstore

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/store"
)

// Durability describes the failures that an acknowledged append survives.
//
// An append survives while one server with a copy is running. With MinISR 2, it survives the
// loss of any one server. If all servers with a copy are killed, the log loses the appends of
// the last CheckpointEvery, regardless of FlushEvery. With one replica, that happens whenever
// its server is killed.
type Durability struct {
	Replicas int // copies of each record
	MinISR   int // copies that must have a record before it is acknowledged
	// CheckpointEvery is how often a server saves its high watermark. After a crash, the
	// server truncates its log to the saved one.
	CheckpointEvery time.Duration
	// FlushEvery is the number of records after which a server flushes its log to disk. Zero
	// leaves that to the operating system. If all servers lose power, unflushed records are
	// lost.
	FlushEvery int64
	// Verified reports whether the settings were read from the servers. Without permission to
	// describe the cluster, the store assumes the defaults.
	Verified bool
}

// String describes d in one line.
func (d Durability) String() string {
	flush := "never by count"
	if d.FlushEvery > 0 {
		flush = fmt.Sprintf("every %d records", d.FlushEvery)
	}
	return fmt.Sprintf("%d replicas, at least %d in sync, checkpoints every %v, flushed %s, verified: %t",
		d.Replicas, d.MinISR, d.CheckpointEvery, flush, d.Verified)
}

// meets returns an error for each requirement that d doesn't meet.
func (d Durability) meets(want Durability) error {
	var missing []error
	need := func(wanted, met bool, what string, have, want any) {
		if wanted && !met {
			missing = append(missing, fmt.Errorf("%s: %v, required %v", what, have, want))
		}
	}
	need(true, d.Replicas >= want.Replicas, "replicas", d.Replicas, want.Replicas)
	need(true, d.MinISR >= want.MinISR, "in-sync replicas at least", d.MinISR, want.MinISR)
	need(want.CheckpointEvery > 0, d.CheckpointEvery <= want.CheckpointEvery, "time between checkpoints", d.CheckpointEvery, want.CheckpointEvery)
	need(want.FlushEvery > 0, d.FlushEvery > 0 && d.FlushEvery <= want.FlushEvery, "records between flushes (0 is never)", d.FlushEvery, want.FlushEvery)
	need(want.MinISR > 1 || want.CheckpointEvery > 0 || want.FlushEvery > 0 || want.Verified, d.Verified, "settings read from the cluster", d.Verified, true)
	return errors.Join(missing...)
}

// durabilityCheck tracks the cluster's durability, which an operator can change at any time.
type durabilityCheck struct {
	settings func(context.Context) ([][]fluss.ClusterConfig, error)
	replicas int
	want     Durability

	mu      sync.Mutex
	have    Durability
	checked time.Time
	broken  error // set while have is less than want
}

// recheckInterval is how often heartbeats read the settings again.
const recheckInterval = time.Minute

// check reads the settings. If that fails, it keeps the previous ones, or assumes the
// defaults.
func (p *durabilityCheck) check(ctx context.Context) error {
	servers, err := p.settings(ctx)
	p.mu.Lock()
	defer p.mu.Unlock()
	if first := p.checked.IsZero(); first || err == nil {
		p.have, p.broken = durability(p.replicas, servers), nil
		if missing := p.have.meets(p.want); missing != nil {
			p.broken = fmt.Errorf("%w: %w", store.ErrNotDurableEnough, missing)
		}
	}
	p.checked = time.Now()
	return p.broken
}

// recheck calls check if there is a requirement and recheckInterval has passed.
func (p *durabilityCheck) recheck(ctx context.Context) {
	p.mu.Lock()
	due := p.want != Durability{} && time.Since(p.checked) >= recheckInterval
	p.mu.Unlock()
	if due {
		_ = p.check(ctx) // appends return the error
	}
}

func (p *durabilityCheck) now() (Durability, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.have, p.broken
}

// durability derives the durability from the settings of the servers that have replicas. Any
// of them may become the leader, so the weakest setting counts.
func durability(replicas int, servers [][]fluss.ClusterConfig) Durability {
	d := Durability{Replicas: replicas, MinISR: 1, CheckpointEvery: 5 * time.Second, Verified: len(servers) > 0}
	for i, settings := range servers {
		minISR, checkpoint, flush := 1, 5*time.Second, int64(math.MaxInt64) // the defaults
		for _, c := range settings {
			n, err := strconv.ParseInt(c.Value, 10, 64)
			switch {
			case c.Key == "log.replica.high-watermark.checkpoint-interval":
				checkpoint = interval(c.Value)
			case c.Key == "log.replica.min-in-sync-replicas-number" && err == nil:
				minISR = int(n)
			case c.Key == "log.flush.interval-messages" && err == nil:
				flush = n
			}
		}
		if i == 0 {
			d.MinISR, d.CheckpointEvery = minISR, checkpoint
		}
		d.MinISR, d.CheckpointEvery, d.FlushEvery = min(d.MinISR, minISR), max(d.CheckpointEvery, checkpoint), max(d.FlushEvery, flush)
	}
	if d.FlushEvery == math.MaxInt64 {
		d.FlushEvery = 0
	}
	return d
}

// interval parses a Fluss duration. The default unit is milliseconds. It returns the maximum
// duration for invalid text.
func interval(text string) time.Duration {
	text = strings.ReplaceAll(strings.ReplaceAll(text, " ", ""), "min", "m")
	if _, err := strconv.Atoi(text); err == nil {
		text += "ms"
	}
	if days, err := strconv.Atoi(strings.TrimRight(text, "days")); err == nil && strings.Contains(text, "d") {
		return time.Duration(days) * 24 * time.Hour
	}
	d, err := time.ParseDuration(text)
	if err != nil {
		return math.MaxInt64
	}
	return d
}
