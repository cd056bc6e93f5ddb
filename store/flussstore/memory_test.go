package flussstore

import (
	"bytes"
	"context"
	"encoding/gob"
	"errors"
	"math/rand/v2"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/record"
	"github.com/intentlog/intentlog/store"
)

// memoryCluster is another [client], with log tables in this process. Some appends to the log get
// no response, and arrive late or never.
type memoryCluster struct {
	client  // nil: no table is altered
	options Options

	mu     sync.Mutex
	tables map[fluss.Path]*memoryTable
	late   []func() // appends that have still to arrive
	rng    *rand.Rand
	odds   int // one append in so many gets no response; 0: none
}

func newMemoryCluster(tb testing.TB, o Options, odds int, seed uint64) *memoryCluster {
	m := &memoryCluster{options: o.withDefaults(), tables: map[fluss.Path]*memoryTable{}, rng: rand.New(rand.NewPCG(seed, 1))}
	create := m.options
	create.Create = true
	st, err := open(tb.Context(), m, create)
	require.NoError(tb, err)
	require.NoError(tb, st.Close())

	m.odds = odds
	return m
}

// open returns a store, as another process has one.
func (m *memoryCluster) open(t *testing.T) *Store {
	st, err := open(t.Context(), m, m.options)
	require.NoError(t, err)
	t.Cleanup(func() { _ = st.Close() })
	return st
}

// arrive lets all late appends arrive. From then on, each gets its response.
func (m *memoryCluster) arrive() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, land := range m.late {
		land()
	}
	m.late = nil
	m.odds = 0
}

func (m *memoryCluster) CreateTable(_ context.Context, path fluss.Path, d fluss.Descriptor) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.tables[path] == nil {
		info := fluss.TableInfo{Descriptor: d, Path: path, ID: int64(len(m.tables))}
		m.tables[path] = &memoryTable{cluster: m, info: info, logs: make([][]fluss.Record, d.Buckets)}
	}
	return nil
}

func (m *memoryCluster) OpenTable(_ context.Context, path fluss.Path) (table, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if t := m.tables[path]; t != nil {
		return t, nil
	}
	return nil, fluss.ErrNotFound
}

func (m *memoryCluster) Close() error { return nil }

type memoryTable struct {
	table   // nil: there are no primary keys
	cluster *memoryCluster
	info    fluss.TableInfo
	logs    [][]fluss.Record // by bucket
}

func (t *memoryTable) Info() *fluss.TableInfo                    { return &t.info }
func (t *memoryTable) Term(int) int                              { return 0 }
func (t *memoryTable) AwaitLeader(context.Context) error         { return nil }
func (t *memoryTable) Start(context.Context, int) (int64, error) { return 0, nil }
func (t *memoryTable) Time(context.Context, int) (int64, error)  { return time.Now().UnixMilli(), nil }

func (t *memoryTable) ServerSettings(context.Context) ([]map[string]string, error) { return nil, nil }

func (t *memoryTable) AppendIfLost(context.Context, int, record.Row, record.Row) (bool, error) {
	return false, nil
}

func (t *memoryTable) Append(_ context.Context, bucket int, rows []record.Row) (int64, error) {
	runtime.Gosched()
	defer runtime.Gosched() // a read may be faster than the acknowledgement
	m := t.cluster
	m.mu.Lock()
	defer m.mu.Unlock()
	land := func() int64 {
		base := int64(len(t.logs[bucket]))
		now := time.Now().UnixMilli()
		for i, row := range rows {
			t.logs[bucket] = append(t.logs[bucket], fluss.Record{Offset: base + int64(i), CommitMS: now, Row: row})
		}
		return base
	}
	for len(m.late) > 0 && m.rng.IntN(3) == 0 {
		i := m.rng.IntN(len(m.late))
		m.late[i]()
		m.late = slices.Delete(m.late, i, i+1)
	}
	if isLog := t.info.ID == 0; !isLog || m.odds == 0 || m.rng.IntN(m.odds) > 0 {
		return land(), nil
	}
	switch m.rng.IntN(3) {
	case 0:
		land()
	case 1:
		m.late = append(m.late, func() { land() })
	}
	return 0, errors.New("no response")
}

