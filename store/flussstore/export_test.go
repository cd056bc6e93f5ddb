package flussstore

// SetRunSize makes the store write runs of n jobs.
func (s *Store) SetRunSize(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.runSize = n
	for _, p := range s.followers {
		p.jitter = 0
	}
}

// SetCheckpointEvery makes the store write a checkpoint after n records.
func (s *Store) SetCheckpointEvery(n int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.every = n
}

// Summaries returns the number of ended jobs in memory, and that of runs, for bucket 0.
func (s *Store) Summaries() [2]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return [2]int{len(s.followers[0].ended), len(s.followers[0].runs)}
}
