package flussstore

import (
	"context"
	"slices"
	"strings"
)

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
				keys = append(keys, p.keyOf(name))
			}
		}
		return keys
	})
}

// lockKeys is like lock. It calls keys with s.mu locked.
func (s *Store) lockKeys(ctx context.Context, p *follower, keys func() []key) error {
	var done map[probe]bool
	for { // the runs may change during a read
		if s.mu.Lock(); len(p.runs) == 0 {
			return nil
		}
		var probes []probe
		list := keys()
		for _, r := range p.runs {
			for _, k := range list {
				if r.mayHave(k) && !done[probe{r, k}] {
					probes = append(probes, probe{r, k})
				}
			}
		}
		if len(probes) == 0 {
			return nil
		}
		s.mu.Unlock()
		if done == nil {
			done = map[probe]bool{}
		}
		if err := s.lookUp(ctx, p, probes, done); err != nil {
			return err
		}
	}
}

// probe is a key that a run may have.
type probe struct {
	run *run
	key key
}

// lookUp reads the pages for probes, moves the summaries that it finds to memory, and adds the
// probes to done.
func (s *Store) lookUp(ctx context.Context, p *follower, probes []probe, done map[probe]bool) error {
	type page struct {
		run *run
		n   int
	}
	pages := map[page][]key{}
	for _, probe := range probes {
		at := page{probe.run, probe.key.page()}
		pages[at], done[probe] = append(pages[at], probe.key), true
	}
	for at, keys := range pages {
		data, err := s.readPage(ctx, p, at.run, at.n)
		if err != nil {
			return err
		}
		s.mu.Lock()
		p.moveBack(at.run, at.n, data, keys)
		s.mu.Unlock()
	}
	return nil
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
