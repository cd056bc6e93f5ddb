package flussstore

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/record"
	"github.com/intentlog/intentlog/store"
)

// summary is the compact state of an ended job, encoded as a list of varints: the commit time of
// its last event, its duration, its claim, and for each event the distance from the previous
// event's offset. The empty summary stands for a job without events.
type summary string

// summarySize is about the size of a summary with its key, in bytes.
const summarySize = 44

func (j *job) summary() summary {
	b := make([]byte, 0, 64)
	for _, n := range [...]uint64{uint64(j.lastMS), uint64(j.lastMS - j.firstMS), j.claim} {
		b = binary.AppendUvarint(b, n)
	}
	previous := int64(0)
	for _, offset := range j.offsets {
		b = binary.AppendUvarint(b, uint64(offset-previous))
		previous = offset
	}
	return summary(b)
}

func (s summary) job() (j job) {
	j.lastMS = s.next()
	j.firstMS = j.lastMS - s.next()
	j.claim = uint64(s.next())
	for offset := int64(0); s != ""; j.Events++ {
		offset += s.next()
		j.offsets = append(j.offsets, offset)
	}
	return j
}

func (s summary) lastMS() int64 { return s.next() }

// next removes the first varint and returns it.
func (s *summary) next() int64 {
	n, size := binary.Uvarint([]byte((*s)[:min(len(*s), binary.MaxVarintLen64)]))
	if size <= 0 {
		size = len(*s)
	}
	*s = (*s)[size:]
	return int64(n)
}

// appendSummary appends a job to a list of summaries.
func appendSummary(list []byte, k key, s summary) []byte {
	return append(binary.AppendUvarint(append(list, k[:]...), uint64(len(s))), s...)
}

// summariesIn iterates over a list of summaries. They share its memory.
func summariesIn(list string) iter.Seq2[key, summary] {
	return func(yield func(key, summary) bool) {
		for rest := summary(list); len(rest) > len(key{}); {
			var k key
			rest = rest[copy(k[:], rest):]
			size := uint64(rest.next())
			if size > uint64(len(rest)) || !yield(k, rest[:size]) {
				return
			}
			rest = rest[size:]
		}
	}
}

// A run is an immutable list of summaries, sorted by key and stored in pages in the table of ended
// jobs. Only its filter is kept in memory. The filter takes 2.5 bytes per job and rules out nearly
// all other keys, so a new job rarely needs a read. A checkpoint refers to a run without copying
// it.
//
// To use or change a job of a run, the store first moves its summary back to memory.
type run struct {
	Filter   blockRef
	OldestMS int64  // no job of the run ended earlier
	Moved    []byte // a bit for each entry that is no longer valid here; nil if there is none
	Valid    int    // the number of entries that are still valid

	// filter contains the blockRef of each page, the position of the first entry of each slot, the
	// number of entries, and the fingerprint of each entry. The last three are encoded as uint16s.
	filter string
}

const (
	maxRunSize = 16_000 // entries; the filter then fits in 40 KiB
	runPages   = 16
	runSlots   = 1 << 12

	slotsAt        = 16 * runPages // positions in the filter
	fingerprintsAt = slotsAt + 2*(runSlots+1)
)

func (k key) slot() int        { return int(binary.BigEndian.Uint16(k[:])) / (1 << 16 / runSlots) }
func (k key) page() int        { return k.slot() / (runSlots / runPages) }
func (k key) fingerprint() int { return int(binary.BigEndian.Uint16(k[2:])) }

func (r *run) uint16At(at int) int    { return int(r.filter[at])<<8 | int(r.filter[at+1]) }
func (r *run) slotStart(slot int) int { return r.uint16At(slotsAt + 2*slot) }
func (r *run) pageStart(page int) int { return r.slotStart(page * runSlots / runPages) }
func (r *run) isValid(i int) bool     { return r.Moved == nil || r.Moved[i/8]&(1<<(i%8)) == 0 }

func (r *run) invalidate(i int) {
	if r.Moved == nil {
		r.Moved = make([]byte, (r.slotStart(runSlots)+7)/8)
	}
	r.Moved[i/8] |= 1 << (i % 8)
	r.Valid--
}

