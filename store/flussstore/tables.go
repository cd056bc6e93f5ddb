package flussstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/record"
	"github.com/intentlog/intentlog/internal/fluss/wire"
	"github.com/intentlog/intentlog/store"
)

var (
	// ErrUnfit reports a table that could lose, hide or misplace events. The error message names
	// the table and what is wrong with it. For a property with the wrong value, it also gives the
	// value that is needed.
	ErrUnfit = errors.New("table is unfit for an intent log")

	// ErrNoLeader reports that the coordinator missed the creation of a table, which occasionally
	// happens with Fluss 0.9. No data is lost, because the table is still empty. Restart the
	// coordinator to fix it.
	ErrNoLeader = fluss.ErrNoLeader
)

func unfit(info *fluss.TableInfo, what, have, want string) error {
	return fmt.Errorf("%s: %w: %s is %q, want %q", info.Path, ErrUnfit, what, have, want)
}

// The names of table properties, followed by the values that the store uses.
const (
	propTTL           = "table.log.ttl"
	propLocalTTL      = "table.log.local-ttl"
	propLocalSegments = "table.log.tiered.local-segments"
	propLake          = "table.datalake.enabled"
	propLakeFormat    = "table.datalake.format"
	propFormat        = "table.log.format"
	propCompression   = "table.log.arrow.compression.type"
	propReplicas      = "table.replication.factor"
	propMerge         = "table.merge-engine"
	propMergeVersion  = "table.merge-engine.versioned.ver-column"
	propRetention     = "intentlog.retention"
	propSQLTables     = "intentlog.sql-tables"
	propBegun         = "intentlog.begun"

	noTTL            = "0ms"
	defaultTTL       = "7d" // of a table that doesn't set one
	allSegmentsLocal = "2147483647"
	plainKeys        = "lance"
)

// eventSchema lists the nine columns of an event.
var eventSchema = record.Schema{
	{Name: "job_id", Kind: record.STRING},
	{Name: "event_id", Kind: record.STRING},
	{Name: "attempt", Kind: record.INT},
	{Name: "step", Kind: record.INT},
	{Name: "event_type", Kind: record.STRING},
	{Name: "action_id", Kind: record.STRING},
	{Name: "payload_digest", Kind: record.STRING},
	{Name: "emitted_at_ms", Kind: record.BIGINT},
	{Name: "detail", Kind: record.STRING},
}

func rowOf(e *store.Event) record.Row {
	return record.Row{
		record.String(e.JobID), record.String(e.EventID), record.Int(e.Attempt), record.Int(e.Step), record.String(e.Type),
		record.String(e.ActionID), record.String(e.PayloadDigest), record.Bigint(e.EmittedAtMS), record.String(e.Detail),
	}
}

// eventOf is the inverse of rowOf. A NULL becomes a zero value.
func eventOf(r record.Row) store.Event {
	return store.Event{
		JobID: r[0].Text, EventID: r[1].Text, Attempt: int32(r[2].Number), Step: int32(r[3].Number), Type: r[4].Text,
		ActionID: r[5].Text, PayloadDigest: r[6].Text, EmittedAtMS: r[7].Number, Detail: r[8].Text,
	}
}

// logDescriptor defines the log's table.
func logDescriptor(o Options) fluss.Descriptor {
	d := appendOnlyTable(eventSchema, o.Buckets, o.logReplicas(), ttlFor(o.Retention), "the nine columns of an event")
	d.BucketKey = []string{"job_id"}
	d.Custom = map[string]string{}
	d.Properties[propLake] = strconv.FormatBool(o.Lake)
	if o.ReadRemote == nil {
		d.Properties[propLocalSegments] = allSegmentsLocal
	}
	if o.Retention > 0 {
		d.Custom[propRetention] = o.Retention.String()
	}
	if o.SQLTables {
		d.Custom[propSQLTables] = "true"
	}
	return d
}

// appendOnlyTable defines a table without a primary key. Its format is ARROW, because the Java
// client and the Flink connector misread INDEXED tables.
func appendOnlyTable(schema record.Schema, buckets, replicas int, ttl, comment string) fluss.Descriptor {
	d := anyTable(schema, buckets, replicas, comment)
	maps.Copy(d.Properties, map[string]string{propTTL: ttl, propFormat: "arrow", propCompression: "none"})
	return d
}

