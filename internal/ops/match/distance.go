package match

import (
	"math"
	"slices"
	"strings"

	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/payload"
)

// TooFar is the distance of what isn't even a near miss.
const TooFar = math.MaxInt

// distances says how much a word that matches badly, or not at all, counts against a near miss.
var distances = [Exact + 1]int{None: 4, Buried: 3, Near: 2, Digits: 1}

// distance says how far a request is from being found, given how well it matches the phrase and each
// of the words. A near miss needs every word that has a digit or, if none has, most of the words.
func (m *Matcher) distance(phrase Grade, words []Grade) int {
	byPhrase := TooFar
	if phrase != None {
		byPhrase = distances[phrase]
	}

	var byWords, present int
	for i, found := range words {
		if found == None && m.words[i].hasDigit {
			return byPhrase
		}
		if found != None {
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
func (m *Matcher) nearMiss(phrase, scattered Finding, words []Grade) Finding {
	distance := m.distance(phrase.Grade, words)
	if distance >= m.Reach {
		return Finding{}
	}

	inNumber := payload.Field{Name: "not a match", Value: "only inside a longer number"}
	if distance == m.distance(phrase.Grade, nil) {
		return Finding{Near, phrase.Values, distance, []payload.Field{inNumber}}
	}

	var missing []string
	for i, found := range words {
		if found == None {
			missing = append(missing, m.words[i].typed)
		}
	}

	var faults []payload.Field
	if len(missing) > 0 {
		faults = append(faults, payload.Field{Name: "missing", Value: display.Line(strings.Join(missing, " "), 100)})
	}
	if slices.Contains(words, Near) || slices.Contains(words, Buried) {
		faults = append(faults, inNumber)
	}
	return Finding{Near, scattered.Values, distance, faults}
}
