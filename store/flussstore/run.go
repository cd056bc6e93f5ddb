package flussstore

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/intentlog/intentlog/store"
)

// A run is an immutable list of summaries, sorted by key and stored in pages. Memory has only
// its filter, 2.5 bytes for each job, which rules out nearly all other keys. So a new job
// rarely needs a read, and a checkpoint only refers to the run.
//
// To use or change a job of a run, the store first moves its summary back to memory.
type run struct {
	Filter   blockRef
	OldestMS int64  // no job of the run ended earlier
	Moved    []byte // a bit for each entry that is no longer valid here; nil if there is none
	Left     int    // number of valid entries

	// filter has the blockRef of each page, the position of the first entry of each slot, the
	// number of entries, and the fingerprint of each entry. The last three are uint16s.
	filter string
}

const (
	runSize  = 1 << 14 // entries
	runPages = 16
	runSlots = 1 << 12

	slotsAt        = 16 * runPages // offsets in the filter
	fingerprintsAt = slotsAt + 2*(runSlots+1)
)

func (k key) slot() int        { return int(binary.BigEndian.Uint16(k[:])) / (1 << 16 / runSlots) }
func (k key) page() int        { return k.slot() / (runSlots / runPages) }
func (k key) fingerprint() int { return int(binary.BigEndian.Uint16(k[2:])) }

func (r *run) uint16At(at int) int { return int(r.filter[at])<<8 | int(r.filter[at+1]) }
func (r *run) start(slot int) int  { return r.uint16At(slotsAt + 2*slot) }
func (r *run) size() int           { return r.start(runSlots) }
func (r *run) valid(i int) bool    { return r.Moved == nil || r.Moved[i/8]&(1<<(i%8)) == 0 }

func (r *run) invalidate(i int) {
	if r.Moved == nil {
		r.Moved = make([]byte, (r.size()+7)/8)
	}
	r.Moved[i/8] |= 1 << (i % 8)
	r.Left--
}

// mayHave reports whether the run may have a valid entry for a key.
func (r *run) mayHave(k key) bool {
	for i, end := r.start(k.slot()), r.start(k.slot()+1); i < end; i++ {
		if r.uint16At(fingerprintsAt+2*i) == k.fingerprint() && r.valid(i) {
			return true
		}
	}
	return false
}

func (r *run) clone() *run {
	c := *r
	c.Moved = slices.Clone(r.Moved)
	return &c
}

func (m *jobs) cloneRuns() (runs []*run) {
	for _, r := range m.runs {
		runs = append(runs, r.clone())
	}
	return runs
}

// first returns the position of the first entry of a page.
func (r *run) first(page int) int { return r.start(page * runSlots / runPages) }

func (s *Store) readPage(ctx context.Context, p *follower, r *run, page int) (string, error) {
	ref := []byte(r.filter[16*page:][:16])
	return s.readBlock(ctx, p, blockRef{int64(binary.BigEndian.Uint64(ref)), int64(binary.BigEndian.Uint64(ref[8:]))})
}

func (s *Store) readBlock(ctx context.Context, p *follower, ref blockRef) (string, error) {
	data, err := s.blocks.get(ctx, p.bucket, ref.Offset)
	if err == nil && checksum([]byte(data)) != ref.Checksum {
		err = store.ErrCorrupt
	}
	if err != nil {
		return "", fmt.Errorf("table of ended jobs, bucket %d, offset %d: %w", p.bucket, ref.Offset, err)
	}
	return data, nil
}

// loadFilters completes the runs of a checkpoint.
func (s *Store) loadFilters(ctx context.Context, p *follower, runs []*run) (err error) {
	known := map[blockRef]string{}
	s.mu.Lock()
	for _, r := range p.runs {
		known[r.Filter] = r.filter
	}
	s.mu.Unlock()
	for _, r := range runs {
		if r.filter = known[r.Filter]; r.filter == "" && err == nil {
			r.filter, err = s.readBlock(ctx, p, r.Filter)
		}
	}
	return err
}

// walk calls fn for the valid entries of runs until it returns false. The runs must be copies.
func (s *Store) walk(ctx context.Context, p *follower, runs []*run, fn func(key, summary) bool) error {
	for _, r := range runs {
		for page := range runPages {
			data, err := s.readPage(ctx, p, r, page)
			if err != nil {
				return err
			}
			i := r.first(page)
			for k, sum := range entries(data) {
				if r.valid(i) && !fn(k, sum) {
					return nil
				}
				i++
			}
		}
	}
	return nil
}

// find returns the known state of a job.
func (s *Store) find(ctx context.Context, name string) (job, error) {
	p := s.follower(name)
	if err := s.lock(ctx, p, name); err != nil {
		return job{}, err
	}
	defer s.mu.Unlock()
	return p.find(name), nil
}

// lock locks s.mu at a moment when no run has one of the given jobs. After an error, s.mu is
// not locked.
func (s *Store) lock(ctx context.Context, p *follower, names ...string) error {
	return s.lockKeys(ctx, p, func() (keys []key) {
		for _, name := range names {
			if p.open[name] == nil {
				keys = append(keys, keyOf(name))
			}
		}
		return keys
	})
}

// lockKeys is like lock. It calls keys with s.mu locked.
func (s *Store) lockKeys(ctx context.Context, p *follower, keys func() []key) error {
	type probe struct {
		run *run
		key key
	}
	type page struct {
		run *run
		n   int
	}
	for probed := map[probe]bool{}; ; { // the runs may change during a read
		if s.mu.Lock(); len(p.runs) == 0 {
			return nil
		}
		wanted, list := map[page][]key{}, keys()
		for _, r := range p.runs {
			for _, k := range list {
				if r.mayHave(k) && !probed[probe{r, k}] {
					at := page{r, k.page()}
					wanted[at], probed[probe{r, k}] = append(wanted[at], k), true
				}
			}
		}
		if len(wanted) == 0 {
			return nil
		}
		s.mu.Unlock()
		for at, list := range wanted {
			data, err := s.readPage(ctx, p, at.run, at.n)
			if err != nil {
				return err
			}
			s.mu.Lock()
			p.moveBack(at.run, at.n, data, list)
			s.mu.Unlock()
		}
	}
}

// moveBack moves the summaries of keys from a page to memory.
func (m *jobs) moveBack(r *run, page int, data string, keys []key) {
	at := slices.Index(m.runs, r)
	if at < 0 {
		return
	}
	i := r.first(page)
	for k, sum := range entries(data) {
		if r.valid(i) && slices.Contains(keys, k) {
			m.ended[k] = summary(strings.Clone(string(sum)))
			r.invalidate(i)
		}
		i++
	}
	if r.Left == 0 {
		m.runs = slices.Delete(m.runs, at, at+1)
	}
}