// keyedTable defines a table with a primary key. It sets the lake format explicitly, because the
// table would otherwise inherit the cluster's. Other clients would then encode keys by that lake's
// rules and find none of our rows.
func keyedTable(schema record.Schema, key string, buckets, replicas int, comment string) fluss.Descriptor {
	d := anyTable(slices.Clone(schema), buckets, replicas, comment)
	for i := range d.Schema {
		d.Schema[i].NotNull = d.Schema[i].Name == key
	}
	d.PrimaryKey = []string{key}
	d.BucketKey = []string{key}
	d.Properties[propLakeFormat] = plainKeys
	return d
}

func anyTable(schema record.Schema, buckets, replicas int, comment string) fluss.Descriptor {
	properties := map[string]string{propTTL: noTTL, propLake: "false"}
	if replicas > 0 {
		properties[propReplicas] = strconv.Itoa(replicas)
	}
	return fluss.Descriptor{Schema: schema, Buckets: buckets, Properties: properties, Comment: "intentlog: " + comment}
}

// replicasOf returns the replication factor of a table, or 0 if it is unknown.
func replicasOf(info *fluss.TableInfo) int {
	n, _ := strconv.Atoi(info.Properties[propReplicas])
	return n
}

// DDL returns three Flink SQL statements that create the log's table and the tables events_by_id
// and jobs in the current database, as [Open] would. opts may be nil. Open such a log without
// Options.Create.
func DDL(opts *Options) string {
	o := opts.withDefaults()
	return createStatement(o.Table, logDescriptor(o)) + "\n" +
		createStatement(eventsTableName, eventsDescriptor(o.Buckets, o.logReplicas())) + "\n" +
		createStatement(jobsTableName, jobsDescriptor(o.Buckets, o.logReplicas()))
}

func createStatement(name string, d fluss.Descriptor) string {
	var columns, options []string
	for _, c := range d.Schema {
		column := fmt.Sprintf("  `%s` %s", c.Name, c.Kind)
		if c.NotNull {
			column += " NOT NULL"
		}
		columns = append(columns, column)
	}

	properties := map[string]string{"bucket.num": strconv.Itoa(d.Buckets)}
	if len(d.PrimaryKey) > 0 {
		columns = append(columns, fmt.Sprintf("  PRIMARY KEY (`%s`) NOT ENFORCED", d.PrimaryKey[0]))
	} else {
		properties["bucket.key"] = d.BucketKey[0]
	}

	maps.Copy(properties, d.Properties)
	maps.Copy(properties, d.Custom)
	for _, key := range slices.Sorted(maps.Keys(properties)) {
		options = append(options, fmt.Sprintf("  '%s' = '%s'", key, properties[key]))
	}
	return fmt.Sprintf("CREATE TABLE `%s` (\n%s\n) COMMENT '%s' WITH (\n%s\n);\n",
		strings.ReplaceAll(name, "`", "``"), strings.Join(columns, ",\n"), d.Comment, strings.Join(options, ",\n"))
}

// openTable opens a table and checks that it matches d in its columns, primary key and formats. If
// create is true, it creates the table if it is missing.
func openTable(ctx context.Context, c client, path fluss.Path, d fluss.Descriptor, create bool) (table, error) {
	t, err := c.OpenTable(ctx, path)
	if create && errors.Is(err, fluss.ErrNotFound) {
		err = c.CreateTable(ctx, path, d)
		if fluss.CodeOf(err) == wire.Code_AUTHORIZATION {
			return nil, fmt.Errorf("%w; to create the log's tables, run intentctl create or use Options.Create, as a user who has the CREATE permission", err)
		}
		if err != nil {
			return nil, storeError(err)
		}
		t, err = c.OpenTable(ctx, path)
	}
	if errors.Is(err, fluss.ErrUnsupported) {
		return nil, fmt.Errorf("%w: %w", ErrUnfit, err)
	}
	if err != nil {
		return nil, storeError(err)
	}

	info := t.Info()
	if len(info.Schema) > len(d.Schema) {
		return nil, fmt.Errorf("%w; create the table without the extra columns, and then add them with ALTER TABLE",
			unfit(info, "columns", formatColumns(info.Schema), formatColumns(d.Schema)))
	}

	type check struct{ what, have, want string }
	checks := []check{
		{"primary key", strings.Join(info.PrimaryKey, ", "), strings.Join(d.PrimaryKey, ", ")},
		{"columns", formatColumns(info.Schema), formatColumns(d.Schema)},
		{propMerge, strings.ToLower(info.Properties[propMerge]), d.Properties[propMerge]},
		{propMergeVersion, info.Properties[propMergeVersion], d.Properties[propMergeVersion]},
	}
	if len(d.PrimaryKey) > 0 {
		checks = append(checks, check{propLakeFormat, strings.ToLower(cmp.Or(info.Properties[propLakeFormat], plainKeys)), plainKeys})
	} else {
		checks = append(checks, check{propFormat, strings.ToLower(cmp.Or(info.Properties[propFormat], "arrow")), "arrow"})
	}

	for _, c := range checks {
		if c.have != c.want {
			return nil, unfit(info, c.what, c.have, c.want)
		}
	}
	return t, nil
}

