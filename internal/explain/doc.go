// Package explain describes a log in plain English for the console and intentctl: what is on hold
// and why, what happened in a job, and what each decision would lead to.
//
// The package contains wording, not rules. It relies on package history to know whether a request
// may have arrived, and on package decide to know what may be done about it.
//
// Lists and counts ([Query], [Overview]) come from the store's index, so they stay fast on a large
// log. A job's [Timeline] is built from its events, and so is the failure of its hold.
package explain
