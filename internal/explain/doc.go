// Package explain is what the console and intentctl have in common. It describes a log in plain
// English: what is on hold and why, what happened in a job, and what each decision would lead to.
// It also has the rule by which an operator's decision lands; see rule.go.
//
// It relies on package history to know whether a request may have arrived, and on package decide to
// know what may be done about it.
//
// A [Timeline] is a job, built from its events. Operators think in requests, so a row of a list, a
// search or an export is a Timeline for one action. An [Overview] comes from the store's index, so
// it stays fast on a large log, and counts jobs. A [Query] uses the index to find its rows.
package explain