func (t *memoryTable) Read(_ context.Context, bucket int, from, to int64, fn func([]fluss.Record) error) error {
	runtime.Gosched()
	t.cluster.mu.Lock()
	log := t.logs[bucket]
	t.cluster.mu.Unlock()
	switch {
	case from >= to:
		return nil
	case to > int64(len(log)):
		return fluss.ErrRegressed
	}
	return fn(log[from:])
}

func (t *memoryTable) End(_ context.Context, bucket int) (int64, error) {
	t.cluster.mu.Lock()
	defer t.cluster.mu.Unlock()
	return int64(len(t.logs[bucket])), nil
}

// Short-lived stores append to the same jobs, starting from checkpoints. They must agree with
// stores that read the whole log.
func TestAppendContendedWithCheckpoints(t *testing.T) {
	for seed := range uint64(30) {
		m := newMemoryCluster(t, Options{Buckets: 2}, 4, seed)
		open := func() *Store {
			st := m.open(t)
			st.SetCheckpointEvery(8)
			st.SetRunSize(1)
			return st
		}
		var c contenders
		var wg sync.WaitGroup
		for range 4 {
			wg.Go(func() {
				for range 4 {
					st := open()
					c.write(t.Context(), st, 4)
					_ = st.Close()
				}
			})
		}
		idle := open()
		for range 10 {
			_, _ = idle.List(t.Context(), store.Filter{})
			_ = idle.Checkpoint(t.Context())
		}
		wg.Wait()
		m.arrive()
		fromCheckpoint := m.open(t)
		fromStart := m.open(t)
		fromStart.checkpoints.name = "none"
		c.verify(t, fromCheckpoint, fromStart)
		c.verify(t, fromStart, idle)
		require.Positive(t, fromCheckpoint.buckets[0].savedNext+fromCheckpoint.buckets[1].savedNext)
		if t.Failed() {
			t.Fatalf("seed %d", seed)
		}
	}
}

// TestAppendContended lets several processes append to the same jobs.
func TestAppendContended(t *testing.T) {
	for seed := range uint64(120) {
		m := newMemoryCluster(t, Options{Buckets: 2}, 4, seed)
		var c contenders
		var wg sync.WaitGroup
		for range 3 {
			st := m.open(t)
			for range 2 {
				wg.Go(func() { c.write(t.Context(), st, 12) })
			}
		}
		wg.Wait()
		m.arrive()
		c.verify(t, m.open(t), m.open(t))
		if t.Failed() {
			t.Fatalf("seed %d", seed)
		}
	}
}

func TestOpenNewerCheckpoint(t *testing.T) {
	m := newMemoryCluster(t, Options{}, 0, 0)
	st := m.open(t)
	fresh := m.open(t)
	var c contenders
	c.write(t.Context(), st, 3)
	require.NoError(t, st.Checkpoint(t.Context()))
	b := st.buckets[0]
	var content bytes.Buffer
	require.NoError(t, gob.NewEncoder(&content).Encode(checkpoint{Version: checkpointVersion + 1, Last: b.last}))
	require.NoError(t, st.writeCheckpoint(t.Context(), b, b.next, content.Bytes()))
	c.verify(t, st, fresh)
	require.Equal(t, b.savedNext, fresh.buckets[0].savedNext, "it starts from the one before")
}

// The filter of a full run passes all of its keys, and few others.
func TestRunFilter(t *testing.T) {
	st := newMemoryCluster(t, Options{}, 0, 0).open(t)
	b := st.buckets[0]
	for n := range maxRunSize {
		b.ended[keyOf(strconv.Itoa(n))] = (&job{offsets: []int64{int64(n)}}).summary()
	}
	require.NoError(t, st.spill(t.Context(), b, maxRunSize))
	require.Empty(t, b.ended)
	others := 0
	for n := range 10 * maxRunSize {
		k := keyOf(strconv.Itoa(n))
		if passes := b.runs[0].mayHave(k); n < maxRunSize {
			require.True(t, passes, n)
		} else if passes {
			j, err := st.find(t.Context(), b, k)
			require.NoError(t, err)
			require.Zero(t, j.Events)
			others++
		}
	}
	require.InDelta(t, 10, others, 9)
	for n := 0; n < maxRunSize; n += 97 {
		j, err := st.find(t.Context(), b, keyOf(strconv.Itoa(n)))
		require.NoError(t, err)
		require.Equal(t, []int64{int64(n)}, j.offsets)
	}
}
