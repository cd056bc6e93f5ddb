package bothapis

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// callWithSDK performs the action like an SDK. key may be empty.
func callWithSDK(ctx context.Context, w *worker.Worker, job, host, key string) error {
	return w.Call(ctx, job, name, intent.Match(Target, "POST /orders"), func(ctx context.Context) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+host+"/orders", strings.NewReader("amount=1"))
		if err != nil {
			return err
		}
		req.SetBasicAuth(key, "")
		resp, err := w.Client().Do(req)
		if err != nil {
			return err
		}
		return resp.Body.Close()
	})
}

func TestLogMovesFromSandboxToLive(t *testing.T) {
	type setting struct{ host, key string }
	const host, testKey, liveKey = "api.example.com", "sk_test_4eC39HqLyjWD", "sk_live_9aB71KpMzxQR"

	for change, row := range map[string]struct {
		before, after setting
		isRefused     bool
	}{
		"key":              {setting{host, testKey}, setting{host, liveKey}, true},
		"key without kind": {setting{host, "test_dHar4XY7Lx"}, setting{host, "live_dHar4XY7Lx"}, true},
		"sandbox":          {setting{"api-m.sandbox.example.com", "a"}, setting{"api-m.example.com", "a"}, true},
		"test":             {setting{"checkout-test.example.com", "a"}, setting{"checkout-live.example.com", "a"}, true},
		"staging":          {setting{"Staging2.example.test", "a"}, setting{"api.example.test", "a"}, true},
		"inside a word":    {setting{"apisandbox.example.com", "a"}, setting{"api.example.com", "a"}, true},
		"apitest":          {setting{"apitest.example.com", "a"}, setting{"api.example.com", "a"}, true},

		"nothing":         {setting{"sandbox.example.com", testKey}, setting{"sandbox.example.com", testKey}, false},
		"another test":    {setting{"sandbox.example.com", testKey}, setting{"eu.sandbox.example.org", "rk_test_7"}, false},
		"another host":    {setting{"latest.example.com", liveKey}, setting{host, liveKey}, false},
		"another token":   {setting{host, testKey}, setting{host, "opaque"}, false},
		"a word in a key": {setting{host, "contest_1"}, setting{host, liveKey}, false},
		"to a sandbox":    {setting{host, liveKey}, setting{"sandbox.example.com", testKey}, false},
	} {
		Run(t, change, func(t *testing.T, api API) {
			ctx := t.Context()
			s := &service{write: reply{body: `{"id":7}`}}
			log := memstore.New(nil)
			calls := func(log *memstore.Store, at setting) map[string]error {
				target := s.target(receipt.Contract{})
				target.Base = "https://" + at.host
				target.Auth = intentlog.Bearer(at.key)
				p := api.Open(t, log, target)

				errs := map[string]error{}
				_, errs["Do"] = p.Do(job, name, order)
				if w := p.Worker; w != nil {
					errs["Enqueue"] = w.Enqueue(ctx, job, name, order)
					errs["Call without a request"] = w.Call(ctx, job, name, intent.Match(Target, "POST /orders"), func(context.Context) error { return nil })
					errs["Job"] = w.Job(ctx, "job", func(ctx context.Context, j *worker.Job) error {
						_, err := j.Do(ctx, name, order)
						return err
					})

					target.Auth = nil
					errs["Call"] = callWithSDK(ctx, api.Open(t, log, target).Worker, "call", at.host, at.key)
				}
				return errs
			}

			for call, err := range calls(log, row.before) {
				require.NoError(t, err, call)
			}
			sent := s.writes.Load()
			for call, err := range calls(log, row.after) {
				if !row.isRefused {
					require.NoError(t, err, call)
					continue
				}
				require.ErrorContains(t, err, "give the live service a new log", call)
				require.False(t, intentlog.IsPermanent(err), call)
			}
			require.Equal(t, sent, s.writes.Load())
			require.NotContains(t, recorded(t, log), "example")

			for call, err := range calls(memstore.New(nil), row.after) {
				require.NoError(t, err, call)
			}
			require.Equal(t, 2*sent, s.writes.Load())

			// Deleting the sandbox's job works too.
			time.Sleep(time.Hour)
			require.NoError(t, log.Delete(ctx, job))
			require.NoError(t, calls(log, row.after)["Do"])
			require.Equal(t, 2*sent+1, s.writes.Load())
		})
	}

	pending := receipt.ByField("status", map[string]error{"paid": nil, "processing": receipt.ErrPending})
	for source, write := range map[string]reply{"lookup": {isLost: true}, "webhook": {body: `{"id":7,"status":"processing"}`}} {
		Run(t, source, func(t *testing.T, api API) {
			const paid = `{"id":7,"status":"paid"}`
			s := &service{write: write, read: reply{body: `{"tickets":[` + paid + `]}`}}
			log := memstore.New(nil)
			target := s.target(receipt.Contract{Reference: "id", Lookup: findByKey, ParseObject: pending})
			target.Auth = intentlog.HeaderAuth("X-Api-Key", testKey)
			p := api.Open(t, log, target)
			_, _ = p.Do(job, name, order)
			require.NoError(t, p.Report(job, name, []byte(paid)))

			target.Auth = intentlog.HeaderAuth("X-Api-Key", liveKey)
			_, err := api.Open(t, log, target).Do(job, name, order)
			require.ErrorContains(t, err, "sandbox")
		})
	}
}

