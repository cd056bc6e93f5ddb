package receipt_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/receipt"
)

// A receipt can be the result of a computation. Printing it omits the body.
func TestReceiptJSON(t *testing.T) {
	r := receipt.Receipt{
		Key: "order-1/charge", Digest: "d", Reference: "ch_1", By: "ada",
		Response: receipt.Response{Code: 201, Header: http.Header{"Request-Id": {"1"}}, Body: []byte("secret\x00")},
	}
	text, err := json.Marshal(&r)
	require.NoError(t, err)
	var again receipt.Receipt
	require.NoError(t, json.Unmarshal(text, &again))
	require.Equal(t, r, again)
	for _, verb := range []string{"%v", "%+v", "%#v", "%s"} {
		require.NotContains(t, fmt.Sprintf(verb, r), "secret")
		require.NotContains(t, fmt.Sprintf(verb, &r.Response), "secret")
	}
	require.NotContains(t, r.LogValue().String(), "secret")
	require.Equal(t, `receipt "ch_1" for "order-1/charge" (status 201, 7 bytes)`, r.String())
	r.Reference = ""
	require.Equal(t, `receipt for "order-1/charge" (status 201, 7 bytes)`, r.String())
}

func TestAs(t *testing.T) {
	failed := errors.New("held")
	for name, row := range map[string]struct {
		r    *receipt.Receipt
		err  error
		want error
		says string
	}{
		"an error":         {nil, failed, failed, "held"},
		"confirmed by ada": {&receipt.Receipt{By: "ada", Reference: "ch_1"}, nil, receipt.ErrNoBody, `ada confirmed it, with reference "ch_1"`},
		"found by name":    {&receipt.Receipt{Reference: "ch_1"}, nil, receipt.ErrNoBody, `reference "ch_1"`},
		"another type":     {&receipt.Receipt{Response: receipt.Response{Body: []byte(`[]`)}}, nil, nil, "request took effect, but its response can't be decoded as map[string]int"},
		"nothing":          {nil, nil, nil, "receipt is nil"},
	} {
		_, err := receipt.As[map[string]int](row.r, row.err)
		require.ErrorContains(t, err, row.says, name)
		if row.want != nil {
			require.ErrorIs(t, err, row.want, name)
		}
	}
}
