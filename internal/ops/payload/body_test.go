package payload

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/ops/display"
)

const nested = ` { "to" : "A \"}\" \u0026 B\\", "none":null, "lines":[{"price":"NaN"},[],{},-1.50e2 ,true],"}":"null","total":7.10}`

func TestFields(t *testing.T) {
	fields := Fields(intent.Intent{Payload: []byte(nested)})
	var got []string
	for _, f := range fields {
		got = append(got, f.Name+"="+f.Value)
	}
	require.Equal(t, []string{`to=A "}" & B\`, "lines.1.price=NaN", "lines.4=-1.50e2", "lines.5=true", "}=null", "total=7.10"}, got)
	require.Equal(t, "7.10", AmountOf(fields).Value)
}

func FuzzFields(f *testing.F) {
	f.Add([]byte(nested))
	f.Add([]byte(`{"a":[[` + strings.Repeat("1,", 50) + `1]],"b":2}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		for _, field := range Fields(intent.Intent{Payload: body}) {
			require.Equal(t, display.Plain(field.Name+field.Value), field.Name+field.Value)
		}
	})
}
