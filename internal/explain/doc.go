// Package explain describes a log in plain words, for the console and intentctl: what is held
// and why, what happened in a job, and what each decision leads to.
//
// It has the wording, but none of the rules. Package history says whether a request may have
// arrived, and package decide says what may be done about it.
//
// Lists and counts come from the store's index. A job's [Timeline] comes from its events, and
// claims no more than they show.
package explain
