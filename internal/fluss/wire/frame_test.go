package wire

import (
	"bytes"
	"encoding/hex"
	"io"
	"math"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/intentlog/intentlog/internal/test/alloctest"
)

func TestResponseRoundTrip(t *testing.T) {
	for kind, id := range map[Kind]int32{KindSuccess: -7, KindError: 7, KindFailure: 0} {
		frame, err := EncodeResponse(kind, id, &InitWriterResponse{WriterId: proto.Int64(5)})
		require.NoError(t, err)
		r := iotest.OneByteReader(bytes.NewReader(frame))
		got, err := ReadResponse(r)
		require.NoError(t, err)
		require.Equal(t, Response{kind, id, []byte{8, 5}}, got)
		_, err = ReadResponse(r)
		require.Equal(t, io.EOF, err)
		for n := 1; n < len(frame); n++ {
			_, err := ReadResponse(bytes.NewReader(frame[:n]))
			require.ErrorIs(t, err, io.ErrUnexpectedEOF, "%d bytes", n)
		}
	}
}

func TestRequestRoundTrip(t *testing.T) {
	name := strings.Repeat("x", 5<<20)
	frame, err := EncodeRequest(API_PRODUCE_LOG, 1, math.MinInt32, &Setting{Key: &name})
	require.NoError(t, err)
	require.Equal(t, "0050000d03f6000180000000", hex.EncodeToString(frame[:12]))
	got, err := ReadRequest(bytes.NewReader(frame))
	require.NoError(t, err)
	require.Equal(t, Request{API_PRODUCE_LOG, 1, math.MinInt32, frame[12:]}, got)
}

func TestFrameLengthLimit(t *testing.T) {
	for frame, says := range map[string]string{
		"\x7f\xff\xff\xff\x00":                 "2147483647",
		"\xff\xff\xff\xff\x00":                 "-1",
		"\x00\x00\x00\x00\x00":                 "length 0",
		"\x08\x00\x00\x01\x00":                 "134217729",
		"\x00\x00\x00\x02\x00\x00":             "request ID",
		"\x00\x00\x00\x05\x07\x00\x00\x00\x01": "kind 7",
		"\x15\x03\x01\x00\x02":                 "TLS",
		"\x16\x03\x01\x00\x02":                 "TLS",
		"HTTP/1.1 400":                         "web server",
	} {
		_, err := ReadResponse(strings.NewReader(frame))
		require.ErrorIs(t, err, ErrFrame)
		require.ErrorContains(t, err, says)
	}
	_, err := ReadRequest(bytes.NewReader([]byte{0, 0, 0, 7, 1, 2, 3, 4, 5, 6, 7}))
	require.ErrorIs(t, err, ErrFrame)
	alloctest.AtMost(t, 5<<20, func() {
		_, err = ReadResponse(strings.NewReader("\x08\x00\x00\x00\x00 and little more"))
	})
	require.ErrorIs(t, err, io.ErrUnexpectedEOF)
}

// golden has requests in the bytes that servers accept. Required fields are sent even if they
// are zero.
var golden = map[string]proto.Message{
	"08001000":     &FetchLogRequest_Table{TableId: proto.Int64(0), Projection: new(false)},
	"100018002000": &FetchLogRequest_Bucket{Bucket: proto.Int32(0), Offset: proto.Int64(0), MaxBytes: proto.Int32(0)},
	"08ffffffffffffffffff0110051809": &ProduceLogRequest{
		Acks: proto.Int32(-1), TableId: proto.Int64(5), TimeoutMs: proto.Int32(9),
	},
	"0a040a00120012001800": &CreateTableRequest{
		Path: &TablePath{Database: new(""), Table: new("")}, Json: []byte{}, IgnoreIfExists: new(false),
	},
	"100120002802": &LimitScanRequest{TableId: proto.Int64(1), Bucket: proto.Int32(0), Limit: proto.Int32(2)},
	"08ffffffffffffffffff01100118032a0100": &ListOffsetsRequest{
		FollowerId: proto.Int32(-1), Kind: ListOffsetsRequest_LATEST.Enum(), TableId: proto.Int64(3), Buckets: []int32{0},
	},
	"0a05504c41494e1200": &AuthenticateRequest{Mechanism: new("PLAIN"), Token: []byte{}},
}

func TestGoldenMessages(t *testing.T) {
	for want, m := range golden {
		got, err := proto.Marshal(m)
		require.NoError(t, err)
		require.Equal(t, want, hex.EncodeToString(got), "%T", m)
	}
}

// An absent offset must not read as offset 0, nor an unknown code as success.
func TestAbsentAndUnknownValues(t *testing.T) {
	var result WriteResponse_Result
	require.NoError(t, proto.Unmarshal([]byte{0x10, 0, 0x18, 99}, &result))
	require.EqualValues(t, -1, result.GetBaseOffset())
	require.EqualValues(t, 99, result.GetCode())
	require.EqualValues(t, -1, new(FetchLogResponse_Result).GetHighWatermark())
	require.EqualValues(t, -1, new(ListOffsetsResponse_Result).GetOffset())
	require.Error(t, proto.Unmarshal(nil, &InitWriterResponse{}))
}

func FuzzFrames(f *testing.F) {
	f.Add([]byte("\x00\x00\x00\x09\x00\x00\x00\x00\x01body"))
	f.Add([]byte("\x00\x00\x00\x05\x02body"))
	f.Add([]byte("HTTP/1.1 200 OK"))
	f.Fuzz(func(t *testing.T, b []byte) {
		for r := bytes.NewReader(b); ; {
			response, err := ReadResponse(r)
			if err != nil {
				return
			}
			require.Less(t, len(response.Body), len(b))
		}
	})
}

// FuzzMessages decodes its input as each message. What decodes must encode again.
func FuzzMessages(f *testing.F) {
	for digits := range golden {
		b, _ := hex.DecodeString(digits)
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		for i := range File_fluss_proto.Messages().Len() {
			messageType, err := protoregistry.GlobalTypes.FindMessageByName(File_fluss_proto.Messages().Get(i).FullName())
			require.NoError(t, err)
			if m := messageType.New().Interface(); proto.Unmarshal(b, m) == nil {
				_, err := EncodeResponse(KindSuccess, 1, m)
				require.NoError(t, err)
			}
		}
	})
}