// mayHave reports whether the run may contain a valid entry for a key. False positives are rare.
func (r *run) mayHave(k key) bool {
	for i, end := r.slotStart(k.slot()), r.slotStart(k.slot()+1); i < end; i++ {
		if r.uint16At(fingerprintsAt+2*i) == k.fingerprint() && r.isValid(i) {
			return true
		}
	}
	return false
}

// validIn iterates over the valid entries in the data of a page, with their positions in the run.
func (r *run) validIn(page int, data string) iter.Seq2[int, endedJob] {
	return func(yield func(int, endedJob) bool) {
		i := r.pageStart(page)
		for k, sum := range summariesIn(data) {
			if r.isValid(i) && !yield(i, endedJob{k, sum}) {
				return
			}
			i++
		}
	}
}

type endedJob struct {
	key     key
	summary summary
}

func cloneRuns(runs []*run) (clones []*run) {
	for _, r := range runs {
		clone := *r
		clone.Moved = slices.Clone(r.Moved)
		clones = append(clones, &clone)
	}
	return clones
}

// find returns the known state of a job.
func (s *Store) find(ctx context.Context, b *bucket, k key) (job, error) {
	if err := s.lockJobs(ctx, b, []key{k}); err != nil {
		return job{}, err
	}
	defer s.mu.Unlock()
	return b.find(k), nil
}

// lockJobs locks s.mu, after making sure that the state of all the given jobs is in memory. That
// may require reading their summaries from runs, which it does without holding the lock. It ignores
// the zero key. If it returns an error, s.mu is not locked.
func (s *Store) lockJobs(ctx context.Context, b *bucket, keys []key) error {
	type page struct {
		run *run
		n   int
	}
	searched := map[page]bool{}
	for { // the runs may change during a read
		candidates := map[page]bool{}
		s.mu.Lock()
		for i, k := range keys {
			isRepeated := i > 0 && k == keys[i-1]
			if k == (key{}) || isRepeated || b.open[k] != nil {
				continue
			}
			for _, r := range b.runs {
				if p := (page{r, k.page()}); r.mayHave(k) && !searched[p] {
					candidates[p] = true
				}
			}
		}
		if len(candidates) == 0 {
			return nil
		}
		s.mu.Unlock()

		wanted := map[key]bool{}
		for _, k := range keys {
			wanted[k] = true
		}
		for p := range candidates {
			data, err := s.readPage(ctx, b, p.run, p.n)
			if err != nil {
				return err
			}
			s.mu.Lock()
			b.moveToMemory(p.run, p.n, data, wanted)
			s.mu.Unlock()
			searched[p] = true
		}
	}
}

// moveToMemory moves the wanted summaries out of a page of a run.
func (m *jobs) moveToMemory(r *run, page int, data string, wanted map[key]bool) {
	at := slices.Index(m.runs, r)
	if at < 0 {
		return
	}
	for i, j := range r.validIn(page, data) {
		if wanted[j.key] {
			m.ended[j.key] = summary(strings.Clone(string(j.summary)))
			r.invalidate(i)
		}
	}
	if r.Valid == 0 {
		m.runs = slices.Delete(m.runs, at, at+1)
	}
}

// walkRuns calls fn for the valid entries of runs until it returns false. The runs must be copies.
func (s *Store) walkRuns(ctx context.Context, b *bucket, runs []*run, fn func(key, summary) bool) error {
	for _, r := range runs {
		for page := range runPages {
			data, err := s.readPage(ctx, b, r, page)
			if err != nil {
				return err
			}
			for _, j := range r.validIn(page, data) {
				if !fn(j.key, j.summary) {
					return nil
				}
			}
		}
	}
	return nil
}

// loadFilters reads the filters of a checkpoint's runs, except those that are already in memory.
func (s *Store) loadFilters(ctx context.Context, b *bucket, runs []*run) (err error) {
	known := map[blockRef]string{}
	s.mu.Lock()
	for _, r := range b.runs {
		known[r.Filter] = r.filter
	}
	s.mu.Unlock()
	for _, r := range runs {
		r.filter = known[r.Filter]
		if r.filter != "" {
			continue
		}
		r.filter, err = s.readBlock(ctx, b, r.Filter)
		if err != nil {
			return err
		}
	}
	return nil
}

// isFullLocked reports whether a bucket has too many summaries in memory.
func (s *Store) isFullLocked(b *bucket) bool {
	return float64(len(b.ended)) >= float64(s.runSize)*(1+b.spillJitter/4)
}

