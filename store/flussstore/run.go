package flussstore

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/intentlog/intentlog/internal/fluss/byteio"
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
	runSize  = 16_000 // entries; the filter then fits in 40 KiB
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
	i, end := r.start(k.slot()), r.start(k.slot()+1)
	// Compare eight fingerprints without a branch, so that the cache misses of many runs overlap.
	if list := r.filter[fingerprintsAt+2*i:]; end-i <= 8 && len(list) >= 16 {
		const ones = 0x0001_0001_0001_0001
		want := ones * uint64(binary.LittleEndian.Uint16(k[2:]))
		a, b := byteio.Uint64(list)^want, byteio.Uint64(list[8:])^want
		if ((a-ones)&^a|(b-ones)&^b)&(ones<<15) == 0 { // no uint16 of a or b is zero
			return false
		}
	}
	for ; i < end; i++ {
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
