// Package projection keeps a table events_by_id beside a log: one row per event, with the
// log's nine columns, for people and for SQL.
//
//	sink, err := projection.OpenSQLite("events.db")
//	report, err := projection.Import(ctx, st, sink)
//
// An import adds the missing rows. It skips a job whose history is corrupt, or for which the
// table has a different event with the same ID, and reports it. Rows never change, so imports
// can be repeated, run concurrently, or be interrupted. If the log is unchanged, an import
// writes nothing.
//
// The table keeps the rows of deleted jobs, but misses jobs that were deleted before an
// import. So import more often than the log's retention.
//
// The table is not authoritative: it may lag or be modified. Recovery reads only the log.
package projection
