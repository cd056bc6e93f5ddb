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

	"github.com/intentlog/intentlog/store"
)

// memoryTable is a table in this process. Some appends get no response, and arrive late or
// never.
type memoryTable struct {
	mu   sync.Mutex
	logs [][]record // by bucket
	late []func()   // appends that have still to arrive
	rng  *rand.Rand
	odds int // one append in so many gets no response; 0: none
}

var errLost = errors.New("no response")

func newMemoryTable(buckets, odds int, seed uint64) *memoryTable {
	return &memoryTable{logs: make([][]record, buckets), odds: odds, rng: rand.New(rand.NewPCG(seed, 1))}
}

// open returns a store on the table, as another process has one.
func (m *memoryTable) open() *Store { return newStore(m, len(m.logs), (*Options)(nil).withDefaults()) }

func (m *memoryTable) append(_ context.Context, bucket int, events []store.Event) (int64, error) {
	runtime.Gosched()
	m.mu.Lock()
	defer m.mu.Unlock()
	events = slices.Clone(events)
	land := func() int64 {
		first := int64(len(m.logs[bucket]))
		for i, e := range events {
			m.logs[bucket] = append(m.logs[bucket], record{first + int64(i), store.Record{CommitMS: time.Now().UnixMilli(), Event: e}})
		}
		return first
	}
	for len(m.late) > 0 && m.rng.IntN(3) == 0 {
		i := m.rng.IntN(len(m.late))
		m.late[i]()
		m.late = slices.Delete(m.late, i, i+1)
	}
	if m.odds == 0 || m.rng.IntN(m.odds) > 0 {
		return land(), nil
	}
	switch m.rng.IntN(3) {
	case 0:
		land()
	case 1:
		m.late = append(m.late, func() { land() })
	}
	return 0, errLost
}

// arrive lets all late appends arrive. From then on, each gets its response.
func (m *memoryTable) arrive() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, land := range m.late {
		land()
	}
	m.late, m.odds = nil, 0
}

func (m *memoryTable) read(_ context.Context, bucket int, from, to int64, fn func([]record) error) error {
	m.mu.Lock()
	log := slices.Clone(m.logs[bucket][from:])
	m.mu.Unlock()
	if int64(len(log)) < to-from {
		return store.ErrLogRegressed
	}
	return fn(log)
}

func (m *memoryTable) end(_ context.Context, bucket int) (int64, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return int64(len(m.logs[bucket])), nil
}

func (m *memoryTable) first(context.Context, int) (int64, error) { return 0, nil }

func (m *memoryTable) close() error { return nil }

// memoryArchive is an archive in this process.
type memoryArchive struct {
	mu      sync.Mutex
	list    map[int][]saved // by bucket
	used    int
	blocks  []string
	filters map[int]blockRef // the last of each bucket
}

type saved struct {
	next    int64
	content []byte
}

func (a *memoryArchive) latest(_ context.Context, bucket int, use func([]byte) bool) error {
	a.mu.Lock()
	list := slices.Clone(a.list[bucket])
	a.mu.Unlock()
	for _, s := range slices.Backward(list) {
		if use(s.content) {
			a.mu.Lock()
			a.used++
			a.mu.Unlock()
			break
		}
	}
	return nil
}

func (a *memoryArchive) timesUsed() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.used
}

func (a *memoryArchive) newest(_ context.Context, bucket int) (int64, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if n := len(a.list[bucket]); n > 0 {
		return a.list[bucket][n-1].next, nil
	}
	return 0, nil
}

func (a *memoryArchive) add(_ context.Context, bucket int, next int64, content []byte) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.list[bucket] = append(a.list[bucket], saved{next, content})
	return nil
}

func (a *memoryArchive) put(_ context.Context, bucket int, kind string, data []byte) (blockRef, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	ref := blockRef{int64(len(a.blocks)), checksum(data)}
	if a.blocks = append(a.blocks, string(data)); kind == filterBlock {
		a.filters[bucket] = ref
	}
	return ref, nil
}

