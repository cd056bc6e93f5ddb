package worker_test

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

// All ways into the log accept the same requests. The tests of pgstore compare its SQL function
// with its Enqueue.
func TestSameRequestsAccepted(t *testing.T) {
	type request struct{ job, name, method, path, header, body string }
	for what, row := range map[string]struct {
		change func(*request)
		valid  bool
	}{
		"longest_names": {func(r *request) {
			r.job = strings.Repeat("j", 200)
			r.name = strings.Repeat("n", 100)
		}, true},
		"job_with_slash":  {func(r *request) { r.job = "shop/order" }, true},
		"job_with_space":  {func(r *request) { r.job = "order 1" }, false},
		"job_too_long":    {func(r *request) { r.job = strings.Repeat("j", 201) }, false},
		"name_empty":      {func(r *request) { r.name = "" }, false},
		"name_with_slash": {func(r *request) { r.name = "a/b" }, false},
		"name_too_long":   {func(r *request) { r.name = strings.Repeat("n", 101) }, false},
		"method_get": {func(r *request) {
			r.method = "GET"
			r.body = ""
		}, true},
		"method_delete":     {func(r *request) { r.method = "DELETE" }, true},
		"method_lower_case": {func(r *request) { r.method = "post" }, false},
		"method_connect":    {func(r *request) { r.method = "CONNECT" }, false},
		"path_escaped":      {func(r *request) { r.path = "/a%2Fb?c=%20&d" }, true},
		"path_dot_segment":  {func(r *request) { r.path = "/a/%2e%2e/b" }, false},
		"header_empty":      {func(r *request) { r.header = "" }, true},
		"header_not_ascii":  {func(r *request) { r.header = "ü€" }, true},
		"header_with_tab":   {func(r *request) { r.header = "a\tb" }, false},
		"header_two_lines":  {func(r *request) { r.header = "a\nb" }, false},
		"header_too_long":   {func(r *request) { r.header = strings.Repeat("x", 70<<10) }, false},
		"body_binary":       {func(r *request) { r.body = "\x00\xff" }, true},
		"body_longest":      {func(r *request) { r.body = strings.Repeat("\xff", intent.MaxPayload) }, true},
		"body_too_long":     {func(r *request) { r.body = strings.Repeat("x", intent.MaxPayload+1) }, false},
	} {
		t.Run(what, func(t *testing.T) {
			r := request{"order", "charge", "POST", "/charges", "1", "{}"}
			row.change(&r)
			in := intent.Intent{Target: "bank", Method: r.method, Path: r.path, Header: http.Header{"X-Note": {r.header}}, Payload: []byte(r.body)}
			target := answering(reply(201, "")).target(receipt.Contract{})
			errs := map[string]error{"Enqueue": open(t, memstore.New(nil), "w", target).Enqueue(t.Context(), r.job, r.name, in)}
			_, errs["Do"] = open(t, memstore.New(nil), "w", target).Do(t.Context(), r.job, r.name, in)
			_, _, errs["SQLite"] = sqlitestore.Enqueue(r.job, r.name, in)
			_, _, errs["PostgreSQL"] = pgstore.Enqueue("", r.job, r.name, in)
			_, errs["Record"] = recovery.Record(t.Context(), memstore.New(nil), in.WithAction(r.job, r.name), intentlog.Target{}, nil)
			w := open(t, memstore.New(nil), "w", target)
			errs["Call"] = w.Call(t.Context(), r.job, r.name, intent.Match("bank", "/{path...}"), func(ctx context.Context) error {
				return send(ctx, w, r.method+" "+r.path, r.body, "X-Note", r.header)
			})
			for way, err := range errs {
				if row.valid != (err == nil) {
					t.Errorf("%s returned %.200v", way, err)
				}
			}
		})
	}
}
