package flussstore

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/intentlog/intentlog/internal/fluss/row"
)

// ProjectionTable is the name of the table with one row for each event that counts.
const ProjectionTable = "events_by_id"

// Comments of the tables.
const (
	logComment        = "intentlog: the nine columns of an event"
	projectionComment = "intentlog: one row per event, made from the log"
	jobsComment       = "intentlog: one current row per job"
)

// DDL returns three Flink SQL statements that create the log, its projection and the table of
// jobs in the current database, as [Open] and [OpenProjection] would. opts may be nil.
func DDL(opts *Options) string {
	o := opts.withDefaults()
	log := properties(o)
	maps.Copy(log, customProperties(o))
	log["bucket.key"] = "job_id"
	return createTable(o, o.Table, schema, "", logComment, log) + "\n" +
		createTable(o, ProjectionTable, projectionSchema(), "event_id", projectionComment, projectionProperties(o)) + "\n" +
		createTable(o, JobsTable, jobsSchema, "job_id", jobsComment, jobsProperties(o.Replicas))
}

func createTable(o Options, name string, columnsOf row.Schema, key, comment string, props map[string]string) string {
	var columns, with []string
	for _, c := range columnsOf {
		column := fmt.Sprintf("  `%s` %s", c.Name, c.Kind)
		if !c.Nullable {
			column += " NOT NULL"
		}
		columns = append(columns, column)
	}
	if key != "" {
		columns = append(columns, fmt.Sprintf("  PRIMARY KEY (`%s`) NOT ENFORCED", key))
	}
	props["bucket.num"] = strconv.Itoa(o.Buckets)
	for _, k := range slices.Sorted(maps.Keys(props)) {
		with = append(with, fmt.Sprintf("  '%s' = '%s'", k, props[k]))
	}
	return fmt.Sprintf("CREATE TABLE `%s` (\n%s\n) COMMENT '%s' WITH (\n%s\n);\n",
		strings.ReplaceAll(name, "`", "``"), strings.Join(columns, ",\n"), comment, strings.Join(with, ",\n"))
}
