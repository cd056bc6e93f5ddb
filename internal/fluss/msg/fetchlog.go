package msg

import "github.com/intentlog/intentlog/internal/fluss/wire"

// FetchLogRequest reads the log of buckets from their leader. MinBytes is always sent,
// because the server ignores MaxWaitMs without it.
type FetchLogRequest struct {
	FollowerID int32 // -1 for a client
	MaxBytes   int32
	Tables     []FetchLogTable
	MaxWaitMs  int32
	MinBytes   int32
}

// Key implements Request.
func (*FetchLogRequest) Key() Key { return KeyFetchLog }

// Append implements Message.
func (m *FetchLogRequest) Append(b []byte) []byte {
	b = wire.AppendInt32(b, 1, m.FollowerID)
	b = wire.AppendInt32(b, 2, m.MaxBytes)
	for i := range m.Tables {
		b = nested(b, 3, &m.Tables[i])
	}
	b = wire.AppendInt32(b, 4, m.MaxWaitMs)
	return wire.AppendInt32(b, 5, m.MinBytes)
}

// Decode implements Message.
func (m *FetchLogRequest) Decode(b []byte) error {
	*m = FetchLogRequest{}
	r := newReader(b)
	for f := r.Next(); f != 0; f = r.Next() {
		switch f {
		case 1:
			m.FollowerID = r.Int32()
		case 2:
			m.MaxBytes = r.Int32()
		case 3:
			var t FetchLogTable
			r.Check(t.Decode(r.Message()))
			m.Tables = append(m.Tables, t)
		case 4:
			m.MaxWaitMs = r.Int32()
		case 5:
			m.MinBytes = r.Int32()
		}
	}
	return r.Done(1, 2)
}

// FetchLogTable selects buckets of one table. This client uses no projection, but the
// flag is a required field.
type FetchLogTable struct {
	TableID int64
	Buckets []FetchLogBucket
}

// Append implements Message.
func (m *FetchLogTable) Append(b []byte) []byte {
	b = wire.AppendInt64(b, 1, m.TableID)
	b = wire.AppendBool(b, 2, false)
	for i := range m.Buckets {
		b = nested(b, 4, &m.Buckets[i])
	}
	return b
}

// Decode implements Message.
func (m *FetchLogTable) Decode(b []byte) error {
	*m = FetchLogTable{}
	r := newReader(b)
	for f := r.Next(); f != 0; f = r.Next() {
		switch f {
		case 1:
			m.TableID = r.Int64()
		case 4:
			var k FetchLogBucket
			r.Check(k.Decode(r.Message()))
			m.Buckets = append(m.Buckets, k)
		}
	}
	return r.Done(1, 2)
}

// FetchLogBucket asks for one bucket from Offset on.
type FetchLogBucket struct {
	Bucket   int32
	Offset   int64
	MaxBytes int32 // the first batch is complete even if it is larger
}

// Append implements Message.
func (m *FetchLogBucket) Append(b []byte) []byte {
	b = wire.AppendInt32(b, 2, m.Bucket)
	b = wire.AppendInt64(b, 3, m.Offset)
	return wire.AppendInt32(b, 4, m.MaxBytes)
}

// Decode implements Message.
func (m *FetchLogBucket) Decode(b []byte) error {
	*m = FetchLogBucket{}
	r := newReader(b)
	for f := r.Next(); f != 0; f = r.Next() {
		switch f {
		case 2:
			m.Bucket = r.Int32()
		case 3:
			m.Offset = r.Int64()
		case 4:
			m.MaxBytes = r.Int32()
		}
	}
	return r.Done(2, 3, 4)
}

// FetchLogResponse carries a slice of the log per bucket.
type FetchLogResponse struct {
	Tables []FetchLogTableResult
}

// Append implements Message.
func (m *FetchLogResponse) Append(b []byte) []byte { return appendAll(b, m.Tables) }

// Decode implements Message.
func (m *FetchLogResponse) Decode(b []byte) (err error) {
	m.Tables, err = decodeAll(b, m.Tables[:0])
	return err
}

// FetchLogTableResult is the response for one table.
type FetchLogTableResult struct {
	TableID int64
	Buckets []FetchLogResult
}

