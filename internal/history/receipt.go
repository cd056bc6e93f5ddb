package history

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"
	"unicode/utf8"

	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/receipt"
)

// MaxReceipt is the maximum size of a receipt in the log, in bytes.
const MaxReceipt = 1 << 20

// receiptDoc is the detail of ACTION_CONFIRMED, RECONCILED and ACTION_PENDING.
type receiptDoc struct {
	Action    string `json:"action_id"`
	Digest    string `json:"payload_digest"`
	Reference string `json:"reference,omitempty"`
	By        string `json:"by,omitempty"`
	// Supplied is the response that an operator has reported in place of the service's.
	Supplied *ResponseDoc `json:"response,omitempty"`
	Sandbox
	PendingTerms
	ResponseDoc
}

// Sandbox has the signs that a receipt comes from a test environment.
type Sandbox struct {
	TestKey  bool   `json:"test_key,omitempty"`  // the credential looked like sk_test_…
	TestHost string `json:"test_host,omitempty"` // the words of the host's name that suggest one, separated by spaces
}

// PendingTerms is the part of the detail of ACTION_PENDING that isn't the receipt.
type PendingTerms struct {
	Unsent  bool  `json:"unsent,omitempty"`   // no request under this claim was processed
	LimitMS int64 `json:"limit_ms,omitempty"` // time after which the action is held
	WaitMS  int64 `json:"wait_ms,omitempty"`  // time until a worker checks the action
	// AfterProof reports that the object comes from a request that followed the claim with Absent.
	AfterProof bool `json:"after_proof,omitempty"`
	Objects
}

// ResponseDoc is the response of a service, as part of a detail.
type ResponseDoc struct {
	Code    int               `json:"code,omitempty"`
	Header  map[string]string `json:"header,omitempty"`
	Body    string            `json:"body,omitempty"`
	Base64  string            `json:"body_base64,omitempty"`
	Omitted bool              `json:"body_omitted,omitempty"`

	// Indirect marks what a lookup or a report supplied in place of the action's own response.
	Indirect bool `json:"indirect,omitempty"`
}

// maxHeaders limits the total size of the recorded headers of a response, in bytes. Headers
// that exceed it are left out.
const maxHeaders = 64 << 10

func docOf(resp receipt.Response) (doc ResponseDoc) {
	doc.Code = resp.StatusCode
	doc.Omitted = resp.BodyOmitted
	doc.Indirect = resp.Indirect

	remaining := maxHeaders
	for _, name := range names(resp.Header) {
		value := headers.Redact(strings.Join(resp.Header[name], ", ")) // a Location may repeat the request's query
		if len(name)+len(value) > remaining || headers.Secret(name) {
			continue
		}
		remaining -= len(name) + len(value)
		if doc.Header == nil {
			doc.Header = map[string]string{}
		}
		doc.Header[http.CanonicalHeaderKey(name)] = value
	}

	if utf8.Valid(resp.Body) {
		doc.Body = string(resp.Body)
	} else {
		doc.Base64 = base64.StdEncoding.EncodeToString(resp.Body)
	}
	return doc
}

// Response returns the decoded response.
func (doc ResponseDoc) Response() (resp receipt.Response, err error) {
	resp.StatusCode = doc.Code
	resp.BodyOmitted = doc.Omitted
	resp.Indirect = doc.Indirect
	for name, value := range doc.Header {
		resp.Header = add(resp.Header, name, value)
	}

	switch {
	case doc.Base64 != "" && doc.Body != "":
		return resp, fmt.Errorf("%w: response has both body and body_base64", ErrMalformed)
	case doc.Base64 != "":
		resp.Body, err = base64.StdEncoding.Strict().DecodeString(doc.Base64)
		if err != nil {
			return resp, fmt.Errorf("%w: response body: %w", ErrMalformed, err)
		}
	case doc.Body != "":
		resp.Body = []byte(doc.Body)
	}
	return resp, nil
}

// EncodeReceipt encodes a receipt as the detail of ACTION_CONFIRMED. If the result would exceed
// [MaxReceipt], it leaves out the body.
func EncodeReceipt(action, digest string, r *receipt.Receipt) string {
	return EncodePending(action, digest, r, PendingTerms{})
}

// EncodePending is like [EncodeReceipt], for ACTION_PENDING.
func EncodePending(action, digest string, r *receipt.Receipt, terms PendingTerms) string {
	return Sandbox{}.Encode(action, digest, r, terms)
}

// Encode is like [EncodePending], and records the signs too. For ACTION_CONFIRMED, terms is zero.
func (s Sandbox) Encode(action, digest string, r *receipt.Receipt, terms PendingTerms) string {
	doc := receiptDoc{Action: action, Digest: digest, Reference: r.Reference, By: r.By, Sandbox: s, PendingTerms: terms, ResponseDoc: docOf(r.Response)}
	text, _ := Encode(doc) // strings and numbers always encode
	if len(text) > MaxReceipt {
		doc.Body = ""
		doc.Base64 = ""
		doc.Omitted = true
		text, _ = Encode(doc)
	}
	return text
}

// ParseReceipt decodes the result of [EncodeReceipt]. key is the action's idempotency key.
func ParseReceipt(detail, key string) (*receipt.Receipt, error) {
	var doc receiptDoc
	if err := Decode(detail, &doc); err != nil {
		return nil, err
	}
	resp, err := doc.Response()
	return &receipt.Receipt{Key: key, Digest: doc.Digest, Reference: doc.Reference, By: doc.By, Response: resp}, err
}