func (a *memoryArchive) get(_ context.Context, _ int, offset int64) (string, error) {
	runtime.Gosched()
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.blocks[offset], nil
}

func (a *memoryArchive) lastFilter(_ context.Context, bucket int) (blockRef, string, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if ref, ok := a.filters[bucket]; ok {
		return ref, a.blocks[ref.Offset], nil
	}
	return blockRef{}, "", nil
}

// TestAppendContendedWithCheckpoints lets processes that come and go append to the same jobs,
// start from checkpoints, and skip what is in them. Those that read the whole log come
// to the same histories.
func TestAppendContendedWithCheckpoints(t *testing.T) {
	used := 0
	for seed := range uint64(30) {
		m, a := newMemoryTable(2, 4, seed), &memoryArchive{list: map[int][]saved{}, filters: map[int]blockRef{}}
		open := func() *Store {
			st := m.open()
			st.archive, st.every, st.blocks, st.runSize = a, 8, a, 1
			st.followers[0].jitter, st.followers[1].jitter = 0, 0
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
		c.verify(t, open(), m.open())
		c.verify(t, m.open(), idle)
		if t.Failed() {
			t.Fatalf("seed %d", seed)
		}
		used += a.timesUsed()
	}
	if used < 30 {
		t.Errorf("only %d checkpoints were used", used)
	}
}

// TestAppendContended lets several processes append to the same jobs.
func TestAppendContended(t *testing.T) {
	for seed := range uint64(120) {
		m := newMemoryTable(2, 4, seed)
		var c contenders
		var wg sync.WaitGroup
		for range 3 {
			st := m.open()
			for range 2 {
				wg.Go(func() { c.write(t.Context(), st, 12) })
			}
		}
		wg.Wait()
		m.arrive()
		c.verify(t, m.open(), m.open())
		if t.Failed() {
			t.Fatalf("seed %d", seed)
		}
	}
}

func TestOpenNewerCheckpoint(t *testing.T) {
	m, a := newMemoryTable(1, 0, 0), &memoryArchive{list: map[int][]saved{}}
	st, fresh := m.open(), m.open()
	st.archive, fresh.archive = a, a
	var c contenders
	c.write(t.Context(), st, 3)
	require.NoError(t, st.Checkpoint(t.Context()))
	var newer checkpoint
	require.NoError(t, gob.NewDecoder(bytes.NewReader(a.list[0][0].content)).Decode(&newer))
	newer.Version, newer.Open, newer.Ended = checkpointVersion+1, nil, ""
	var content bytes.Buffer
	require.NoError(t, gob.NewEncoder(&content).Encode(newer))
	require.NoError(t, a.add(t.Context(), 0, newer.Next, content.Bytes()))
	c.verify(t, st, fresh)
	require.Equal(t, 1, a.timesUsed())
}

// The filter of a full run passes all of its keys, and few others.
func TestRunFilter(t *testing.T) {
	st := newMemoryTable(1, 0, 0).open()
	st.blocks = &memoryArchive{filters: map[int]blockRef{}}
	p := st.followers[0]
	for n := range runSize {
		p.ended[keyOf(strconv.Itoa(n))] = (&job{at: []int64{int64(n)}}).summary()
	}
	require.NoError(t, st.spill(t.Context(), p))
	require.Empty(t, p.ended)
	others := 0
	for n := range 10 * runSize {
		if passes := p.runs[0].mayHave(keyOf(strconv.Itoa(n))); n < runSize {
			require.True(t, passes, n)
		} else if passes {
			j, err := st.find(t.Context(), strconv.Itoa(n))
			require.NoError(t, err)
			require.Zero(t, j.Events)
			others++
		}
	}
	require.InDelta(t, 10, others, 9)
	for n := 0; n < runSize; n += 97 {
		j, err := st.find(t.Context(), strconv.Itoa(n))
		require.NoError(t, err)
		require.Equal(t, []int64{int64(n)}, j.at)
	}
}