func TestLookupByKeyThatWasNotSent(t *testing.T) {
	uuidKey := receipt.UUIDKey(nil)
	byCustomer := func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) { return find(ctx, r, "ada") }
	byAction := func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
		return find(ctx, r, r.Intent.Action)
	}
	inMemory := func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, receipt.ErrAbsent }
	withRef := post("/tickets", `{"ref":"order-1\/send"}`)
	noHeader := receipt.HTTP{KeyHeader: "-"}

	for kind, row := range map[string]struct {
		http    receipt.HTTP
		lookup  receipt.Lookup
		in      intent.Intent
		isProof bool
	}{
		"comment":                   {noHeader, findByKey, post("/tickets/7/comments", `{"text":"Thanks"}`), false},
		"old key":                   {receipt.HTTP{KeyHeader: "-", Key: uuidKey}, findByKey, withRef, false},
		"old key, own client":       {receipt.HTTP{KeyHeader: "-", Key: uuidKey}, inMemory, withRef, false},
		"ID, but only key was sent": {receipt.HTTP{Key: uuidKey}, byAction, order, false},

		"key header":   {receipt.HTTP{}, findByKey, order, true},
		"other header": {noHeader, findByKey, order.WithHeader("X-Ref", action), true},
		"body":         {noHeader, findByKey, withRef, true},
		"form":         {noHeader, findByKey, intent.POST(Target, "/tickets", url.Values{"ref": {action}}), true},
		"path":         {noHeader, findByKey, post("/tickets/"+url.PathEscape(action), `{}`), true},
		"query":        {noHeader, findByKey, post("/tickets?ref="+url.QueryEscape(action), `{}`), true},
		"marker":       {receipt.HTTP{KeyHeader: "-", Key: uuidKey}, byAction, withRef, true},
		"own ID":       {noHeader, byCustomer, post("/tickets", `{"customer":"ada"}`), true},
	} {
		for _, expires := range []bool{false, true} {
			Run(t, fmt.Sprint(kind, "/expires=", expires), func(t *testing.T, api API) {
				s := &service{write: reply{isLost: true}, read: reply{body: `{"tickets":[]}`}}
				log := memstore.New(nil)
				p := api.Open(t, log, s.target(receipt.Contract{Lookup: row.lookup, SettlesWithin: time.Minute, HTTP: row.http}))
				in := row.in
				if expires {
					in.Expires = time.Now().Add(30 * time.Second)
				}
				_, _ = p.Do(job, name, in)

				s.write = reply{}
				time.Sleep(2 * time.Minute)
				p.Recover(job)
				_, err := p.Receipt(job, name)
				switch {
				case !row.isProof:
					require.ErrorContains(t, err, "a key that the request didn't contain")
					require.NotErrorIs(t, err, intentlog.ErrNoEffect)
					require.NotContains(t, recorded(t, log), "no record")
					require.EqualValues(t, 1, s.writes.Load())
				case expires:
					require.ErrorIs(t, err, intentlog.ErrNoEffect)
				default:
					require.NoError(t, err)
				}
			})
		}
	}
}

func TestRedeliveredBody(t *testing.T) {
	form := func(amount string) intent.Intent {
		return intent.POST(Target, "/orders", url.Values{"amount": {amount}})
	}
	for kind, row := range map[string]struct {
		first, second intent.Intent
		differs       string
	}{
		"U+FFFD as Go 1.26 and 1.27 write it": {post("/orders", `{"name":"M\ufffdller"}`), post("/orders", "{\"name\":\"M\ufffdller\"}"), ""},
		"another name":                        {post("/orders", `{"name":"M\ufffdller"}`), post("/orders", `{"name":"Müller"}`), "name"},
		"digits":                              {post("/orders", `{"a":1,"amount":10.50}`), post("/orders", `{"a":1,"amount":10.5}`), "amount"},
		"long number":                         {post("/orders", `{"to":9007199254740993}`), post("/orders", `{"to":9007199254740992}`), "to"},
		"form":                                {form("10.50"), form("10.5"), "amount"},
	} {
		Run(t, kind, func(t *testing.T, api API) {
			s := &service{}
			p := api.Open(t, memstore.New(nil), s.target(receipt.Contract{}))
			_, err := p.Do(job, name, row.first)
			require.NoError(t, err)

			_, err = p.Do(job, name, row.second)
			require.EqualValues(t, 1, s.writes.Load())
			if row.differs == "" {
				require.NoError(t, err)
				return
			}
			require.ErrorIs(t, err, intentlog.ErrMismatch)
			require.ErrorContains(t, err, fmt.Sprintf("the body's %q", row.differs))
		})
	}
}
