package flusstest

import (
	"encoding/binary"
	"encoding/json"
	"net/netip"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/record"
	"github.com/intentlog/intentlog/internal/fluss/wire"
)

// requests maps each API to the type of its request. APIs with an empty request are left out.
var requests = map[wire.API]proto.Message{
	wire.API_API_VERSIONS: &wire.APIVersionsRequest{}, wire.API_AUTHENTICATE: &wire.AuthenticateRequest{},
	wire.API_CREATE_DATABASE: &wire.CreateDatabaseRequest{}, wire.API_CREATE_TABLE: &wire.CreateTableRequest{},
	wire.API_DROP_TABLE: &wire.DropTableRequest{}, wire.API_GET_TABLE_INFO: &wire.TableInfoRequest{},
	wire.API_GET_METADATA: &wire.MetadataRequest{}, wire.API_INIT_WRITER: &wire.InitWriterRequest{},
	wire.API_PRODUCE_LOG: &wire.ProduceLogRequest{}, wire.API_FETCH_LOG: &wire.FetchLogRequest{},
	wire.API_PUT_KV: &wire.PutKVRequest{}, wire.API_LOOKUP: &wire.LookupRequest{},
	wire.API_GET_TABLE_SCHEMA: &wire.TableSchemaRequest{}, wire.API_ALTER_TABLE: &wire.AlterTableRequest{},
	wire.API_LIST_OFFSETS: &wire.ListOffsetsRequest{}, wire.API_LIMIT_SCAN: &wire.LimitScanRequest{},
}

func newRequest(api wire.API) proto.Message {
	if m, ok := requests[api]; ok {
		return proto.Clone(m)
	}
	return &wire.Empty{}
}

// serves reports whether this kind of server handles an API.
func (n *node) serves(api wire.API) bool {
	switch api {
	case wire.API_CREATE_DATABASE, wire.API_CREATE_TABLE, wire.API_ALTER_TABLE, wire.API_DROP_TABLE:
		return !n.tablet
	case wire.API_PRODUCE_LOG, wire.API_FETCH_LOG, wire.API_PUT_KV, wire.API_LOOKUP, wire.API_LIST_OFFSETS,
		wire.API_INIT_WRITER, wire.API_LIMIT_SCAN:
		return n.tablet
	}
	return true
}

func (n *node) message() *wire.MetadataResponse_Server {
	addr := netip.MustParseAddrPort(n.addr)
	return &wire.MetadataResponse_Server{Id: &n.id, Host: new(addr.Addr().String()), Port: new(int32(addr.Port()))}
}

func refusal(code wire.Code) proto.Message { return &wire.ErrorResponse{Code: &code} }

func pathOf(p *wire.TablePath) fluss.Path {
	return fluss.Path{Database: p.GetDatabase(), Table: p.GetTable()}
}

