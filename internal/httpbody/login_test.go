package httpbody_test

import (
	"bytes"
	"compress/gzip"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/httpbody"
)

func TestPasswordField(t *testing.T) {
	const json, form, parts = "application/json", "application/x-www-form-urlencoded", "multipart/form-data; boundary=b"
	part := func(name, value string) string {
		return "--b\r\nContent-Disposition: form-data; name=" + name + "\r\n\r\n" + value + "\r\n--b--\r\n"
	}
	for _, row := range []struct{ contentType, body, want string }{
		{json, `{"password":"x"}`, "password"},
		{json, "\ufeff" + ` {"a":[1,{"b":{"clientSecret":"x"}}]}`, "clientSecret"},
		{json, `{"X-API-KEY":"x"}`, "X-API-KEY"},
		{json, `{"grant_type":"client_credentials"}`, "grant_type"},
		{json, `{"refreshToken":"x"}`, "refreshToken"},
		{json, `{"pass_phrase":["x"]}`, "pass_phrase"},
		{json, `{"p\u0077d":"x"}`, "pwd"},
		{json, `{"params":"{\"passwd\":\"x\"}"}`, "passwd"},
		{json, `{"query":"mutation { login(user: \"a\", password: \"x\") { token } }"}`, "password"},
		{"application/x-ndjson", "{}\n{\"password\":\"x\"}\n", "password"},
		{"text/plain", `{"password":"x"}`, "password"},
		{form, `{"password":"x y"}`, "password"},
		{form, "user%5Bpassword%5D=x", "user[password]"},
		{form, "a=%zz&api_key=x", "api_key"},
		{form, "data=%7B%22secret%22%3A%22x%22%7D", "secret"},
		{"", "user=a&pwd=x", "pwd"},
		{parts, part("Password", "x"), "Password"},
		{"text/xml", `<a><wsse:Password Type="t">x</wsse:Password></a>`, "wsse:Password"},
		{"text/xml", `<a><pwd><![CDATA[x]]></pwd></a>`, "pwd"},
		{"text/xml", `<login user="a" password="x"/>`, "password"},
		{"text/xml", `<login password="x">a</login>`, "password"},

		{json, `{"secret":true,"name":"x"}`, ""},
		{json, `{"password":"","pwd":null,"secret":1}`, ""},
		{json, `{"secret":{"name":"x"}}`, ""},
		{json, `{"secret":[],"text":"password"}`, ""},
		{json, `{"token":"x","session":"x","key":"x","password_hint":"x","secretary":"x"}`, ""},
		{json, `{"text":"Your password: \"x\""}`, ""},
		{form, "password=&text=password", ""},
		{"text/plain", "Reset it at /?password=x", ""},
		{parts, part("secret; filename=a.txt", "x"), ""},
		{"text/xml", "<a><password/>\n<secret> </secret></a>", ""},
	} {
		require.Equal(t, row.want, httpbody.PasswordField(http.Header{"Content-Type": {row.contentType}}, []byte(row.body)), row.body)
	}

	var compressed bytes.Buffer
	w := gzip.NewWriter(&compressed)
	_, _ = w.Write([]byte(`{"password":"x"}`))
	require.NoError(t, w.Close())
	require.Equal(t, "password", httpbody.PasswordField(http.Header{"Content-Encoding": {"gzip"}}, compressed.Bytes()))
}
