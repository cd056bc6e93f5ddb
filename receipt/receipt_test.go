package receipt_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
)

// No way of printing or logging shows a body, even inside another value.
func TestBodiesHidden(t *testing.T) {
	const secret, inBase64 = "4111-1111", "NDExMS0xMTEx"
	resp := receipt.Response{StatusCode: 201, Body: []byte(secret)}
	r := receipt.Receipt{Key: "order-1/charge", Reference: "ch_1", Response: resp}
	request := receipt.Request{Intent: intent.Intent{Payload: []byte(secret)}, Pending: &r}
	failure := &receipt.ResponseError{Response: resp, Err: receipt.ErrRejected}
	for _, value := range []any{
		resp, &resp, r, &r, request, &request, failure, *failure,
		[]receipt.Receipt{r},
		[]*receipt.Receipt{&r},
		[]receipt.Response{resp},
		[]receipt.Request{request},
		[]error{failure},
		map[string]receipt.Receipt{"a": r},
		map[string]*receipt.Receipt{"a": &r},
		map[string]any{"a": []any{resp, request}},
		struct{ R receipt.Receipt }{r},
	} {
		var out strings.Builder
		slog.New(slog.NewJSONHandler(&out, nil)).Info("done", "value", value)
		slog.New(slog.NewTextHandler(&out, nil)).Info("done", "value", value)
		fmt.Fprintf(&out, "%v %+v %#v", value, value, value)
		for _, form := range []string{secret, inBase64, "52 49 49 49", "0x34, 0x31"} {
			require.NotContains(t, out.String(), form, "%T", value)
		}
	}
}

func TestReceiptString(t *testing.T) {
	r := receipt.Receipt{Key: "order-1/charge", Reference: "ch_1", StatusCode: 201, Body: []byte("secret")}
	require.Equal(t, `receipt "ch_1" for "order-1/charge" (status 201, 6 bytes)`, r.String())
	require.Equal(t, "receipt (status 0, 0 bytes)", receipt.Receipt{}.String())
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
		"another type":     {&receipt.Receipt{Body: []byte(`[]`)}, nil, nil, "request took effect, but its response can't be decoded as map[string]int"},
		"nothing":          {nil, nil, nil, "receipt is nil"},
	} {
		_, err := receipt.As[map[string]int](row.r, row.err)
		require.ErrorContains(t, err, row.says, name)
		if row.want != nil {
			require.ErrorIs(t, err, row.want, name)
		}
	}
}

func TestAsErrorOmitsData(t *testing.T) {
	type line struct {
		Amount int8           `json:"amount,omitzero"`
		Shares map[string]int `json:"shares"`
	}
	type order struct {
		Lines  []*line
		ByUser map[string]line
		ByID   map[int]int
	}

	for body, want := range map[string]string{
		`{"lines":[{"shares":{"ann@example.com":"5"}}]}`: `string into int in the field "Lines.shares"`,
		`{"lines":[{},{"amount":4111111111111111}]}`:     `number into int8 in the field "Lines.amount"`,
		`{"byuser":{"ann@example.com":{"amount":true}}}`: `bool into int8 in the field "ByUser"`,
		`{"byid":{"ann@example.com":1}}`:                 `number into int in the field "ByID"`,
	} {
		_, err := receipt.As[order](&receipt.Receipt{Body: []byte(body)}, nil)
		require.EqualError(t, err, "request took effect, but its response can't be decoded as receipt_test.order: json: cannot unmarshal "+want)
		require.ErrorAs(t, err, new(*json.UnmarshalTypeError))
	}
}