// apply executes a request and returns its response. If code isn't NONE, it executes nothing and
// reports that code for the request's bucket. The client never names more than one bucket.
func (c *fakeConn) apply(req Request, code wire.Code) proto.Message {
	f := c.fake
	f.mu.Lock()
	defer f.mu.Unlock()
	if m, ok := req.Message.(*wire.AuthenticateRequest); ok {
		user, password, _ := strings.Cut(strings.TrimPrefix(string(m.Token), "\x00"), "\x00")
		want, known := f.opts.Users[user]
		c.authenticated = known && password == want && m.GetMechanism() == "PLAIN"
	}
	if f.opts.Users != nil && !c.authenticated && req.API != wire.API_API_VERSIONS {
		return refusal(wire.Code_AUTHENTICATION)
	}
	// find returns a bucket, or sets code to the reason why the server can't use it.
	find := func(tableID int64, bucket int32) *fakeBucket {
		if code != wire.Code_NONE {
			return nil
		}
		for _, t := range f.tables {
			if t.id != tableID {
				continue
			}
			// A real server doesn't check the leadership for offsets either.
			if b := t.buckets[bucket]; b.leader == c.node.id || req.API == wire.API_LIST_OFFSETS {
				return b
			}
			code = wire.Code_NOT_LEADER_OR_FOLLOWER
			return nil
		}
		code = wire.Code_UNKNOWN_TABLE_OR_BUCKET
		return nil
	}
	nowMS := time.Now().Add(f.skew).UnixMilli()

	switch m := req.Message.(type) {
	case *wire.ProduceLogRequest:
		result := &wire.WriteResponse_Result{Bucket: m.Batches[0].Bucket, Code: &code}
		if b := find(m.GetTableId(), result.GetBucket()); b != nil {
			result.BaseOffset, code = b.produce(m.Batches[0].Records, nowMS)
		}
		return &wire.WriteResponse{Results: []*wire.WriteResponse_Result{result}}
	case *wire.PutKVRequest:
		result := &wire.WriteResponse_Result{Bucket: m.Batches[0].Bucket, Code: &code}
		if b := find(m.GetTableId(), result.GetBucket()); b != nil {
			code = b.put(m.Batches[0].Records)
		}
		return &wire.WriteResponse{Results: []*wire.WriteResponse_Result{result}}
	case *wire.FetchLogRequest: // unlike a real server, the fake doesn't wait for records
		table := m.Tables[0]
		asked := m.Tables[0].Buckets[0]
		result := &wire.FetchLogResponse_Result{Bucket: asked.Bucket, Code: &code}
		if b := find(table.GetTableId(), asked.GetBucket()); b != nil {
			result.Records, code = b.fetch(asked.GetOffset(), int(asked.GetMaxBytes()))
			result.HighWatermark = new(b.end)
		}
		return &wire.FetchLogResponse{Tables: []*wire.FetchLogResponse_Table{
			{TableId: table.TableId, Results: []*wire.FetchLogResponse_Result{result}},
		}}
	case *wire.ListOffsetsRequest:
		result := &wire.ListOffsetsResponse_Result{Bucket: &m.Buckets[0], Code: &code}
		switch b := find(m.GetTableId(), m.Buckets[0]); {
		case b == nil:
		case m.GetTimestampMs() > nowMS:
			code = wire.Code_INVALID_TIMESTAMP
		case m.GetKind() == wire.ListOffsetsRequest_EARLIEST:
			result.Offset = new(b.start)
		default:
			result.Offset = new(b.end)
		}
		return &wire.ListOffsetsResponse{Results: []*wire.ListOffsetsResponse_Result{result}}
	case *wire.LookupRequest:
		result := &wire.LookupResponse_Result{Bucket: m.Buckets[0].Bucket, Code: &code}
		if b := find(m.GetTableId(), result.GetBucket()); b != nil {
			for _, key := range m.Buckets[0].Keys {
				result.Values = append(result.Values, &wire.LookupResponse_Value{Row: b.rows[string(key)]})
			}
		}
		return &wire.LookupResponse{Results: []*wire.LookupResponse_Result{result}}
	case *wire.LimitScanRequest:
		response := &wire.LimitScanResponse{Code: &code}
		if b := find(m.GetTableId(), m.GetBucket()); b != nil {
			response.Records = b.scan()
		}
		return response
	}
	if code != wire.Code_NONE {
		return refusal(code)
	}
	return f.administer(c.node, req)
}

// administer executes a request that is not about a bucket.
func (f *Fake) administer(n *node, req Request) proto.Message {
	switch m := req.Message.(type) {
	case *wire.APIVersionsRequest:
		response := &wire.APIVersionsResponse{}
		for api := range wire.API_name {
			if n.serves(wire.API(api)) {
				response.Ranges = append(response.Ranges, &wire.APIVersionsResponse_Range{Api: new(wire.API(api)), Min: proto.Int32(0), Max: proto.Int32(1)})
			}
		}
		return response
	case *wire.MetadataRequest:
		return f.metadata(m)
	case *wire.CreateDatabaseRequest:
		f.databases[m.GetName()] = true
	case *wire.CreateTableRequest:
		return f.createTable(m)
	case *wire.DropTableRequest:
		delete(f.tables, pathOf(m.Path))
	case *wire.TableInfoRequest:
		t := f.tables[pathOf(m.Path)]
		if t == nil {
			return refusal(wire.Code_TABLE_NOT_EXIST)
		}
		return &wire.TableInfoResponse{TableId: new(t.id), SchemaId: new(int32(len(t.versions))), Json: t.versions[len(t.versions)-1]}
	case *wire.TableSchemaRequest:
		return f.tables[pathOf(m.Path)].schema(m.GetSchemaId())
	case *wire.AlterTableRequest:
		return f.tables[pathOf(m.Path)].alter(m)
	case *wire.InitWriterRequest:
		f.writer++
		return &wire.InitWriterResponse{WriterId: new(f.writer - 1)} // a cluster's first ID is 0
	}

	switch req.API {
	case wire.API_DESCRIBE_CLUSTER_CONFIGS:
		fetchWait := &wire.Setting{Key: new("log.replica.fetch.wait-max-time"), Value: new("10ms")} // as in a Cluster
		return &wire.ClusterConfigsResponse{Settings: []*wire.Setting{fetchWait}}
	case wire.API_GET_SECURITY_TOKEN:
		return &wire.SecurityTokenResponse{Scheme: new("file"), Token: []byte{}}
	}
	return &wire.Empty{}
}

