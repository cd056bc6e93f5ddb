// Package flinktest runs a real Flink cluster with the Fluss connector on loopback ports. The
// JobManager, the TaskManagers and the SQL gateway each run in their own JVM. Maven downloads the
// jars once, to the user's cache directory.
//
//	c := flinktest.Shared(t, flinktest.Flink120Fluss1)
//	s, err := c.OpenSession(ctx)
//	results, err := s.Run(ctx, "CREATE CATALOG ...; INSERT ...; SELECT ...;")
//
// [Session.Run] succeeds only if every statement of the script has completed. Flink's own SQL
// client can't be trusted for that: it exits with status 0 after an error, and silently drops a
// last statement with an unclosed quote. [Cluster.SQLClient] exists so that a test can demonstrate
// this.
//
// Not every query runs on a TaskManager. The connector answers LIMIT, COUNT(*) and lookups by
// primary key in the gateway, while the query is being planned. Use [Cluster.Job] and
// [TaskManager.WaitLog] to find out where a query ran.
package flinktest
