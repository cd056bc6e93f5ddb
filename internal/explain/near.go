package explain

import (
	"math"
	"slices"
	"strings"
)

// This file has the near misses: requests that just fail the rules of a search. An operator who sees
// nothing concludes that an invoice wasn't paid, but an export with them would list strangers.

const (
	maxNearMisses = 10
	tooFar        = math.MaxInt // the distance of what isn't even a near miss
)

// distances says how much a word that matches badly, or not at all, counts against a near miss.
var distances = [exactMatch + 1]int{noMatch: 4, buriedMatch: 3, nearMatch: 2, digitsMatch: 1}

// distance says how far a request is from being found, given how well it matches the phrase and each
// of the words. A near miss needs every word that has a digit or, if none has, most of the words.
func (m *matcher) distance(phrase match, words []match) int {
	byPhrase := tooFar
	if phrase != noMatch {
		byPhrase = distances[phrase]
	}

	var byWords, present int
	for i, found := range words {
		if found == noMatch && m.words[i].hasDigit {
			return byPhrase
		}
		if found != noMatch {
			present++
		}
		byWords += distances[found]
	}
	if present == 0 || (!m.phrase.hasDigit && 2*present <= len(words)) {
		return byPhrase
	}
	return min(byPhrase, byWords)
}

// nearMiss returns the near miss for a request that isn't found, or the zero finding.
func (m *matcher) nearMiss(phrase, scattered finding, words []match) finding {
	distance := m.distance(phrase.match, words)
	if distance >= m.near.reach() {
		return finding{}
	}

	inNumber := Field{"not a match", "only inside a longer number"}
	if distance == m.distance(phrase.match, nil) {
		return finding{nearMatch, phrase.values, distance, []Field{inNumber}}
	}

	var missing []string
	for i, found := range words {
		if found == noMatch {
			missing = append(missing, m.words[i].typed)
		}
	}

	var faults []Field
	if len(missing) > 0 {
		faults = append(faults, Field{"missing", Line(strings.Join(missing, " "), 100)})
	}
	if slices.Contains(words, nearMatch) || slices.Contains(words, buriedMatch) {
		faults = append(faults, inNumber)
	}
	return finding{nearMatch, scattered.values, distance, faults}
}

// nearMisses keeps the best near misses of a search, in order. A nil *nearMisses wants none.
type nearMisses struct{ hits []hit }

// reach returns the distance that a near miss must be below to be kept. Of those that tie, the first
// stay, so that a search needn't decode every job that has a common word or a short number.
func (n *nearMisses) reach() int {
	switch {
	case n == nil:
		return 0
	case len(n.hits) < maxNearMisses:
		return tooFar
	}
	return n.hits[maxNearMisses-1].distance
}

// take keeps the near misses among the hits, and returns the others.
func (n *nearMisses) take(hits []hit) (found []hit) {
	for _, h := range hits {
		if h.isFound() {
			found = append(found, h)
		} else if h.distance < n.reach() {
			n.hits = append(n.hits, h)
			slices.SortStableFunc(n.hits, func(a, b hit) int { return b.compare(a.finding) })
			n.hits = n.hits[:min(len(n.hits), maxNearMisses)]
		}
	}
	return found
}
