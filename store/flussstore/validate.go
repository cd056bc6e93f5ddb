package flussstore

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/row"
)

// ErrUnfit is wrapped by every [UnfitError].
var ErrUnfit = errors.New("table is unfit for an intent log")

// ErrNoLeader reports that the coordinator missed the creation of the table, which sometimes
// happens with Fluss 0.9. The table is empty. Restart the coordinator.
var ErrNoLeader = errors.New("table has no leader: restart the coordinator")

// UnfitError reports why a table can't be used.
type UnfitError struct {
	Table string // database.table
	What  string // the property, or the part of the schema
	Have  string
	Want  string
}

func (e *UnfitError) Error() string {
	return fmt.Sprintf("table %s: %v: %s is %q, want %q", e.Table, ErrUnfit, e.What, e.Have, e.Want)
}

func (e *UnfitError) Unwrap() error { return ErrUnfit }

// The properties of tables.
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

	foreverTTL       = "0ms"
	checkpointTTL    = "7d" // if the log has none
	allSegmentsLocal = "2147483647"
	firstRow         = "first_row"
	plainKeys        = "lance"
)

// properties returns the properties of the log's table. The format is ARROW, because the Java
// client and the Flink connector misread INDEXED tables.
func properties(o Options) map[string]string {
	p := replicated(o.Replicas, map[string]string{
		propTTL: ttlOf(o.Retention), propLocalSegments: allSegmentsLocal, propLake: strconv.FormatBool(o.Lake), propFormat: "arrow", propCompression: "none",
	})
	if o.ReadRemote != nil {
		delete(p, propLocalSegments)
	}
	return p
}

// projectionProperties returns the properties of the projection. Its merge engine keeps the
// first row of each key, so an import never replaces an event.
func projectionProperties(o Options) map[string]string {
	p := keyedProperties(o.Replicas)
	p[propMerge] = firstRow
	return p
}

// keyedProperties returns the properties of a table with a primary key. Without an explicit
// lake format, the table would get the cluster's. Other clients would then encode keys by the
// lake's rules, and find none of this client's rows.
func keyedProperties(replicas int) map[string]string {
	return replicated(replicas, map[string]string{propTTL: foreverTTL, propLake: "false", propLakeFormat: plainKeys})
}

func replicated(n int, p map[string]string) map[string]string {
	if n > 0 {
		p[propReplicas] = strconv.Itoa(n)
	}
	return p
}

// validate returns an error if a table could lose, hide or misplace events.
func validate(info *fluss.TableInfo, o Options) error {
	p := info.Properties
	var err error
	want := func(ok bool, what, have, want string) {
		if err == nil && !ok {
			err = &UnfitError{Table: info.Path.String(), What: what, Have: have, Want: want}
		}
	}
	want(len(info.PrimaryKey) == 0, "primary key", strings.Join(info.PrimaryKey, ", "), "")
	want(columns(info.Schema) == columns(schema), "columns", columns(info.Schema), columns(schema))
	want(info.Buckets == 1 || slices.Equal(info.BucketKey, []string{"job_id"}), "bucket.key", strings.Join(info.BucketKey, ", "), "job_id")
	enough, retention := foreverTTL, o.Retention
	if retention > 0 {
		enough += ", or at least " + ttlOf(retention)
	}
	want(lasts(p[propTTL], retention), propTTL, orDefault(p[propTTL], "7d"), enough)
	want(p[propLocalTTL] == "" || lasts(p[propLocalTTL], retention), propLocalTTL, p[propLocalTTL], enough)
	want(p[propFormat] == "" || strings.EqualFold(p[propFormat], "arrow"), propFormat, p[propFormat], "arrow")
	want(info.Buckets == 1 || p[propLake] == "" || strings.EqualFold(p[propLake], "false"), propLake, p[propLake], "false, or one bucket")
	want(p[propLocalSegments] == allSegmentsLocal || o.ReadRemote != nil, propLocalSegments, orDefault(p[propLocalSegments], "2"), allSegmentsLocal)
	return err
}

func orDefault(have, byDefault string) string {
	if have == "" {
		return byDefault + " (the default)"
	}
	return have
}

// columns formats a schema as in SQL.
func columns(s row.Schema) string {
	list := make([]string, len(s))
	for i, c := range s {
		list[i] = c.Name + " " + c.Kind.String()
	}
	return strings.Join(list, ", ")
}

// disabled reports whether a TTL is zero, which means that rows never expire.
func disabled(d string) bool {
	d = strings.TrimSpace(d)
	unit := strings.TrimLeft(d, "0123456789")
	n, err := strconv.ParseInt(strings.TrimSuffix(d, unit), 10, 64)
	return err == nil && n == 0
}

// ttlOf returns the TTL for a retention. It covers the duration of a job (see jobs.span), the
// retention itself, and a late deletion.
func ttlOf(retention time.Duration) string {
	return strconv.FormatInt(3*retention.Milliseconds(), 10) + "ms"
}

// lasts reports whether a TTL is long enough.
func lasts(ttl string, retention time.Duration) bool {
	return disabled(ttl) || retention > 0 && ttl != "" && interval(ttl) != math.MaxInt64 && interval(ttl) >= 3*retention
}

// validateKeyed returns an error if a table with a primary key differs from d.
func validateKeyed(info *fluss.TableInfo, d fluss.TableDescriptor) error {
	lake := info.Properties[propLakeFormat]
	if lake == "" {
		lake = plainKeys // there is no lake
	}
	for _, c := range [...][3]string{
		{"primary key", strings.Join(info.PrimaryKey, ", "), strings.Join(d.PrimaryKey, ", ")},
		{"columns", columns(info.Schema), columns(d.Schema)},
		{propMerge, strings.ToLower(info.Properties[propMerge]), d.Properties[propMerge]},
		{propMergeVersion, info.Properties[propMergeVersion], d.Properties[propMergeVersion]},
		{propLakeFormat, strings.ToLower(lake), plainKeys},
	} {
		if c[1] != c[2] {
			return &UnfitError{Table: info.Path.String(), What: c[0], Have: c[1], Want: c[2]}
		}
	}
	return nil
}