// startSpillLocked calls spillIfFull in the background for as long as a bucket is full.
func (s *Store) startSpillLocked(b *bucket) {
	if b.spilling || !s.isFullLocked(b) {
		return
	}
	b.spilling = s.startLocked(func() {
		ctx := s.background
		err := s.spillIfFull(ctx, b)
		if !errors.Is(err, errOnlyReading) {
			s.note(ctx, &s.failures.spills, b, err)
		}
		if err != nil {
			_ = backoff.Sleep(ctx, time.Minute)
		}

		s.mu.Lock()
		defer s.mu.Unlock()
		b.spilling = false
		s.startSpillLocked(b)
	})
}

var errOnlyReading = errors.New("the store only reads, so it must wait for a worker's run")

// spillIfFull moves summaries to a run if there are too many in memory. It prefers a run that
// another worker has written.
func (s *Store) spillIfFull(ctx context.Context, b *bucket) error {
	if err := b.addingRun.lock(ctx); err != nil {
		return err
	}
	defer b.addingRun.unlock()

	s.mu.Lock()
	isFull := s.isFullLocked(b)
	isWriter := s.isWriter
	runSize := s.runSize
	s.mu.Unlock()

	switch {
	case !isFull || s.shareRun(ctx, b):
		return nil
	case !isWriter:
		return errOnlyReading
	}
	return s.spill(ctx, b, runSize)
}

// spill moves the oldest summaries from memory to new runs.
func (s *Store) spill(ctx context.Context, b *bucket, runSize int) error {
	s.mu.Lock()
	all := make([]endedJob, 0, len(b.ended))
	for k, sum := range b.ended {
		all = append(all, endedJob{k, sum})
	}
	s.mu.Unlock()

	slices.SortFunc(all, func(x, y endedJob) int { return cmp.Compare(x.summary.lastMS(), y.summary.lastMS()) })
	for ; len(all) >= runSize; all = all[runSize:] {
		list := all[:runSize]
		slices.SortFunc(list, func(x, y endedJob) int { return bytes.Compare(x.key[:], y.key[:]) })
		r, err := s.writeRun(ctx, b, list)
		if err != nil {
			return err
		}
		s.addRun(b, r, list)

		s.mu.Lock()
		b.writtenRuns++
		s.mu.Unlock()
	}
	return nil
}

// shareRun tries to adopt the latest run that another worker wrote, and reports whether it did. All
// workers see the same jobs end, so this usually saves writing a nearly identical run.
func (s *Store) shareRun(ctx context.Context, b *bucket) bool {
	var last block
	err := s.ended.use(ctx, false, func(t table) error {
		end, err := t.End(ctx, b.id)
		if err == nil && end > 0 {
			last, err = blockAt(ctx, t, b, end-1)
		}
		return err
	})

	isFilter := last.kind == filterBlock && len(last.data) >= fingerprintsAt
	if err != nil || !isFilter || checksum([]byte(last.data)) != last.Checksum {
		return false
	}
	s.mu.Lock()
	known := slices.ContainsFunc(b.runs, func(r *run) bool { return r.Filter == last.blockRef })
	s.mu.Unlock()
	if known {
		return false
	}

	r := &run{Filter: last.blockRef, filter: last.data}
	var list []endedJob
	err = s.walkRuns(ctx, b, []*run{r}, func(k key, sum summary) bool {
		list = append(list, endedJob{k, sum})
		return true
	})
	return err == nil && s.addRun(b, r, list)
}

// addRun adds a run without changing the state of any job. Summaries in memory are dropped in favor
// of the run's entries that end with the same event, and the run's other entries are marked
// invalid. If most entries differ, addRun does nothing and returns false.
func (s *Store) addRun(b *bucket, r *run, list []endedJob) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	r.Valid = len(list)
	r.OldestMS = math.MaxInt64
	for i, j := range list {
		// Compare the last offsets too, because a job's own writer may have only estimated its
		// times.
		if known := b.ended[j.key]; known != j.summary && known.job().lastOffset() != j.summary.job().lastOffset() {
			r.invalidate(i)
		}
	}
	if 2*r.Valid <= len(list) {
		return false
	}

	for i, j := range list {
		if r.isValid(i) {
			delete(b.ended, j.key)
			r.OldestMS = min(r.OldestMS, j.summary.lastMS())
		}
	}
	b.runs = append(b.runs, r)
	return true
}

