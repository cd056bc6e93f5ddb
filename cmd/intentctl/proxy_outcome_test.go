package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestProxyOutcomes(t *testing.T) {
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		switch filepath.Base(r.URL.Path) {
		case "lost":
			panic(http.ErrAbortHandler)
		case "declined":
			w.WriteHeader(http.StatusPaymentRequired)
		case "long":
			_, _ = io.WriteString(w, strings.Repeat("x", 300<<10))
		default:
			_, _ = io.WriteString(w, r.URL.RequestURI()+" "+r.Header.Get("X-Api-Key")+string(body))
		}
	}))
	defer service.Close()
	t.Setenv("SERVICE", service.URL)
	proxy := startProxyWith(t, "", `
		"pay": {"base": "${SERVICE}/hidden?code=1", "final_statuses": [402]},
		"mail": {"base": "${SERVICE}/mail", "in_doubt": "at_most_once"},
		"pager": {"base": "${SERVICE}/pager", "contract": "PagerDuty", "body_fields": {"routing_key": "pa$$word"}}`)
	for _, row := range []struct {
		name, method, path, action string
		status                     int
		outcome, body              string
	}{
		{"webhook", "POST", "/pay", "1/hook", 200, "confirmed", "/hidden?code=1 {}"},
		{"read", "GET", "/pay/a%2Fb?c=d", "", 200, "", "/hidden/a%2Fb?code=1&c=d"},
		{"read_outside_base", "GET", "/pay/../admin", "", 400, "", "dot segment"},
		{"read_outside_base_escaped", "GET", "/pay/..%2Fadmin", "", 400, "", "dot segment"},
		{"trace", "TRACE", "/pay/", "", 400, "", "TRACE"},
		{"no_action", "POST", "/pay/charges", "", 400, "", "Intentlog-Action"},
		{"declined", "POST", "/pay/declined", "2/charge", 402, "rejected", ""},
		{"held", "POST", "/pay/lost", "3/charge", 503, "held", ""},
		{"abandoned", "POST", "/mail/lost", "4/mail", 409, "abandoned", ""},
		{"long_response", "POST", "/pay/long", "5/charge", 200, "", "xxx"},
		{"long_response_repeated", "POST", "/pay/long", "5/charge", 200, "confirmed", ""},
		{"credential_in_body", "POST", "/pager/v2/enqueue", "6/page", 200, "confirmed", `{"routing_key":"pa$$word"}`},
	} {
		t.Run(row.name, func(t *testing.T) {
			req, err := http.NewRequestWithContext(t.Context(), row.method, proxy+row.path, strings.NewReader("{}"))
			require.NoError(t, err)
			req.Header = http.Header{"X-Api-Key": {"shown"}, "Intentlog-Action": {row.action}, "Content-Type": {"application/json"}}
			resp, err := http.DefaultTransport.RoundTrip(req)
			require.NoError(t, err)
			defer resp.Body.Close()
			body, err := io.ReadAll(resp.Body)
			require.NoError(t, err)
			require.Equal(t, row.status, resp.StatusCode, "%s", body)
			require.Equal(t, row.outcome, resp.Header.Get("Intentlog-Outcome"))
			require.Contains(t, string(body), row.body)
			if row.status != 200 {
				require.NotContains(t, string(body), "hidden", "a base may be a secret")
			}
		})
	}
}
