// Package sqlitestore implements [store.Store] in a SQLite file. It is the store for
// programs that run as one process.
//
//	st, err := sqlitestore.Open(ctx, "intents.db", nil)
//
// One process writes at a time. Others can read concurrently, with [Options.ReadOnly]
// or any SQLite shell:
//
//	SELECT step, event_type FROM job_events WHERE job_id = 'ticket-1042' ORDER BY step;
//	SELECT job_id, target, reason FROM open_jobs WHERE state = 1; -- on hold
//
// While the log is open, or after a crash, open_jobs may lack the newest jobs that are in
// progress. It always has all holds.
//
// The store checkpoints the write-ahead log itself. While it is open, another program's
// checkpoint may be unable to finish.
//
// The file must be on a local disk. Network file systems don't lock and sync reliably.
//
// # Durability
//
// An acknowledged append survives a crash and a power cut: SQLite runs in WAL mode with
// synchronous=FULL. Concurrent appends share one transaction and one sync.
//
// # Errors
//
// If the disk is full or another program has locked the file, an append fails and
// stores nothing. The store remains usable.
//
// Any other commit error, such as a failed sync, leaves the contents of the file in
// doubt. The next call reopens the file and checks that it has all acknowledged events.
// Until that succeeds, Load, Append and Scan return [store.ErrPoisoned]. The store
// tries at most once a second, and a reader in another process can delay it. It refuses
// a file that was deleted or replaced.
//
// # Corruption
//
// Each row has a checksum, and [Open] counts the jobs in the background. A flipped byte
// or a missing row therefore causes an error instead of an empty history. If a job is
// missing, the store refuses new jobs until [Reindex] has run. The count takes about a
// second for a few million jobs; until it finishes, the loss of an ended job can go
// unnoticed. [Store.Verify] checks the whole log. The checksums detect accidents, not
// attacks.
//
// The lock file records the last acknowledged event, so Open refuses an older copy of
// the log. After a power cut that record may be a few seconds old. It can then miss a
// loss, but never reports a false one.
//
// # Files
//
// A log x.db consists of SQLite's x.db, x.db-wal and x.db-shm, and the lock file
// x.db-lock. x.db-new exists while the log is created. x.db-ctl is the socket through
// which intentctl reaches a running worker. The files are created with mode 0600. They
// must belong to the process's user or to root, and must not be links.
//
// Use [Backup] to copy a log that is in use. To restore a copy, first delete x.db,
// x.db-wal, x.db-shm and x.db-lock.
package sqlitestore
