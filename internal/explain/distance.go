package explain

import (
	"math"
	"slices"
	"strings"
)

// tooFar is the distance of what isn't even a near miss.
const tooFar = math.MaxInt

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
	if distance >= m.reach {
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
