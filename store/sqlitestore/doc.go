// Package sqlitestore keeps the log in a SQLite database. Any number of processes on one host can
// share it, such as workers, cron jobs and intentctl.
//
//	st, err := sqlitestore.Open(ctx, "/var/lib/shop/intents.db", nil) // in a dedicated file
//	st, err := sqlitestore.New(ctx, db, nil)                          // in your own database
//
// The file must be on a local disk, because network file systems don't lock and sync reliably. You
// can query it with any SQLite shell:
//
//	SELECT step, event_type FROM intentlog_job_events WHERE job_id = 'ticket-1042' ORDER BY step;
//	SELECT job_id, target, reason FROM intentlog_open_jobs WHERE state = 'held';
//
// # Your own transactions
//
// [Enqueue] records an intent (a request to be sent later) inside your own transaction, so that an
// order and its charge are committed together or not at all. In the other direction,
// [Options.OnOutcome] lets you update your tables in a transaction when the outcome is known.
// Both work with package recovery as well as with a Worker.
//
// SQLite allows one writer at a time, so the log has to wait for your write transactions. Keep them
// short, and never call intentlog from inside one. An append gives up after waiting 5 seconds, or
// your database's busy_timeout if that is longer, but at most 30 seconds.
//
// # Other drivers
//
// This package imports modernc.org/sqlite. If your program imports another driver named "sqlite",
// such as github.com/glebarez/sqlite, it fails at startup:
//
//	panic: sql: Register called twice for driver sqlite
//
// Build and test it with -tags intentlog_nosqlitedriver, which leaves our driver out. [Open] and
// [Store.Backup] then use yours, which must support _pragma parameters in the data source name.
// If it has connection hooks, they run for the log too, and must not change the log's settings.
//
// # Durability
//
// An acknowledged append survives a crash or a power cut, because SQLite runs in WAL mode with
// synchronous=FULL. Concurrent appends within a process share one transaction and one fsync.
//
// If the disk is full, an append fails immediately with SQLite's error and stores nothing. The
// store remains usable.
//
// If an fsync fails, nobody knows whether the commit reached the disk. Load, Append and Scan then
// return [store.ErrPoisoned] until a new commit has succeeded and overwritten the doubtful one.
// Checkpoints are left to SQLite, which silently retries one that fails.
//
// # Detecting damage
//
// Every event has a checksum, which protects against accidents but not against tampering. Load
// returns [store.ErrCorrupt] if one of the job's events is altered or missing, or if an open job
// has lost its index entry.
//
// Damage to SQLite's own index could hide a job, and make a paid order look new. So before it
// treats a job as new or ended, the store compares the neighboring index entries with the table. If
// that check fails, repair the index with intentctl reindex.
//
// Some losses leave no such trace, as when the disk acknowledges a write and then drops it, or
// someone deletes rows. An ended job may then vanish, or revert to an earlier point at which it had
// ended, and your program may repeat its requests. Only [Store.Verify] detects this, so run it
// after any trouble with the disk. Don't use a driver that adds page checksums: if a SQLite shell
// without them reads the file after a crash, the log can no longer be opened.
//
// A small file next to the database counts the store's acknowledged commits. It lets Open and New
// refuse a database that was replaced by an older copy, or that has lost part of its write-ahead
// log. After a power cut the count may be a few seconds behind, so it can miss a loss, but it never
// reports one that didn't happen. It also leaves out your own transactions, so the loss of an
// [Enqueue] goes unnoticed unless the store has committed something since.
//
// # Where a log may be
//
// A log that is lost gets replaced by an empty one, which sends every redelivered request again. So
// Open and New return [store.ErrNotDurableEnough] for these places:
//
//   - A container's own file system, an emptyDir on Kubernetes, a tmpfs, or a directory whose disk
//     is listed in /etc/fstab but isn't mounted. This doesn't apply below [os.TempDir], or with
//     [Options.MustExist].
//   - A directory in which a virtual machine is writing to the log, as with a bind mount on Docker
//     Desktop. The host's writes fail too if the virtual machine starts later.
//   - A database that is mounted as a single file. Mount its directory instead.
//
// [Options.UnsafeLocation] accepts the first two, and a read-only store accepts all three. Other
// places that don't last, such as /tmp, aren't refused.
//
// # Files
//
// A log in x.db consists of these files:
//
//   - x.db, x.db-wal and x.db-shm belong to SQLite.
//   - x.db-acked holds the count of the store's commits. Open refuses to write to a log without it.
//   - x.db-worker-… is locked by a running Worker, so that others notice at once if it dies.
//   - x.db-guest exists while a virtual machine writes to the log in a directory of its host.
//   - x.db-new exists only while Open is creating the log.
//
// Open creates the files with mode 0600, and New gives them the mode of your database. They must be
// owned by the process's user or by root, and must not be links.
//
// If x.db, x.db-wal or x.db-shm is deleted or replaced while the log is open, writes and scans fail
// with [store.ErrLogRegressed].
//
// Use [Store.Backup] to copy a log that is in use. The operations guide says how to [restore it].
//
// [restore it]: https://github.com/intentlog/intentlog/blob/main/docs/backups.md#backup-and-restore
package sqlitestore
