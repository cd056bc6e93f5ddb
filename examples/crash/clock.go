package main

import "github.com/intentlog/intentlog/store"

// A clock returns the earliest and the latest millisecond in which an event can have been recorded,
// by the clock of this machine. The checks compare that with the times in the service's ledger.
type clock func(store.Record) (earliest, latest int64)

// clockOf returns the clock for a kind of log. server is the address given with -at, if any.
func clockOf(kind, server string) clock {
	switch {
	case server != "":
		return writerTime
	case kind == "postgres":
		return roundedCommitTime
	}
	return commitTime
}

// commitTime is the clock for a log on this machine.
func commitTime(e store.Record) (earliest, latest int64) { return e.CommitMS, e.CommitMS }

// roundedCommitTime is the clock for a PostgreSQL server on this machine. Its times are rounded to
// the nearest millisecond, while the ledger's are rounded down.
func roundedCommitTime(e store.Record) (earliest, latest int64) { return e.CommitMS - 1, e.CommitMS }

// writerTime is the clock for a server whose own clock may be seconds off, as in a virtual machine.
// The workers still run on this machine. But they note the time before they append an event, so
// this clock can't show that a worker waited for the commit.
func writerTime(e store.Record) (earliest, latest int64) { return e.EmittedAtMS, e.EmittedAtMS }
