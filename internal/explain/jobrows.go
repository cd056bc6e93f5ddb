package explain

import "slices"

// findsJobs reports whether the search asks what has become of jobs' functions. The actions of such
// a job are all done or refused, so a row for each would neither show nor count that state.
func (s Search) findsJobs() bool { return s.State == GivenUp || s.State == Waiting }

// perJob returns the hits of one job. If the search finds jobs, that is one hit for the job itself.
func (s Search) perJob(hits []hit) []hit {
	if !s.findsJobs() || len(hits) == 0 {
		return hits
	}

	best := slices.MaxFunc(hits, func(a, b hit) int { return a.compare(b.finding) })
	best.action = ""
	best.state = s.State
	return []hit{best}
}
