// Package projection copies a log's events into a table named events_by_id, where you can query
// them with SQL. The table has one row per event, with the log's nine columns.
//
// [Import] reads the log from any store, and writes to a [Sink]. For a table in Fluss, use
// flussstore.OpenProjection. For another database, implement the two methods of Sink.
//
// An import only adds the rows that are missing, and never changes a row. It is therefore safe to
// repeat, interrupt or run concurrently, and adds no rows if the log is unchanged. It skips and
// reports any job whose history is invalid or conflicts with a row in the table.
//
// Rows stay in the table, with their data, after their job is deleted from the log or erased. But a
// job that is deleted before it was imported is lost, so run imports more often than your retention
// period.
//
// The table is only a copy, and may lag behind or be edited. Recovery never reads it.
package projection
