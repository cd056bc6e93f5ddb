package fluss

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/intentlog/intentlog/internal/fluss/record"
	"github.com/intentlog/intentlog/internal/fluss/wire"
)

// Path names a table.
type Path struct {
	Database, Table string
}

func (p Path) String() string { return p.Database + "." + p.Table }

func (p Path) message() *wire.TablePath {
	return &wire.TablePath{Database: &p.Database, Table: &p.Table}
}

// Descriptor is the definition of a table.
type Descriptor struct {
	Schema     record.Schema
	PrimaryKey []string // column names; empty for a log table
	BucketKey  []string // column names; may be empty
	Buckets    int
	Properties map[string]string // those that begin with "table."
	Custom     map[string]string // properties that Fluss doesn't interpret
	Comment    string
}

// TableInfo describes a table that exists.
type TableInfo struct {
	Descriptor
	Path     Path
	ID       int64 // a table that is created later has a higher one, even under the same name
	SchemaID int16
}

// tableJSON is a Descriptor in the protocol. A server demands its lists and maps even if they are
// empty.
type tableJSON struct {
	Version int `json:"version"`
	Schema  struct {
		Version    int          `json:"version"`
		Columns    []columnJSON `json:"columns"`
		PrimaryKey []string     `json:"primary_key,omitempty"`
	} `json:"schema"`
	Comment      string            `json:"comment,omitempty"`
	PartitionKey []string          `json:"partition_key"`
	BucketKey    []string          `json:"bucket_key"`
	Buckets      int               `json:"bucket_count"`
	Properties   map[string]string `json:"properties"`
	Custom       map[string]string `json:"custom_properties"`
}

type columnJSON struct {
	Name string `json:"name"`
	Type struct {
		Name     string `json:"type"`
		Nullable *bool  `json:"nullable,omitempty"` // defaults to true
	} `json:"data_type"`
}

var typeNames = []string{record.INT: "INTEGER", record.BIGINT: "BIGINT", record.STRING: "STRING", record.BYTES: "BYTES"}

func (d *Descriptor) json() []byte {
	t := tableJSON{
		Version: 1, Comment: d.Comment, PartitionKey: []string{}, BucketKey: append([]string{}, d.BucketKey...),
		Buckets: d.Buckets, Properties: maps.Collect(maps.All(d.Properties)), Custom: maps.Collect(maps.All(d.Custom)),
	}
	t.Schema.Version, t.Schema.PrimaryKey = 1, d.PrimaryKey
	for _, column := range d.Schema {
		c := columnJSON{Name: column.Name}
		c.Type.Name = typeNames[column.Kind]
		if column.NotNull {
			c.Type.Nullable = new(false)
		}
		t.Schema.Columns = append(t.Schema.Columns, c)
	}
	doc, _ := json.Marshal(t) // strings and numbers can't fail
	return doc
}

// maxBuckets keeps a hostile server from sizing the client's memory.
const maxBuckets = 1 << 20

func parseTable(path Path, m *wire.TableInfoResponse) (*TableInfo, error) {
	var t tableJSON
	if err := json.Unmarshal(m.Json, &t); err != nil {
		return nil, fmt.Errorf("%w: %w", errProtocol, err)
	}
	switch {
	case t.Buckets < 1 || t.Buckets > maxBuckets || len(t.Schema.Columns) == 0:
		return nil, fmt.Errorf("%w: %d buckets and %d columns", errProtocol, t.Buckets, len(t.Schema.Columns))
	case len(t.PartitionKey) > 0:
		return nil, fmt.Errorf("partitions are %w", ErrUnsupported)
	}
	info := &TableInfo{Path: path, ID: m.GetTableId(), SchemaID: int16(m.GetSchemaId()), Descriptor: Descriptor{
		PrimaryKey: t.Schema.PrimaryKey, BucketKey: t.BucketKey, Buckets: t.Buckets,
		Properties: t.Properties, Custom: t.Custom, Comment: t.Comment,
	}}
	for _, c := range t.Schema.Columns {
		kind := slices.Index(typeNames, c.Type.Name)
		if kind <= int(record.NULL) {
			return nil, fmt.Errorf("column %q: type %q is %w", c.Name, c.Type.Name, ErrUnsupported)
		}
		notNull := c.Type.Nullable != nil && !*c.Type.Nullable
		info.Schema = append(info.Schema, record.Column{Name: c.Name, Kind: record.Kind(kind), NotNull: notNull})
	}
	return info, nil
}

// keyColumn returns the position of the primary key in a row.
func (d *Descriptor) keyColumn() (int, error) {
	at := slices.IndexFunc(d.Schema, func(c record.Column) bool {
		return c.Kind == record.STRING && slices.Equal(d.PrimaryKey, []string{c.Name})
	})
	if at < 0 {
		return 0, fmt.Errorf("primary key %q is %w: it must be one STRING column", d.PrimaryKey, ErrUnsupported)
	}
	return at, nil
}