// suggestCreate adds advice to the error for a table that the caller has named and that doesn't
// exist. how ends the sentence, and says how and when to create it.
func suggestCreate(err error, how string) error {
	if errors.Is(err, store.ErrNotFound) {
		return fmt.Errorf("%w; check the name, or %s", err, how)
	}
	return err
}

// explainNoLeader adds advice to the error of a table that has no leader. repair says how to
// replace the table, and is empty for one whose loss could repeat a request.
//
// Fluss 1.0 can't restore a table with a primary key whose snapshot is ahead of its changelog, as
// after the servers have lost their disks, or have all died just after a snapshot. The table then
// never gets a leader, although the log may be whole. Nothing tells that from a failover.
func explainNoLeader(err error, repair string) error {
	if repair == "" || !errors.Is(err, fluss.ErrNoLeaderKnown) {
		return err
	}
	return fmt.Errorf(`%w; if that lasts while all tablet servers are running, %s; see "A table without a leader" in docs/fluss.md`, err, repair)
}

func formatColumns(s record.Schema) string {
	list := make([]string, len(s))
	for i, c := range s {
		list[i] = c.Name + " " + c.Kind.String()
	}
	return strings.Join(list, ", ")
}

// checkLog returns an error if the log's table could lose, hide or misplace events.
func checkLog(info *fluss.TableInfo, retention time.Duration, readsRemote bool) error {
	p := info.Properties
	ttl := cmp.Or(p[propTTL], defaultTTL)
	hasLake := strings.EqualFold(p[propLake], "true")
	switch {
	case info.Buckets > 1 && !slices.Equal(info.BucketKey, []string{"job_id"}):
		return unfit(info, "bucket.key", strings.Join(info.BucketKey, ", "), "job_id")
	case info.Buckets > 1 && hasLake:
		return unfit(info, propLake, p[propLake], "false, or one bucket")
	case !ttlSuffices(ttl, retention):
		return unfit(info, propTTL, ttl, enoughTTL(retention))
	case p[propLocalTTL] != "" && !ttlSuffices(p[propLocalTTL], retention):
		return unfit(info, propLocalTTL, p[propLocalTTL], enoughTTL(retention))
	case p[propLocalSegments] != allSegmentsLocal && !readsRemote:
		return unfit(info, propLocalSegments, cmp.Or(p[propLocalSegments], "2"), allSegmentsLocal)
	}
	return nil
}

// retentionOf returns the retention that a log records. Unless want is zero, the two must be equal.
func retentionOf(info *fluss.TableInfo, want time.Duration) (time.Duration, error) {
	text := info.Custom[propRetention]
	have, _ := time.ParseDuration(text)
	switch {
	case want > 0 && have != want:
		return 0, unfit(info, propRetention, text, want.String())
	case text != "" && have <= 0:
		return 0, unfit(info, propRetention, text, "a duration, such as 720h")
	}
	return have, nil
}

// ttlFor returns the TTL for a retention. It allows one retention for the job to run (see
// jobs.maxSpanMS), one for keeping it after it has ended, and one for a deletion that is late.
func ttlFor(retention time.Duration) string {
	return strconv.FormatInt(3*retention.Milliseconds(), 10) + "ms"
}

// enoughTTL describes the TTLs that suffice for a retention, for an error message.
func enoughTTL(retention time.Duration) string {
	if retention == 0 {
		return noTTL
	}
	return noTTL + ", or at least " + ttlFor(retention)
}