func (f *Fake) metadata(m *wire.MetadataRequest) proto.Message {
	response := &wire.MetadataResponse{Coordinator: f.nodes[0].message()}
	for _, n := range f.nodes[1:] {
		if !n.down {
			response.Tablets = append(response.Tablets, n.message())
		}
	}

	for _, path := range m.Tables {
		t := f.tables[pathOf(path)]
		if t == nil {
			return refusal(wire.Code_UNKNOWN_SERVER_ERROR)
		}
		table := &wire.MetadataResponse_Table{Path: path, TableId: new(t.id)}
		for i, b := range t.buckets {
			bucket := &wire.MetadataResponse_Bucket{Bucket: new(int32(i)), Replicas: []int32{b.leader}}
			if !b.unknown {
				bucket.LeaderEpoch = new(b.epoch)
			}
			if b.leader >= 0 {
				bucket.Leader = new(b.leader)
			}
			table.Buckets = append(table.Buckets, bucket)
		}
		response.Tables = append(response.Tables, table)
	}
	return response
}

// lakeTableAlreadyExists is an error code that the client has no name for.
const lakeTableAlreadyExists wire.Code = 54

func (f *Fake) createTable(m *wire.CreateTableRequest) proto.Message {
	var d struct {
		Buckets    int               `json:"bucket_count"`
		Properties map[string]string `json:"properties"`
	}
	if json.Unmarshal(m.Json, &d) != nil || d.Buckets < 1 {
		return refusal(wire.Code_INVALID_TABLE)
	}

	// A real coordinator creates the lakehouse's table before it looks for the database, and keeps
	// that table if the request then fails. Iceberg refuses to create it twice, even if the request
	// says to ignore an existing table.
	if d.Properties["table.datalake.enabled"] == "true" {
		if f.lakeTables[pathOf(m.Path)] {
			return refusal(lakeTableAlreadyExists)
		}
		f.lakeTables[pathOf(m.Path)] = true
	}
	if !f.databases[m.Path.GetDatabase()] {
		return refusal(wire.Code_DATABASE_NOT_EXIST)
	}

	if f.tables[pathOf(m.Path)] == nil {
		t := &fakeTable{id: f.tableID, versions: [][]byte{m.Json}}
		for i := range d.Buckets {
			t.buckets = append(t.buckets, newFakeBucket(int32(i%f.opts.Tablets), 0))
		}
		f.tables[pathOf(m.Path)] = t
		f.tableID++
	}
	return &wire.Empty{}
}

// fakeTable is a table. Fake.mu guards it and its buckets.
type fakeTable struct {
	id       int64
	versions [][]byte // the table's JSON for each schema ID, starting at 1
	buckets  []*fakeBucket
}

func (t *fakeTable) schema(id int32) proto.Message {
	if t == nil || id < 1 || int(id) > len(t.versions) {
		return refusal(wire.Code_SCHEMA_NOT_EXIST)
	}
	var table struct {
		Schema json.RawMessage `json:"schema"`
	}
	if json.Unmarshal(t.versions[id-1], &table) != nil {
		return refusal(wire.Code_INVALID_TABLE)
	}
	return &wire.TableSchemaResponse{SchemaId: &id, Json: table.Schema}
}

// alter adds columns and sets properties. Like Fluss 1.0, it lets the TTL be changed.
func (t *fakeTable) alter(m *wire.AlterTableRequest) proto.Message {
	if t == nil {
		return refusal(wire.Code_TABLE_NOT_EXIST)
	}
	var table map[string]any
	if json.Unmarshal(t.versions[len(t.versions)-1], &table) != nil {
		return refusal(wire.Code_INVALID_TABLE)
	}

	for _, p := range m.Properties {
		group := "custom_properties"
		if strings.HasPrefix(p.GetKey(), "table.") {
			group = "properties"
		}
		table[group].(map[string]any)[p.GetKey()] = p.GetValue()
	}
	schema := table["schema"].(map[string]any)
	for _, c := range m.AddedColumns {
		schema["columns"] = append(schema["columns"].([]any), map[string]any{"name": c.GetName(), "data_type": json.RawMessage(c.TypeJson)})
	}
	altered, err := json.Marshal(table)
	if err != nil {
		return refusal(wire.Code_INVALID_TABLE)
	}

	if len(m.AddedColumns) > 0 {
		t.versions = append(t.versions, altered)
	} else {
		t.versions[len(t.versions)-1] = altered
	}
	return &wire.Empty{}
}