// writeRun stores a sorted list as a run. It writes the filter last, so that anyone who finds the
// filter can rely on the pages.
func (s *Store) writeRun(ctx context.Context, b *bucket, list []endedJob) (*run, error) {
	var filter, page []byte
	for n, i := 0, 0; n < runPages; n++ {
		for page = page[:0]; i < len(list) && list[i].key.page() == n; i++ {
			page = appendSummary(page, list[i].key, list[i].summary)
		}
		ref, err := s.writeBlock(ctx, b, pageBlock, page)
		if err != nil {
			return nil, err
		}
		filter = binary.BigEndian.AppendUint64(filter, uint64(ref.Offset))
		filter = binary.BigEndian.AppendUint64(filter, uint64(ref.Checksum))
	}

	for slot, i := 0, 0; slot <= runSlots; slot++ {
		for i < len(list) && list[i].key.slot() < slot {
			i++
		}
		filter = binary.BigEndian.AppendUint16(filter, uint16(i))
	}

	for _, j := range list {
		filter = binary.BigEndian.AppendUint16(filter, uint16(j.key.fingerprint()))
	}
	ref, err := s.writeBlock(ctx, b, filterBlock, filter)
	return &run{Filter: ref, filter: string(filter)}, err
}

func (s *Store) readPage(ctx context.Context, b *bucket, r *run, page int) (string, error) {
	ref := []byte(r.filter[16*page:][:16])
	return s.readBlock(ctx, b, blockRef{int64(binary.BigEndian.Uint64(ref)), int64(binary.BigEndian.Uint64(ref[8:]))})
}

// endedDescriptor defines the table of ended jobs, which has a row for each page and filter of a
// run. It has no TTL, because a checkpoint may need a run after any downtime. All segments stay
// local, so that new jobs never depend on remote storage.
func endedDescriptor(log *fluss.TableInfo) fluss.Descriptor {
	d := appendOnlyTable(record.Schema{
		{Name: "kind", Kind: record.STRING},
		{Name: "checksum", Kind: record.BIGINT},
		{Name: "data", Kind: record.BYTES},
	}, log.Buckets, replicasOf(log), noTTL, "where the events of ended jobs are")
	d.Properties[propLocalSegments] = allSegmentsLocal
	return d
}

// block is a row of the table of ended jobs.
type block struct {
	blockRef
	kind, data string
}

type blockRef struct{ Offset, Checksum int64 }

// The kinds of blocks. A new format needs a new name.
const (
	pageBlock   = "page"
	filterBlock = "filter"
)

func (s *Store) writeBlock(ctx context.Context, b *bucket, kind string, data []byte) (ref blockRef, err error) {
	ref.Checksum = checksum(data)
	err = s.ended.use(ctx, true, func(t table) (err error) {
		ref.Offset, err = t.Append(ctx, b.id, []record.Row{{record.String(kind), record.Bigint(ref.Checksum), record.Bytes(string(data))}})
		return err
	})
	return ref, err
}

func (s *Store) readBlock(ctx context.Context, b *bucket, ref blockRef) (string, error) {
	var found block
	err := s.ended.use(ctx, false, func(t table) (err error) {
		found, err = blockAt(ctx, t, b, ref.Offset)
		return err
	})
	switch {
	case isAny(err, store.ErrNotFound, store.ErrLogRegressed):
		err = fmt.Errorf("%w: %v", store.ErrCorrupt, err) // not wrapped: it isn't the log that is missing
	case err == nil && checksum([]byte(found.data)) != ref.Checksum:
		err = store.ErrCorrupt
	}
	if err != nil {
		return "", fmt.Errorf("table of ended jobs, bucket %d, offset %d: %w", b.id, ref.Offset, err)
	}
	return found.data, nil
}

func blockAt(ctx context.Context, t table, b *bucket, offset int64) (found block, err error) {
	err = t.Read(ctx, b.id, offset, offset+1, func(batch []fluss.Record) error {
		if r := batch[0]; r.Offset == offset {
			found = block{blockRef{offset, r.Row[1].Number}, r.Row[0].Text, r.Row[2].Text}
		}
		return nil
	})
	return found, err
}
