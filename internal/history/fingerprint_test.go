package history

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/intent"
)

// spellings returns requests, of which some are the same.
func spellings() (all []intent.Intent) {
	add := func(contentType string, bodies ...string) {
		for _, body := range bodies {
			all = append(all, intent.Intent{
				Action: "j/a", Target: "bank", Method: "POST", Path: "/x", Header: http.Header{"Content-Type": {contentType}}, Payload: []byte(body),
			})
		}
	}
	multipart := func(media, boundary string, names ...string) {
		var body strings.Builder
		for _, name := range names {
			body.WriteString("--" + boundary + "\r\nContent-Disposition: form-data; name=\"" + name + "\"\r\n\r\nv\r\n")
		}
		add(media+"; boundary="+boundary, body.String()+"--"+boundary+"--\r\n")
	}

	add("application/json", `{"a":1,"b":[true,null]}`, `{ "b": [true, null], "\u0061": 1 }`, `{"a":"1","b":[true,null]}`, `{"a":1.0,"b":[true,null]}`,
		`{"a":1,"b":[null,true]}`, `{"a":1,"a":1}`, `{"a":1, "a":1}`, `["a,1:b"]`, `["a","b"]`, `[]`, `{}`, `null`, `"null"`, ``)
	add("application/json; charset=utf-8", `{}`)
	add("application/x-www-form-urlencoded", "a=1&b=x+y", "b=x%20y&a=1", "a=1&a=2", "a=2&a=1", "%zz")
	add("text/plain", "a b", "a  b", "1;chunk-signature="+strings.Repeat("a", 64), "1;chunk-signature="+strings.Repeat("b", 64))
	for _, media := range []string{"multipart/form-data", "multipart/mixed"} {
		multipart(media, "X1", "a", "b")
		multipart(media, "Y2", "a", "b")
		multipart(media, "Y2", "b", "a")
		multipart(media, "Y2", "a", "c")
	}

	for _, in := range []intent.Intent{
		{Target: "bank", Method: "DELETE", Path: "/customers/1"},
		{Target: "bank", Method: "DELETE", Path: "/customers/2"},
		{Target: "bank", Method: "PUT", Path: "/customers/1"},
		{Target: "shop", Method: "DELETE", Path: "/customers/1"},
		{Target: "bank", Method: "DELETE", Path: "/customers/1", Header: http.Header{"Account": {"a", "b"}}},
		{Target: "bank", Method: "DELETE", Path: "/customers/1", Header: http.Header{"account": {"a", "b"}}},
		{Target: "bank", Method: "DELETE", Path: "/customers/1", Header: http.Header{"Account": {"b", "a"}}},
		{Payload: []byte("plain")},
		{Payload: []byte{0, 0xff}},
	} {
		in.Action = "j/a"
		all = append(all, in)
	}
	return all
}

func TestErasedRequestComparesAsBefore(t *testing.T) {
	for _, saved := range spellings() {
		detail, err := Request{Intent: saved}.Encode()
		require.NoError(t, err)
		detail, err = eraseRequest(saved.Action, detail)
		require.NoError(t, err)
		require.True(t, strings.HasPrefix(detail, ErasedHead(saved)))

		erased, err := ParseRequest(saved.Action, detail)
		require.NoError(t, err)
		require.Error(t, erased.Check(), "it can't be sent")
		for _, now := range spellings() {
			require.Equal(t, Diff(saved, now) == "", erased.Diff(now) == "", "%v %q and %v %q", saved.Header, saved.Payload, now.Header, now.Payload)
		}
	}
}

// If a hash changed, the redelivery of a job that an earlier release erased would be refused.
func TestHashesNeverChange(t *testing.T) {
	var hashes string
	for _, in := range spellings() {
		hashes += headHash(in) + fingerprint(in)
	}
	require.Equal(t, "1febeb3006782ddec2f75ec584e4118633509a9838a82ebf731a2a2570459ed1", intent.Digest([]byte(hashes)))
}
