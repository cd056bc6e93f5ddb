package match

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/payload"
)

// TooFar is the distance of what isn't even a near miss.
const TooFar = math.MaxInt

const missingCost = 4

// costs says how much a word or a digit that matches badly, or not at all, counts against a near miss.
var costs = [Exact + 1]int{None: missingCost, Buried: 3, Near: 2, Digits: 1}

// The faults of a near miss, apart from missing words.
const (
	inNumber   = "only inside a longer number"
	otherLabel = "the number has another label"
	inCents    = "the amount may be in cents"
	onlyDigits = "the same digits, but not this amount"
)

// A rating is how well a request has one term.
type rating struct {
	Grade
	distance int
	fault    string // why the term isn't found, if it is there at all
	isLong   bool   // what is there [isLong]
}

func (t *term) rated(found Grade) rating {
	r := rating{Grade: found, distance: costs[found] * t.weight, isLong: t.isLong}
	if found == Near || found == Buried {
		r.fault = inNumber
	}
	return r
}

func (t *term) near(distance int, fault string) rating {
	return rating{Near, distance, fault, t.isLong}
}

// beats reports whether r is better than other.
func (r rating) beats(other rating) bool {
	if r.IsFound() || other.IsFound() || other.Grade == None {
		return r.Grade > other.Grade
	}
	return r.Grade != None && r.distance < other.distance
}

// or returns the better of two ratings.
func (r rating) or(other rating) rating {
	if other.beats(r) {
		return other
	}
	return r
}

// leastGrade returns the grade of the word that matches worst.
func leastGrade(words []rating) Grade {
	if len(words) == 0 {
		return None
	}
	return slices.MinFunc(words, func(a, b rating) int { return cmp.Compare(a.Grade, b.Grade) }).Grade
}

// distanceOfPhrase says how far a request is from having the whole text.
func distanceOfPhrase(phrase rating) int {
	if phrase.Grade == None {
		return TooFar
	}
	return phrase.distance
}

// distanceOfWords says how far a request is from having all words. If none has a digit, a near miss
// needs most of them. Otherwise it needs one number. A short one is no coincidence only beside another
// word, or if no other number was typed.
func (m *Matcher) distanceOfWords(words []rating) (distance int) {
	var present, numbers, missingNumbers int
	var hasLong bool
	for i, r := range words {
		distance += r.distance
		switch hasDigit := m.words[i].hasDigit; {
		case r.Grade == None && hasDigit:
			missingNumbers++
		case r.Grade == None:
		case hasDigit:
			hasLong = hasLong || r.isLong
			numbers++
			present++
		default:
			present++
		}
	}

	hasMost := !m.phrase.hasDigit && 2*present > len(words)
	hasNumber := numbers > 0 && (hasLong || present > 1 || missingNumbers == 0)
	switch {
	case !hasMost && !hasNumber:
		return TooFar
	case !hasLong && slices.ContainsFunc(m.words, (*term).hasLongNumber): // The parts of a date add up, but prove little.
		return distance + missingCost*m.phrase.weight
	}
	return distance
}

// nearMiss returns the near miss for a request that isn't found, or the zero finding. inPhrase and
// inWords are the values that have the text and its words.
func (m *Matcher) nearMiss(phrase rating, words []rating, inPhrase, inWords []payload.Field) Finding {
	miss := Finding{Grade: Near, Values: inWords, Distance: m.distanceOfWords(words)}
	if distance := distanceOfPhrase(phrase); distance < miss.Distance {
		return Finding{Near, inPhrase, distance, []payload.Field{{Name: "not a match", Value: phrase.fault}}}
	}
	if miss.Distance == TooFar {
		return Finding{}
	}

	var missing []string
	for i, r := range words {
		fault := payload.Field{Name: "not a match", Value: r.fault}
		switch {
		case r.Grade == None:
			missing = append(missing, m.words[i].typed)
		case r.fault != "" && !slices.Contains(miss.Faults, fault):
			miss.Faults = append(miss.Faults, fault)
		}
	}
	if len(missing) > 0 {
		miss.Faults = slices.Insert(miss.Faults, 0, payload.Field{Name: "missing", Value: display.Line(strings.Join(missing, " "), 100)})
	}
	return miss
}
