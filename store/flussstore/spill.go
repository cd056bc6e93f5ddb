package flussstore

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"math"
	"slices"
	"time"
)

// entry is an ended job.
type entry struct {
	key    key
	sum    summary
	lastMS int64
}

// spillLaterLocked starts moving summaries to a run if memory has too many.
func (s *Store) spillLaterLocked(p *follower) {
	if s.blocks == nil || p.spilling || s.closed.Load() || float64(len(p.ended)) < float64(s.runSize)*(1+p.jitter/4) {
		return
	}
	p.spilling = true
	s.tasks.Go(func() {
		if err := s.spill(s.background, p); err != nil && s.background.Err() == nil {
			s.log.WarnContext(s.background, "ended jobs stay in memory", "bucket", p.bucket, "error", err)
			select {
			case <-time.After(time.Minute):
			case <-s.background.Done():
			}
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		p.spilling = false
		s.spillLaterLocked(p)
	})
}

// spill moves the oldest summaries from memory to runs.
func (s *Store) spill(ctx context.Context, p *follower) error {
	if s.shareRun(ctx, p) {
		return nil
	}
	s.mu.Lock()
	all := make([]entry, 0, len(p.ended))
	for k, sum := range p.ended {
		all = append(all, entry{k, sum, sum.lastMS()})
	}
	s.mu.Unlock()
	slices.SortFunc(all, func(a, b entry) int { return cmp.Compare(a.lastMS, b.lastMS) })
	for ; len(all) >= s.runSize; all = all[s.runSize:] {
		list := all[:s.runSize]
		slices.SortFunc(list, func(a, b entry) int { return bytes.Compare(a.key[:], b.key[:]) })
		r, err := s.writeRun(ctx, p, list)
		if err != nil {
			return err
		}
		s.addRun(p, r, list)
	}
	return nil
}

// shareRun tries to use the latest run of another worker, which usually has the same jobs.
func (s *Store) shareRun(ctx context.Context, p *follower) bool {
	ref, filter, err := s.blocks.lastFilter(ctx, p.bucket)
	r := &run{Filter: ref, filter: filter}
	if err != nil || len(filter) < fingerprintsAt || checksum([]byte(filter)) != ref.Checksum {
		return false
	}
	s.mu.Lock()
	known := slices.ContainsFunc(p.runs, func(r *run) bool { return r.Filter == ref })
	s.mu.Unlock()
	if known {
		return false
	}
	var list []entry
	err = s.walk(ctx, p, []*run{r}, func(k key, sum summary) bool {
		list = append(list, entry{k, sum, sum.lastMS()})
		return true
	})
	return err == nil && s.addRun(p, r, list)
}

// addRun replaces summaries in memory by the equal entries of a run, and invalidates its other
// entries. So it changes the state of no job. It does nothing if most entries differ.
func (s *Store) addRun(p *follower, r *run, list []entry) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	r.Left, r.OldestMS = len(list), math.MaxInt64
	for i, e := range list {
		if p.ended[e.key] != e.sum {
			r.invalidate(i)
		}
	}
	if 2*r.Left <= len(list) {
		return false
	}
	for i, e := range list {
		if r.valid(i) {
			delete(p.ended, e.key)
			r.OldestMS = min(r.OldestMS, e.lastMS)
		}
	}
	p.runs = append(p.runs, r)
	return true
}

// writeRun stores sorted entries. The filter comes last, so its pages exist if it does.
func (s *Store) writeRun(ctx context.Context, p *follower, list []entry) (*run, error) {
	var filter, page []byte
	for n, i := 0, 0; n < runPages; n++ {
		for page = page[:0]; i < len(list) && list[i].key.page() == n; i++ {
			page = appendEntry(page, list[i].key, list[i].sum)
		}
		ref, err := s.blocks.put(ctx, p.bucket, pageBlock, page)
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
	for _, e := range list {
		filter = binary.BigEndian.AppendUint16(filter, uint16(e.key.fingerprint()))
	}
	ref, err := s.blocks.put(ctx, p.bucket, filterBlock, filter)
	return &run{Filter: ref, filter: string(filter)}, err
}
