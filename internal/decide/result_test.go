package decide

import (
	"errors"
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
)

// Results that contradict themselves, or that are about another request, prove nothing.
func TestInterpret(t *testing.T) {
	contract := receipt.Contract{Reference: "id", ParseObject: receipt.ByField("state", map[string]error{"paid": nil, "failed": receipt.ErrRejected})}
	r := receipt.Request{Key: "order/charge", Intent: intent.Intent{Payload: []byte("1")}}
	found := &receipt.Receipt{Reference: "ch_1"}
	object := func(text string) *receipt.Receipt {
		return &receipt.Receipt{Body: []byte(text)}
	}
	for name, row := range map[string]struct {
		got          *receipt.Receipt
		err          error
		send, lookup Proof
	}{
		"receipt":                 {found, nil, Confirmed, Confirmed},
		"nothing":                 {nil, nil, Confirmed, Unknown},
		"no reference":            {&receipt.Receipt{}, nil, Confirmed, Unknown},
		"own key":                 {&receipt.Receipt{Key: r.Key}, nil, Confirmed, Confirmed},
		"another key":             {&receipt.Receipt{Key: "other/charge"}, nil, Unknown, Unknown},
		"another digest":          {&receipt.Receipt{Reference: "ch_1", Digest: intent.Digest(nil)}, nil, Unknown, Unknown},
		"endless reference":       {&receipt.Receipt{Reference: strings.Repeat("x", 2000)}, nil, Unknown, Unknown},
		"paid object":             {object(`{"id":1,"state":"paid"}`), nil, Confirmed, Confirmed},
		"failed object":           {object(`{"id":1,"state":"failed"}`), nil, Rejected, Rejected},
		"strange object":          {object(`{"id":1}`), nil, Unknown, Unknown},
		"pending":                 {found, receipt.ErrPending, Pending, Pending},
		"rejected":                {nil, fmt.Errorf("declined: %w", receipt.ErrRejected), Rejected, Rejected},
		"another key's rejection": {&receipt.Receipt{Key: "other/charge"}, receipt.ErrRejected, Unknown, Unknown},
		"absent":                  {nil, receipt.ErrAbsent, Unknown, Absent},
		"absent with a receipt":   {found, receipt.ErrAbsent, Unknown, Unknown},
		"unprocessed":             {nil, receipt.ErrUnprocessed, Unprocessed, Unknown},
		"unprocessed, but found":  {found, receipt.ErrUnprocessed, Unknown, Unknown},
		"rejected and in flight":  {nil, errors.Join(receipt.ErrRejected, receipt.ErrInFlight), InFlight, InFlight},
		"any other error":         {found, errReset, Unknown, Unknown},
	} {
		c := contract
		if row.got == nil || row.got.Body == nil {
			c.ParseObject = nil
		}
		require.Equal(t, row.send, OfSend(c, r, row.got, row.err).Proof, name)
		require.Equal(t, row.lookup, OfLookup(c, r, row.got, row.err).Proof, name)
	}

	require.Equal(t, Unknown, OfLookup(contract, r, found, nil).Proof, "ParseObject needs a body")
	require.Equal(t, &receipt.Receipt{Reference: "ch_1"}, found, "the caller's receipt is not modified")
	require.Equal(t, receipt.ReasonUnexpectedResponse, OfSend(contract, r, nil, receipt.ReasonCanceled).Reason, "not a caller's reason")
}

func TestClip(t *testing.T) {
	require.Equal(t, "a?[2J?b?", Clip("a\x1b[2J\nb\xff"))
	require.Equal(t, strings.Repeat("€", 85), Clip(strings.Repeat("€", 100)))
}

func TestErrorTextHidesRelativeURL(t *testing.T) {
	err := &url.Error{Op: "Post", URL: "/bot1:secret/send", Err: errors.New("stopped after 10 redirects")}
	require.Equal(t, `Post "xxxxx": stopped after 10 redirects`, ErrorText(err, ""))
}
