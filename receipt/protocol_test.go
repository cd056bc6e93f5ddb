package receipt_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/httpcall"
	"github.com/intentlog/intentlog/receipt"
)

const asJSON = "application/json; charset=utf-8"

// asked is the request of all documents in these tests.
var asked = receipt.Request{Key: "job/1", Intent: intent.Intent{Action: "job/1", Method: "POST", Target: "t", Path: "/effects", Payload: []byte("x")}}

// document returns a response body of the protocol.
func document(r *receipt.Receipt, err error) string {
	w := httptest.NewRecorder()
	receipt.Respond(w, "job/1", r, err)
	return w.Body.String()
}

var (
	exists    = document(&receipt.Receipt{Digest: intent.Digest([]byte("x")), Reference: "effect-1"}, nil)
	otherwise = document(&receipt.Receipt{Digest: intent.Digest([]byte("y")), Reference: "effect-1"}, nil)
	absent    = document(nil, receipt.ErrAbsent)
	inFlight  = document(nil, receipt.ErrInFlight)
	conflict  = document(nil, receipt.ErrConflict)
	rejected  = document(nil, fmt.Errorf("%w: sold out", receipt.ErrRejected))
)

// service returns a client of a service that always sends the same response.
func service(t *testing.T, status int, contentType, body string, asked *int) (*httpcall.Service, receipt.Contract) {
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		*asked++
		if r.Method == http.MethodGet && r.URL.Path != "/receipts/job/1" {
			status = 500
		}
		w.Header().Set("Location", "/elsewhere") // relevant for redirects only
		w.Header().Set("Content-Type", contentType)
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}))
	t.Cleanup(srv.Close)
	c := receipt.Protocol("/receipts/", time.Hour)
	require.NoError(t, c.Check())
	s := &httpcall.Service{Base: srv.URL, Contract: c}
	require.NoError(t, s.Check())
	return s, c
}

func TestProtocolLookupEscapesKey(t *testing.T) {
	var asked string
	get := func(_ context.Context, path string) (receipt.Response, error) {
		asked = path
		return receipt.Response{}, io.EOF
	}
	_, _ = receipt.Protocol("/receipts/", time.Hour).Lookup(t.Context(), receipt.Request{Key: "shop/order#1?a", Get: get})
	require.Equal(t, "/receipts/shop/order%231%3Fa", asked)
}