// fakeBucket holds a bucket's log, or its rows if the table has a primary key.
type fakeBucket struct {
	leader     int32
	epoch      int32
	unknown    bool // the coordinator doesn't know the table
	log        []logBatch
	start, end int64              // the offsets that can be read
	writers    map[int64][]stored // the last five batches of each writer
	rows       map[string][]byte  // schema ID and row, by encoded key
}

func newFakeBucket(leader, epoch int32) *fakeBucket {
	return &fakeBucket{leader: leader, epoch: epoch, writers: map[int64][]stored{}, rows: map[string][]byte{}}
}

type logBatch struct {
	base, end int64
	bytes     []byte
}

type stored struct {
	sequence int32
	base     int64
}

// admit applies the rules for writers. It returns the base offset of a batch, and whether it is
// new.
func (b *fakeBucket) admit(writer int64, sequence int32) (base int64, isNew bool, code wire.Code) {
	past := b.writers[writer]
	next := int32(0)
	for _, s := range past {
		if s.sequence == sequence {
			return s.base, false, wire.Code_NONE
		}
		next = s.sequence + 1
	}
	if sequence != next {
		return -1, false, wire.Code_OUT_OF_ORDER_SEQUENCE
	}
	b.writers[writer] = append(past[max(0, len(past)-4):], stored{sequence, b.end})
	return b.end, true, wire.Code_NONE
}

func (b *fakeBucket) produce(records []byte, nowMS int64) (*int64, wire.Code) {
	batch, _, err := record.Next(records)
	if err != nil {
		return nil, wire.Code_CORRUPT_MESSAGE
	}
	base, isNew, code := b.admit(batch.WriterID, batch.Sequence)
	if isNew {
		records = slices.Clone(records)
		record.Stamp(records, base, nowMS)
		b.push(base, batch.End-batch.Base, records)
	}
	return &base, code
}

func (b *fakeBucket) push(base, n int64, bytes []byte) {
	b.log = append(b.log, logBatch{base, base + n, bytes})
	b.end = base + n
}

func (b *fakeBucket) truncate(to int64) {
	for len(b.log) > 0 && b.log[len(b.log)-1].end > to {
		b.end = b.log[len(b.log)-1].base
		b.log = b.log[:len(b.log)-1]
	}
}

// fetch returns the log starting with the batch that contains an offset. That batch is always
// complete, but a later one may be truncated at the limit.
func (b *fakeBucket) fetch(offset int64, limit int) (log []byte, code wire.Code) {
	if offset < b.start || offset > b.end {
		return nil, wire.Code_LOG_OFFSET_OUT_OF_RANGE
	}
	for _, batch := range b.log {
		if batch.end <= offset {
			continue
		}
		if len(log) == 0 {
			limit = max(limit, len(batch.bytes))
		}
		log = append(log, batch.bytes...)
		if len(log) >= limit {
			return log[:limit], wire.Code_NONE
		}
	}
	return log, wire.Code_NONE
}

var le = binary.LittleEndian

// put applies a batch of record.EncodeChanges. The fake has no merge engines.
func (b *fakeBucket) put(batch []byte) wire.Code {
	_, isNew, code := b.admit(int64(le.Uint64(batch[12:])), int32(le.Uint32(batch[20:])))
	for rest := batch[28:]; isNew && len(rest) > 0; {
		change := rest[4 : 4+le.Uint32(rest)]
		rest = rest[4+len(change):]
		keySize, n := binary.Uvarint(change)
		key := string(change[n:][:keySize])
		row := change[n:][keySize:]
		if len(row) == 0 {
			delete(b.rows, key)
		} else {
			b.rows[key] = slices.Concat(batch[9:11], row)
		}
	}
	return code
}

// scan returns the rows as record.DecodeValues reads them.
func (b *fakeBucket) scan() []byte {
	values := le.AppendUint32([]byte{0}, uint32(len(b.rows)))
	for _, value := range b.rows {
		values = append(le.AppendUint32(values, uint32(len(value))), value...)
	}
	return append(le.AppendUint32(nil, uint32(len(values))), values...)
}
