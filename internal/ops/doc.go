// Package ops is the map of the operators' code, which the console and intentctl share. It has no
// code of its own. Each package below it imports only earlier ones:
//
//   - display: texts that are safe to show
//   - payload: a body's values, and the guessed columns
//   - match: comparing a typed text with a value
//   - jobs: reading jobs, their actions and their decisions
//   - filters: the filter that lists and searches share
//   - explain: plain words for what happened
//   - table: rows and exports
//   - search: searching the whole log
//   - backlog: the index, lists and warnings
//   - rulings: the only one that writes
//   - webui: the console's pages
//
// Packages recovery and worker link none of them. The depguard rules in .golangci.yml enforce both.
package ops
