package recovery

import "github.com/intentlog/intentlog/internal/engine"

// This file keeps a pass from turning a target's backlog into reviews.
//
// Without idempotency keys, an unsent request needs only patience, but one that is lost needs a
// person. So a pass stops sending to a target that loses its requests. The oldest ones may all be
// broken, though, or belong to one tenant. So it first tries a few from the rest of the backlog.

const (
	lostBeforeSamples = 2
	maxLost           = lostBeforeSamples + 3
)

// backlog is what one pass knows about the unsent requests of one target.
type backlog struct {
	mayWait []int // the positions among the decisions of those that may wait, and haven't had their turn
	lost    int   // how many the pass has put in doubt in a row
	isOff   bool  // a sample has got an answer
}

// note counts what has become of an unsent request.
func (b *backlog) note(fate engine.Fate) {
	switch {
	case b.isOff || b.isDown():
	case fate == engine.Lost:
		b.lost++
	case fate == engine.Answered:
		b.isOff = b.lost >= lostBeforeSamples
		b.lost = 0
	}
}

func (b *backlog) isDown() bool { return b.lost >= maxLost }

// sample returns the position of the request to try out of turn, if one is due.
func (b *backlog) sample() (position int, ok bool) {
	n := len(b.mayWait)
	if b.lost < lostBeforeSamples || b.isDown() || n == 0 {
		return 0, false
	}

	i := [...]int{n - 1, n / 2, n / 4}[b.lost-lostBeforeSamples]
	position = b.mayWait[i]
	b.mayWait = append(b.mayWait[:i], b.mayWait[i+1:]...)
	return position, true
}

// applyInTurn calls apply for the decisions in order, apart from samples and the requests that wait,
// until it returns false. It returns how many requests of each target are left waiting.
func applyInTurn(decisions []Decision, apply func(Decision) (_ engine.Fate, ok bool)) (waiting map[string]int) {
	backlogs := map[string]*backlog{}
	for i, d := range decisions {
		if backlogs[d.Intent.Target] == nil {
			backlogs[d.Intent.Target] = &backlog{}
		}
		if b := backlogs[d.Intent.Target]; d.mayWait() {
			b.mayWait = append(b.mayWait, i)
		}
	}

	waiting = map[string]int{}
	for i, d := range decisions {
		b := backlogs[d.Intent.Target]
		if d.mayWait() {
			switch {
			case len(b.mayWait) == 0 || b.mayWait[0] != i: // It was a sample.
				continue
			case b.isDown():
				waiting[d.Intent.Target]++
				b.mayWait = b.mayWait[1:]
				continue
			}
			b.mayWait = b.mayWait[1:]
		}

		for next, ok := i, true; ok; next, ok = b.sample() {
			fate, goesOn := apply(decisions[next])
			if !goesOn {
				return waiting
			}
			if decisions[next].plan.IsUnsent {
				b.note(fate)
			}
		}
	}
	return waiting
}

// mayWait reports whether the decision is to send a request whose loss would cost a review, and
// which loses nothing by waiting.
func (d Decision) mayWait() bool {
	return d.Kind == Retry && d.plan.IsUnsent && d.Intent.Expires.IsZero() && !d.plan.SurvivesLoss
}