// Append implements Message.
func (m *FetchLogTableResult) Append(b []byte) []byte {
	b = wire.AppendInt64(b, 1, m.TableID)
	for i := range m.Buckets {
		b = nested(b, 2, &m.Buckets[i])
	}
	return b
}

// Decode implements Message.
func (m *FetchLogTableResult) Decode(b []byte) error {
	*m = FetchLogTableResult{}
	r := newReader(b)
	for f := r.Next(); f != 0; f = r.Next() {
		switch f {
		case 1:
			m.TableID = r.Int64()
		case 2:
			var k FetchLogResult
			r.Check(k.Decode(r.Message()))
			m.Buckets = append(m.Buckets, k)
		}
	}
	return r.Done(1)
}

// FetchLogResult is the response for one bucket. Records is a raw slice of the log:
// its first batch may begin before the offset asked for and its last may be cut off.
type FetchLogResult struct {
	Bucket int32
	Failure
	HighWatermark int64      // exclusive end of what is committed; -1 when absent
	Remote        *RemoteLog // set when the offset must be read from remote storage
	Records       []byte
}

// Append implements Message.
func (m *FetchLogResult) Append(b []byte) []byte {
	b = wire.AppendInt32(b, 2, m.Bucket)
	b = m.append(b, 3, 4)
	b = wire.AppendInt64(b, 5, m.HighWatermark)
	b = wire.AppendInt64(b, 6, 0) // log_start_offset, never filled by a server
	if m.Remote != nil {
		b = nested(b, 7, m.Remote)
	}
	if m.Records != nil {
		b = wire.AppendBytes(b, 8, m.Records)
	}
	return b
}

// Decode implements Message.
func (m *FetchLogResult) Decode(b []byte) error {
	*m = FetchLogResult{HighWatermark: -1}
	r := newReader(b)
	for f := r.Next(); f != 0; f = r.Next() {
		switch f {
		case 2:
			m.Bucket = r.Int32()
		case 3:
			m.Code = Code(r.Int32())
		case 4:
			m.Message = r.String()
		case 5:
			m.HighWatermark = r.Int64()
		case 7:
			m.Remote = new(RemoteLog)
			r.Check(m.Remote.Decode(r.Message()))
		case 8:
			m.Records = r.Bytes()
		}
	}
	return r.Done(2)
}

// RemoteLog locates the log from the requested offset on. Its segments are consecutive
// files named DIR/ID/START.log, where START has twenty digits.
type RemoteLog struct {
	Dir      string
	Segments []RemoteSegment
	FirstPos int32 // position in the first segment of a batch at or before the offset
}

// Append implements Message.
func (m *RemoteLog) Append(b []byte) []byte {
	b = wire.AppendString(b, 1, m.Dir)
	for i := range m.Segments {
		b = nested(b, 3, &m.Segments[i])
	}
	return wire.AppendInt32(b, 4, m.FirstPos)
}

// Decode implements Message.
func (m *RemoteLog) Decode(b []byte) error {
	*m = RemoteLog{}
	r := newReader(b)
	for f := r.Next(); f != 0; f = r.Next() {
		switch f {
		case 1:
			m.Dir = r.String()
		case 3:
			var s RemoteSegment
			r.Check(s.Decode(r.Message()))
			m.Segments = append(m.Segments, s)
		case 4:
			m.FirstPos = r.Int32()
		}
	}
	return r.Done(1)
}

// RemoteSegment is a file of a RemoteLog.
type RemoteSegment struct {
	ID         string
	Start, End int64 // offsets; End is exclusive
	Size       int32 // in bytes
}

// Append implements Message.
func (m *RemoteSegment) Append(b []byte) []byte {
	b = wire.AppendString(b, 1, m.ID)
	b = wire.AppendInt64(b, 2, m.Start)
	b = wire.AppendInt64(b, 3, m.End)
	return wire.AppendInt32(b, 4, m.Size)
}

// Decode implements Message.
func (m *RemoteSegment) Decode(b []byte) error {
	*m = RemoteSegment{}
	r := newReader(b)
	for f := r.Next(); f != 0; f = r.Next() {
		switch f {
		case 1:
			m.ID = r.String()
		case 2:
			m.Start = r.Int64()
		case 3:
			m.End = r.Int64()
		case 4:
			m.Size = r.Int32()
		}
	}
	return r.Done(1, 2, 3, 4)
}
