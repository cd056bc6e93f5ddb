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

// firstSchemaID identifies the schema that a table was created with. Each ALTER TABLE that adds
// columns creates a new schema with the next ID.
const firstSchemaID = 1

// TableInfo describes an existing table.
//
// Schema and SchemaID are those that the table was created with. Fluss can only append nullable
// columns to a table, and every row records which schema it was written with. So this client keeps
// writing rows with the first schema, in which other clients see NULL for the added columns, and it
// skips the added columns when it reads.
type TableInfo struct {
	Descriptor
	Path     Path
	ID       int64 // increases with each new table, even if it reuses a name
	SchemaID int16
}

// tableJSON is the wire format of a Descriptor. Servers require its lists and maps even if they are
// empty.
type tableJSON struct {
	Version      int               `json:"version"`
	Schema       schemaJSON        `json:"schema"`
	Comment      string            `json:"comment,omitempty"`
	PartitionKey []string          `json:"partition_key"`
	BucketKey    []string          `json:"bucket_key"`
	Buckets      int               `json:"bucket_count"`
	Properties   map[string]string `json:"properties"`
	Custom       map[string]string `json:"custom_properties"`
}

type schemaJSON struct {
	Version    int          `json:"version"`
	Columns    []columnJSON `json:"columns"`
	PrimaryKey []string     `json:"primary_key,omitempty"`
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
	t.Schema.Version = 1
	t.Schema.PrimaryKey = d.PrimaryKey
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

// maxBuckets keeps a hostile server from making the client allocate unlimited memory.
const maxBuckets = 1 << 20

// parseTable parses the description of a table. It calls firstColumns if the table's schema has
// changed since it was created.
func parseTable(path Path, m *wire.TableInfoResponse, firstColumns func() ([]columnJSON, error)) (*TableInfo, error) {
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

	columns := t.Schema.Columns
	if m.GetSchemaId() != firstSchemaID {
		var err error
		columns, err = firstColumns()
		if err != nil {
			return nil, err
		}
	}
	schema, err := schemaOf(columns)
	if err != nil {
		return nil, err
	}
	if _, err := countAdded(schema, t.Schema.Columns); err != nil {
		return nil, err
	}

	return &TableInfo{
		Path: path, ID: m.GetTableId(), SchemaID: firstSchemaID,
		Schema: schema, PrimaryKey: t.Schema.PrimaryKey, BucketKey: t.BucketKey, Buckets: t.Buckets,
		Properties: t.Properties, Custom: t.Custom, Comment: t.Comment,
	}, nil
}

func schemaOf(columns []columnJSON) (record.Schema, error) {
	if len(columns) == 0 {
		return nil, fmt.Errorf("%w: a schema has no columns", errProtocol)
	}
	var schema record.Schema
	for _, c := range columns {
		kind := slices.Index(typeNames, c.Type.Name)
		if kind <= int(record.NULL) {
			return nil, fmt.Errorf("column %q: type %q is %w", c.Name, c.Type.Name, ErrUnsupported)
		}
		notNull := c.Type.Nullable != nil && !*c.Type.Nullable
		schema = append(schema, record.Column{Name: c.Name, Kind: record.Kind(kind), NotNull: notNull})
	}
	return schema, nil
}

// countAdded returns how many columns a later schema has added to a table's first one. It returns
// [ErrUnsupported] for any other change, in case a future version of Fluss allows one.
func countAdded(first record.Schema, later []columnJSON) (int, error) {
	kept, err := schemaOf(later[:min(len(first), len(later))])
	if err != nil || !slices.Equal(kept, first) {
		return 0, fmt.Errorf("changing or dropping a column is %w", ErrUnsupported)
	}
	return len(later) - len(first), nil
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
