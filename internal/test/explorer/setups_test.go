package explorer

import (
	"flag"
	"runtime/debug"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/intentlog/intentlog/internal/test/testenv"
)

var long = flag.Bool("long", false, "explore all setups, including the large ones")

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // With -long, the heap is too large for package lazygc.
	m.Run()
}

func TestExplore(t *testing.T) {
	for _, via := range []api{viaDo, viaRun, viaRecover} {
		for _, s := range setups(t, via) {
			t.Run(s.String(), func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) { explore(t, s) })
			})
		}
	}
}

// setups returns what to explore for one API.
func setups(t *testing.T, via api) []setup {
	var all []setup
	switch {
	case testenv.RaceDetector():
		// The search runs one call at a time, so there is little for the detector to find.
		all = []setup{{key: true}, {lookup: true, judged: true}}
	case *long:
		all = longSetups()
	case testenv.Unhurried(t):
		all = quickSetups()
	default:
		all = slices.DeleteFunc(quickSetups(), setup.isSlow)
	}

	if via == viaRecover { // It has no InDoubt.
		all = slices.DeleteFunc(all, func(s setup) bool { return s.resends })
	}
	for i := range all {
		all[i].api = via
	}
	return all
}

// contracts returns the 48 combinations of promises and functions.
func contracts() []setup {
	var all []setup
	for n := range 64 {
		s := setup{key: n&1 != 0, replays: n&2 != 0, repeatable: n&4 != 0, settles: n&8 != 0, lookup: n&16 != 0, judged: n&32 != 0}
		if s.key || !s.replays {
			all = append(all, s)
		}
	}
	return all
}

// isLarge reports whether a contract allows a retry that creates a second object, which may be
// pending, paid, failed or returned independently of the first. That multiplies the number of
// states.
func (s setup) isLarge() bool { return s.judged && (s.repeatable || (s.settles && s.lookup)) }

// isSlow reports whether a setup takes seconds, as most do if they have both a retry and objects to
// judge.
func (s setup) isSlow() bool {
	isStoppedInManyWays := s.stops && (s.pauses || s.lookup || s.judged)
	return s.isLarge() || (s.judged && (s.key || s.forced || s.resends)) || isStoppedInManyWays
}

// quickSetups returns the 33 small contracts, the two simplest large ones, and a sample of the
// options.
func quickSetups() []setup {
	return append(slices.DeleteFunc(contracts(), setup.isLarge),
		setup{repeatable: true, judged: true},
		setup{settles: true, lookup: true, judged: true},
		setup{judged: true, forced: true},
		setup{judged: true, overlap: true},
		setup{settles: true, lookup: true, forced: true},
		setup{settles: true, lookup: true, overlap: true},
		setup{settles: true, lookup: true, expires: true},
		setup{lookup: true, judged: true, oldReplica: true},
		setup{resends: true, overlap: true},
		setup{resends: true, lookup: true},
		setup{resends: true, judged: true},
		setup{resends: true, expires: true},
		setup{resends: true, lookup: true, expires: true},
		setup{key: true, pauses: true},
		setup{resends: true, pauses: true},
		setup{repeatable: true, stops: true},
		setup{resends: true, stops: true},
		setup{lookup: true, pauses: true, stops: true},
		setup{settles: true, lookup: true, stops: true},
	)
}

// longSetups returns all contracts, and each option for the contracts that stay small with it.
func longSetups() []setup {
	all := contracts()
	for _, c := range slices.DeleteFunc(contracts(), setup.isLarge) {
		add := func(set func(*setup)) {
			s := c
			set(&s)
			all = append(all, s)
		}

		add(func(s *setup) { s.expires = true })
		if c.judged {
			add(func(s *setup) { s.oldReplica = true })
		}
		if !c.judged || (!c.key && !c.settles) {
			add(func(s *setup) { s.forced = true })
			add(func(s *setup) { s.pauses = true })
			add(func(s *setup) { s.stops = true })
			add(func(s *setup) { s.overlap = true })
			add(func(s *setup) { s.resends = true })
			add(func(s *setup) {
				s.resends = true
				s.expires = true
			})
		}
		if !c.judged && !c.key {
			add(func(s *setup) {
				s.pauses = true
				s.stops = true
				s.expires = true
			})
			add(func(s *setup) {
				s.pauses = true
				s.stops = true
				s.resends = true
			})
		}
	}
	return all
}
