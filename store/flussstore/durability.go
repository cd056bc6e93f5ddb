package flussstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"sync"
	"time"

	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/store"
)

// Durability describes the failures that an acknowledged append survives.
//
// An append survives as long as one server with a copy keeps running, so with a MinISR of 2 it
// survives the loss of any one server. If all servers with a copy are killed at once, the log loses
// up to CheckpointEvery worth of appends, regardless of FlushEvery. With one replica, that happens
// whenever its server is killed.
//
// The store can't detect whether the servers' disks are persistent. With Fluss's Helm chart, set
// tablet.storage.enabled, or a rolling upgrade can empty the log, which the store then refuses.
// Also raise tablet.storage.size, whose default of 1 GiB is the size of one segment.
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

// meets returns an error that lists every requirement that d doesn't meet.
func (d Durability) meets(want Durability) error {
	var missing []error
	need := func(ok bool, what string, have, want any) {
		if !ok {
			missing = append(missing, fmt.Errorf("%s: %v, required %v", what, have, want))
		}
	}

	need(d.Replicas >= want.Replicas, "replicas", d.Replicas, want.Replicas)
	need(d.MinISR >= want.MinISR, "in-sync replicas at least", d.MinISR, want.MinISR)
	if want.CheckpointEvery > 0 {
		need(d.CheckpointEvery <= want.CheckpointEvery, "time between checkpoints", d.CheckpointEvery, want.CheckpointEvery)
	}
	if want.FlushEvery > 0 {
		need(d.FlushEvery > 0 && d.FlushEvery <= want.FlushEvery, "records between flushes (0 is never)", d.FlushEvery, want.FlushEvery)
	}

	wantsSettings := want.MinISR > 1 || want.CheckpointEvery > 0 || want.FlushEvery > 0
	if wantsSettings || want.Verified {
		need(d.Verified, "settings read from the cluster", d.Verified, true)
	}
	return errors.Join(missing...)
}

// Durability returns the cluster's durability. With Options.Require, the store updates it
// about once a minute.
func (s *Store) Durability() Durability {
	d, _ := s.durability.current()
	return d
}

// warnOfSingleReplica warns if the log is lost in part whenever one server is killed.
func (s *Store) warnOfSingleReplica(ctx context.Context, require Durability) {
	if s.Durability().Replicas != 1 || require.Replicas == 1 {
		return
	}

	s.logger.WarnContext(ctx, "the log has a single replica: if its server is killed, the latest events are lost and their requests are sent again",
		"table", s.log.Info().Path.String(),
		"hint", "create the log with "+propReplicas+" 3, which is the default, or set Options.Require.Replicas to 1 to accept the risk")
}

const fetchWaitSetting = "log.replica.fetch.wait-max-time"

// warnOfSlowReplication warns if appends wait long for the followers' next fetch, as they do by
// default. If the settings can't be read, nothing could silence the warning, so only the log's
// creator gets it.
func (s *Store) warnOfSlowReplication(ctx context.Context, isCreator bool) {
	s.durability.mu.Lock()
	d := s.durability.have
	wait := s.durability.fetchWait
	s.durability.mu.Unlock()
	if d.Replicas < 2 || wait <= 100*time.Millisecond || (!d.Verified && !isCreator) {
		return
	}

	s.logger.WarnContext(ctx, "replication is slow with the servers' settings: each request waits for two appends, about a second by default",
		"table", s.log.Info().Path.String(), "wait_per_append", wait, "settings_verified", d.Verified,
		"hint", "set "+fetchWaitSetting+": 10ms on the tablet servers")
}

// fetchWaitOf returns how long the slowest of the servers lets a follower's fetch wait.
func fetchWaitOf(servers []map[string]string) (longest time.Duration) {
	const byDefault = 500 * time.Millisecond
	if len(servers) == 0 {
		return byDefault
	}
	for _, settings := range servers {
		wait, isSet := parseDuration(settings[fetchWaitSetting])
		if !isSet {
			wait = byDefault
		}
		longest = max(longest, wait)
	}
	return longest
}

// durabilityCheck tracks the cluster's durability, which an operator can change at any time.
type durabilityCheck struct {
	table table
	want  Durability

	mu        sync.Mutex
	have      Durability
	fetchWait time.Duration // see fetchWaitOf
	isChecked bool
	tooWeak   error // set while have is less than want
}

// recheckInterval is how often the store rereads the servers' settings and the tables' properties.
const recheckInterval = time.Minute

// check reads the settings. If that fails, it keeps the previous ones, or assumes the defaults.
func (c *durabilityCheck) check(ctx context.Context) {
	servers, err := c.table.ServerSettings(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil || !c.isChecked {
		c.have = durabilityOf(replicasOf(c.table.Info()), servers)
		c.fetchWait = fetchWaitOf(servers)
		c.tooWeak = nil
		if missing := c.have.meets(c.want); missing != nil {
			if err != nil { // Otherwise an outage would look like a cluster with the default settings.
				missing = fmt.Errorf("%w\nthe default settings are assumed: %v", missing, err)
			}
			c.tooWeak = fmt.Errorf("%w: %w", store.ErrNotDurableEnough, missing)
		}
	}
	c.isChecked = true
}

// watch repeats the check until ctx ends.
func (c *durabilityCheck) watch(ctx context.Context) {
	for backoff.Sleep(ctx, recheckInterval) == nil {
		c.check(ctx)
	}
}

func (c *durabilityCheck) current() (Durability, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.have, c.tooWeak
}

// durabilityOf derives the durability from the settings of the servers that hold replicas. Any of
// them can become the leader, so it uses the weakest value of each setting.
func durabilityOf(replicas int, servers []map[string]string) Durability {
	d := Durability{Replicas: replicas, MinISR: math.MaxInt, Verified: len(servers) > 0}
	if !d.Verified {
		servers = []map[string]string{nil} // assume a server with the default settings
	}
	for _, settings := range servers {
		number := func(key string, byDefault int64) int64 {
			if n, err := strconv.ParseInt(settings[key], 10, 64); err == nil {
				return n
			}
			return byDefault
		}
		checkpointEvery, ok := parseDuration(cmp.Or(settings["log.replica.high-watermark.checkpoint-interval"], "5s"))
		if !ok {
			checkpointEvery = math.MaxInt64
		}
		d.CheckpointEvery = max(d.CheckpointEvery, checkpointEvery)
		d.MinISR = min(d.MinISR, int(number("log.replica.min-in-sync-replicas-number", 1)))
		d.FlushEvery = max(d.FlushEvery, number("log.flush.interval-messages", math.MaxInt64))
	}
	if d.FlushEvery == math.MaxInt64 {
		d.FlushEvery = 0
	}
	return d
}