// Each row is a server's response to a lookup, with the outcome that it proves.
func TestProtocolLookup(t *testing.T) {
	for name, row := range map[string]struct {
		status      int
		contentType string
		body        string
		kind        decide.Proof
		reason      receipt.Reason
	}{
		"committed":                           {200, asJSON, exists, decide.Confirmed, ""},
		"absent":                              {404, asJSON, absent, decide.Absent, ""},
		"in flight":                           {202, asJSON, inFlight, decide.InFlight, ""},
		"401":                                 {401, asJSON, "{}", decide.Unknown, receipt.ReasonAuth},
		"403":                                 {403, asJSON, "{}", decide.Unknown, receipt.ReasonAuth},
		"407":                                 {407, asJSON, "{}", decide.Unknown, receipt.ReasonAuth},
		"408":                                 {408, asJSON, "{}", decide.Unknown, receipt.ReasonTransport},
		"429":                                 {429, asJSON, "{}", decide.Unknown, receipt.ReasonThrottled},
		"500":                                 {500, asJSON, "{}", decide.Unknown, receipt.ReasonTransport},
		"503":                                 {503, asJSON, "{}", decide.Unknown, receipt.ReasonTransport},
		"absent with status 401":              {401, asJSON, absent, decide.Unknown, receipt.ReasonUnexpectedResponse},
		"committed with status 500":           {500, asJSON, exists, decide.Unknown, receipt.ReasonUnexpectedResponse},
		"redirect":                            {302, asJSON, absent, decide.Unknown, receipt.ReasonUnexpectedResponse},
		"not modified":                        {304, "", "", decide.Unknown, receipt.ReasonUnexpectedResponse},
		"bare 404":                            {404, "", "", decide.Unknown, receipt.ReasonUnexpectedResponse},
		"proxy page 404":                      {404, "text/html", "<html>not found</html>", decide.Unknown, receipt.ReasonUnexpectedResponse},
		"document sent as html":               {404, "text/html", absent, decide.Unknown, receipt.ReasonUnexpectedResponse},
		"login page 200":                      {200, "text/html", "<html>log in</html>", decide.Unknown, receipt.ReasonUnexpectedResponse},
		"410":                                 {410, asJSON, absent, decide.Unknown, receipt.ReasonUnexpectedResponse},
		"204":                                 {204, "", "", decide.Unknown, receipt.ReasonUnexpectedResponse},
		"another version":                     {200, asJSON, strings.Replace(exists, "receipt/1", "receipt/2", 1), decide.Unknown, receipt.ReasonUnexpectedResponse},
		"absent in another version":           {404, asJSON, strings.Replace(absent, "receipt/1", "receipt/2", 1), decide.Unknown, receipt.ReasonUnexpectedResponse},
		"no version":                          {404, asJSON, `{"action_id":"job/1","state":"absent"}`, decide.Unknown, receipt.ReasonUnexpectedResponse},
		"about another action":                {404, asJSON, strings.Replace(absent, "job/1", "job/2", 1), decide.Unknown, receipt.ReasonUnexpectedResponse},
		"committed with the status of absent": {404, asJSON, exists, decide.Unknown, receipt.ReasonUnexpectedResponse},
		"absent with the status of committed": {200, asJSON, absent, decide.Unknown, receipt.ReasonUnexpectedResponse},
		"status 201":                          {201, asJSON, exists, decide.Unknown, receipt.ReasonUnexpectedResponse},
		"in flight as a conflict":             {409, asJSON, inFlight, decide.Unknown, receipt.ReasonUnexpectedResponse},
		"conflict":                            {409, asJSON, conflict, decide.Unknown, receipt.ReasonUnexpectedResponse},
		"receipt for another action":          {200, asJSON, strings.Replace(exists, `"receipt":{"action_id":"job/1"`, `"receipt":{"action_id":"job/2"`, 1), decide.Unknown, receipt.ReasonUnexpectedResponse},
		"receipt of another payload":          {200, asJSON, otherwise, decide.Unknown, receipt.ReasonUnexpectedResponse},
		"receipt of no payload":               {200, asJSON, document(&receipt.Receipt{Reference: "1"}, nil), decide.Unknown, receipt.ReasonUnexpectedResponse},
		"committed without a receipt":         {200, asJSON, strings.Replace(absent, "absent", "committed", 1), decide.Unknown, receipt.ReasonUnexpectedResponse},
		"absent with a receipt":               {404, asJSON, strings.Replace(exists, "committed", "absent", 1), decide.Unknown, receipt.ReasonUnexpectedResponse},
		"oversized":                           {200, asJSON, exists + strings.Repeat(" ", 17<<20), decide.Unknown, receipt.ReasonUnexpectedResponse},
		"not JSON":                            {200, asJSON, exists[:40], decide.Unknown, receipt.ReasonUnexpectedResponse},
		"null":                                {404, asJSON, "null", decide.Unknown, receipt.ReasonUnexpectedResponse},
		"a key twice":                         {404, asJSON, `{"state":"committed",` + absent[1:], decide.Unknown, receipt.ReasonUnexpectedResponse},
		"a key twice in another case":         {404, asJSON, `{"State":"committed",` + absent[1:], decide.Unknown, receipt.ReasonUnexpectedResponse},
		"a receipt's key in another case":     {200, asJSON, strings.Replace(exists, `"reference"`, `"Reference"`, 1), decide.Unknown, receipt.ReasonUnexpectedResponse},
		"an unknown field":                    {404, asJSON, `{"except":"not",` + absent[1:], decide.Unknown, receipt.ReasonUnexpectedResponse},
		"an unknown state":                    {404, asJSON, strings.Replace(absent, `"absent"`, `"gone"`, 1), decide.Unknown, receipt.ReasonUnexpectedResponse},
	} {
		t.Run(name, func(t *testing.T) {
			n := 0
			s, c := service(t, row.status, row.contentType, row.body, &n)
			r := asked
			r.Get = func(ctx context.Context, path string) (receipt.Response, error) { return s.Get(ctx, asked, nil, path) }
			got, err := c.Lookup(t.Context(), r)
			f := decide.OfLookup(c, r, got, err)
			require.Equal(t, row.kind, f.Proof, f.Message())
			if row.kind == decide.Unknown {
				require.Equal(t, row.reason, f.Reason, f.Message())
			}
			require.Equal(t, 1, n, "never followed, never repeated")
			if row.kind == decide.Confirmed {
				require.Equal(t, "effect-1", f.Receipt.Reference)
				require.Equal(t, row.body, string(f.Receipt.Body))
			}
		})
	}
}

// Each row is a response to the request itself.
func TestProtocolResponse(t *testing.T) {
	for _, row := range []struct {
		status int
		body   string
		result decide.Proof
		reason receipt.Reason
	}{
		{200, exists, decide.Confirmed, ""},
		{201, exists, decide.Confirmed, ""},
		{200, otherwise, decide.Unknown, receipt.ReasonUnexpectedResponse},
		{409, conflict, decide.Conflict, receipt.ReasonConflict},
		{409, inFlight, decide.InFlight, receipt.ReasonInFlight},
		{202, inFlight, decide.InFlight, receipt.ReasonInFlight},
		{422, rejected, decide.Rejected, receipt.ReasonRetryRejected},
		{404, absent, decide.Unknown, receipt.ReasonUnexpectedResponse},
		{400, rejected, decide.Unknown, receipt.ReasonUnexpectedResponse},
		{400, "", decide.Unknown, receipt.ReasonUnexpectedResponse},
		{200, "<html>", decide.Unknown, receipt.ReasonUnexpectedResponse},
		{403, "", decide.Unknown, receipt.ReasonAuth},
		{503, "", decide.Unknown, receipt.ReasonTransport},
		{503, rejected, decide.Unknown, receipt.ReasonUnexpectedResponse},
		{303, exists, decide.Unknown, receipt.ReasonUnexpectedResponse},
	} {
		n := 0
		s, _ := service(t, row.status, asJSON, row.body, &n)
		prepared, err := s.Prepare(t.Context(), httpcall.Outgoing{Request: asked})
		require.NoError(t, err)
		a, _ := s.Send(t.Context(), prepared, asked)
		require.Equal(t, row.result, a.Proof, "%d %s: %s", row.status, row.body, a.Message())
		require.Equal(t, row.reason, a.Reason, "%d %s", row.status, row.body)
		if row.result == decide.Rejected {
			require.Contains(t, a.Message(), "sold out")
		}
	}
}

func TestProtocolUnknownOutcome(t *testing.T) {
	w := httptest.NewRecorder()
	receipt.Respond(w, "job/1", nil, errors.New("the database is down"))
	require.Equal(t, 503, w.Code)
	require.Empty(t, w.Body.String())
}