func ttlSuffices(text string, retention time.Duration) bool {
	ttl, ok := parseDuration(text)
	coversRetention := retention > 0 && ttl >= 3*retention
	return ok && (ttl == 0 || coversRetention)
}

// parseDuration parses a duration in Fluss's syntax, such as "7 d". The default unit is the
// millisecond.
func parseDuration(text string) (d time.Duration, ok bool) {
	text = strings.ToLower(strings.ReplaceAll(text, " ", ""))
	unit := strings.TrimLeft(text, "0123456789")
	n, err := strconv.ParseInt(strings.TrimSuffix(text, unit), 10, 64)
	if len(unit) > 2 {
		unit = strings.TrimSuffix(unit, "s") // a plural
	}
	size := map[string]time.Duration{
		"": time.Millisecond, "ms": time.Millisecond, "milli": time.Millisecond, "millisecond": time.Millisecond,
		"s": time.Second, "sec": time.Second, "second": time.Second,
		"m": time.Minute, "min": time.Minute, "minute": time.Minute,
		"h": time.Hour, "hour": time.Hour, "d": 24 * time.Hour, "day": 24 * time.Hour,
	}[unit]
	if err != nil || size == 0 {
		return 0, false
	}
	return time.Duration(min(n, int64(store.Never/size))) * size, true
}

// sideTable is a table that accompanies the log. Options.Create creates it. If it is missing
// anyway, for example because an operator dropped it, the next write tries to create it.
type sideTable struct {
	client     client
	log        *fluss.TableInfo
	name       string
	descriptor fluss.Descriptor
	repair     string // see explainNoLeader

	opened atomic.Pointer[table]
}

// newSideTable returns a table for the store's own use. Its name includes the log's ID, so that a
// log that is dropped and created again doesn't inherit the old one's data.
func newSideTable(c client, log *fluss.TableInfo, purpose string, d fluss.Descriptor) *sideTable {
	return &sideTable{client: c, log: log, name: fmt.Sprintf("%s_%d_%s", log.Path.Table, log.ID, purpose), descriptor: d}
}

func (s *sideTable) path() fluss.Path {
	return fluss.Path{Database: s.log.Path.Database, Table: s.name}
}

// createIfMissing creates the table and waits until it has a leader. It doesn't wait for a table
// that already exists, because the log can be used while a side table is unavailable.
func (s *sideTable) createIfMissing(ctx context.Context) error {
	_, err := s.client.OpenTable(ctx, s.path())
	if errors.Is(err, fluss.ErrNotFound) {
		_, err = s.open(ctx, true)
		return err
	}
	return storeError(err)
}

// use calls fn with the table. If the table doesn't exist, use creates it if create is true, and
// returns store.ErrNotFound otherwise.
func (s *sideTable) use(ctx context.Context, create bool, fn func(table) error) error {
	for retried := false; ; retried = true {
		t, err := s.open(ctx, create)
		if err != nil {
			return err
		}
		err = fn(t)
		// Once a handle has seen its table lose records or disappear, it never works again. For the
		// log that is essential, but data from a side table is verified when it is used, so it is
		// safe to retry with a new handle.
		if !isAny(err, fluss.ErrRegressed, fluss.ErrDropped, fluss.ErrRemote) {
			return explainNoLeader(storeError(err), s.repair)
		}
		s.opened.Store(nil)
		if retried {
			return storeError(err)
		}
	}
}

func (s *sideTable) open(ctx context.Context, create bool) (table, error) {
	if t := s.opened.Load(); t != nil {
		return *t, nil
	}
	t, err := openTable(ctx, s.client, s.path(), s.descriptor, create)
	if err != nil {
		return nil, err
	}
	switch info := t.Info(); {
	case info.ID < s.log.ID:
		return nil, fmt.Errorf("%s: %w: it is older than the log %s, so its rows belong to an earlier log; drop it; %s", info.Path, ErrUnfit, s.log.Path, seeDropping)
	case len(info.PrimaryKey) == 0 && info.Buckets != s.descriptor.Buckets:
		return nil, unfit(info, "bucket.num", strconv.Itoa(info.Buckets), strconv.Itoa(s.descriptor.Buckets))
	}
	if err := t.AwaitLeader(ctx); err != nil {
		return nil, explainNoLeader(storeError(err), s.repair)
	}
	s.opened.CompareAndSwap(nil, &t)
	return t, nil
}
