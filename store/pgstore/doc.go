// Package pgstore keeps the log in PostgreSQL 14 or later. Any number of processes, on any number
// of hosts, can share it.
//
//	err := pgstore.Migrate(ctx, adminURL, &pgstore.MigrateOptions{Role: "shop"}) // once per release
//	st, err := pgstore.Open(ctx, url, nil)                                       // in each process
//
// The tables live in their own schema, named intentlog by default, and you can query them with any
// SQL client. The jobs view has one row per job, which you can join with your own tables:
//
//	SELECT o.id, j.state, j.reason FROM orders o JOIN intentlog.jobs j ON j.job_id = 'order-' || o.id
//
// A job's state is active, held, pending, waiting or ended. Ended doesn't imply success, since a
// job also ends when its request is rejected. For the result, use the actions view, whose outcome
// is requested, held, pending, confirmed, rejected or abandoned:
//
//	SELECT outcome FROM intentlog.actions WHERE job_id = 'order-1729' AND action = 'charge'
//
// # Your own transactions
//
// [Enqueue] records an intent (a request to be sent later) inside your own transaction, so that an
// order and its charge are committed together or not at all. In the other direction,
// [Options.OnOutcome] lets you update your tables in a transaction when the outcome is known.
// Both work with package recovery as well as with a Worker.
//
// # Durability
//
// An acknowledged append survives a crash of the server. The store turns on synchronous_commit for
// its own connections, and refuses a server that runs with fsync=off (see [Options.UnsafeNoFsync]).
// To survive the loss of the
// server as well, configure synchronous_standby_names, and set [Options.Require] so that the store
// verifies it.
//
// If a commit is canceled while it waits for a standby, PostgreSQL reports success with a warning.
// The store therefore treats any warning as a failed append, whose events may or may not be stored.
//
// # Failover and restore
//
// A restore, or a failover to a lagging standby, can lose the record of requests that were already
// sent. To detect this, each process remembers the last events that it wrote, and looks for them on
// every new connection. If one is missing, the process's next call returns [store.ErrLogRegressed]
// and records the loss in the log. From then on, [Open] returns the same error, and processes that
// are already running get it at their next use of the log, until an operator has run intentctl
// restored. They can't claim another request, or record the results of those that are in flight.
//
// The check has two blind spots. A loss can go unnoticed until the process that wrote the lost
// events uses the log again, and for good if it has exited: what recovery.Recover has merely read
// isn't checked. And open connections don't notice a restore that empties and refills the same
// tables, so stop your programs before restoring.
//
// Load and Append wait for synchronous standbys even when they store nothing, so they fail on the
// old primary during a split brain. If the URL lists several hosts, add
// target_session_attrs=read-write.
//
// # Privileges
//
// The user who runs [Migrate] owns the tables. The role named in [MigrateOptions] can append events
// but can't change them, and can delete them only if Delete is set. A program that only enqueues
// from SQL needs just USAGE on the schema and EXECUTE on the function enqueue; see the guide to
// [SQL] for what that allows. A role that only reads the log through this package needs
// EXECUTE on the function barrier, which PUBLIC has unless you revoke it.
//
// Your default privileges (ALTER DEFAULT PRIVILEGES) apply to the log's objects too. If they give
// other roles access to everything new in a schema such as public, keep the log out of that schema.
//
// # PgBouncer
//
// Behind any pooler, use session or transaction mode, and set [Options.PgBouncer]. Without it, a
// pooler either refuses the store's session settings, or passes them on to your own queries. With
// it, the role's default_transaction_isolation must be read committed, which is PostgreSQL's
// default. The pooler must not balance reads over replicas, as Pgpool-II does by default.
//
// [SQL]: https://github.com/intentlog/intentlog/blob/main/docs/sql.md
package pgstore
