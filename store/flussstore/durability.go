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

// Durability is what the cluster promises about an acknowledged append.
//
// An append survives as long as one server lives that has a copy: with MinISR 2, the
// loss of any one. If all that have it are killed, the log loses what was
// acknowledged within the last CheckpointEvery, whatever FlushEvery says. With one
// replica, that is each time its server is killed.
type Durability struct {
	Replicas int // copies of each record
	MinISR   int // copies that must have a record before it is acknowledged
	// CheckpointEvery is how often a server notes how far its log is committed. A
	// server that was killed cuts its log there when it comes back.
	CheckpointEvery time.Duration
	// FlushEvery is after how many records a server flushes its log to disk; 0 leaves
	// that to the operating system. A power cut of all copies loses what was not
	// flushed, and what was not in a checkpoint too.
	FlushEvery int64
	// Verified says that the settings were read from the servers that have copies.
	// Without the right to describe the cluster they are the defaults.
	Verified bool
}

// String tells the promise in one line.
func (d Durability) String() string {
	flush := "never by count"
	if d.FlushEvery > 0 {
		flush = fmt.Sprintf("every %d records", d.FlushEvery)
	}
	return fmt.Sprintf("%d replicas, at least %d in sync, checkpoints every %v, flushed %s, verified: %t",
		d.Replicas, d.MinISR, d.CheckpointEvery, flush, d.Verified)
}

// meets reports what is missing.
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

// durabilityCheck is what the cluster promises now. An operator can change the settings of a
// running cluster.
type durabilityCheck struct {
	settings func(context.Context) ([][]fluss.ClusterConfig, error)
	replicas int
	want     Durability

	mu      sync.Mutex
	have    Durability
	checked time.Time
	broken  error // less than want
}

// recheckInterval is how often heartbeats read the settings again.
const recheckInterval = time.Minute

// check reads the settings. Those that cannot be read are none at first, and the old
// ones later.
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

// recheck is check, where a promise is required and the last look is a while ago.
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

// durability reads the promise out of the settings of the servers that have copies.
// Any of them may lead, so the weakest counts. No settings could not be read.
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

// interval reads a duration as Fluss writes it: a number and a unit, milliseconds if
// there is none. One that cannot be read promises nothing.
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
