package fluss

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/fluss/wire"
)

const validTable = `{"version":1,"schema":{"version":1,"columns":[{"name":"job_id","data_type":{"type":"STRING","nullable":false}}],` +
	`"primary_key":["job_id"]},"partition_key":[],"bucket_key":["job_id"],"bucket_count":3,"properties":{},"custom_properties":{}}`

func TestParseTable(t *testing.T) {
	info, err := parseTable(Path{}, &wire.TableInfoResponse{Json: []byte(validTable)})
	require.NoError(t, err)
	require.JSONEq(t, validTable, string(info.json()))
	for change, want := range map[[2]string]error{
		{"STRING", "MAP"}: ErrUnsupported,
		{"STRING", ""}:    ErrUnsupported,
		{`"partition_key":[]`, `"partition_key":["a"]`}: ErrUnsupported,
		{":3", ":0"}:           errProtocol,
		{":3", ":2000000000"}:  errProtocol,
		{`"columns"`, `"any"`}: errProtocol,
		{"{", ""}:              errProtocol,
	} {
		_, err := parseTable(Path{}, &wire.TableInfoResponse{Json: []byte(strings.Replace(validTable, change[0], change[1], 1))})
		require.ErrorIs(t, err, want, change)
	}
}

func FuzzParseTable(f *testing.F) {
	f.Add([]byte(validTable))
	f.Add([]byte(`{"schema":null,"bucket_count":1048577}`))
	f.Fuzz(func(t *testing.T, doc []byte) {
		info, err := parseTable(Path{}, &wire.TableInfoResponse{Json: doc})
		if err != nil {
			return
		}
		again, err := parseTable(Path{}, &wire.TableInfoResponse{Json: info.json()})
		require.NoError(t, err)
		require.Equal(t, info.Schema, again.Schema)
	})
}
