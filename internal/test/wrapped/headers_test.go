package wrapped_test

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/worker"
)

// This file tests which headers a retry sends, which a lookup sees, and which a replay has.

func TestWhichHeadersAndBytes(t *testing.T) {
	const reordered = `{"tags":["a","b"], "subject":"late"}`
	settles := withLookup(receipt.Contract{SettlesWithin: time.Second})
	for name, row := range map[string]struct {
		contract receipt.Contract
		fault    reaction
		varying  []string // besides X-Timestamp
		body     string
		isOwn    bool
	}{
		"settles":                   {settles, respond(429, ""), nil, ticket, false},
		"settles, signed":           {settles, respond(429, ""), []string{"X-Signature"}, ticket, true},
		"nothing has arrived":       {withLookup(withKeys), respond(429, ""), []string{"If-Match"}, reordered, true},
		"another condition":         {withKeys, loseRequest, []string{"If-None-Match"}, ticket, false},
		"another condition, signed": {withKeys, loseRequest, []string{"If-Unmodified-Since", "X-Hmac"}, ticket, false},
		"signed":                    {withLookup(withKeys), loseRequest, []string{"X-Signature"}, reordered, true},
		"the same bytes":            {withKeys, loseRequest, nil, ticket, true},
		"other bytes":               {withKeys, loseRequest, nil, reordered, false},
		"a lookup":                  {withLookup(withKeys), loseRequest, nil, ticket, false},
	} {
		t.Run(name, func(t *testing.T) {
			plain, wrapped := compare(t, intentlog.Target{Contract: row.contract}, func(w *world) {
				w.next(row.fault)
				for i, body := range []string{ticket, row.body} {
					n := strconv.Itoa(i)
					header := []string{"Idempotency-Key", "k", "Authorization", "Bearer " + n, "X-Timestamp", n, "X-Only-" + n, n}
					for _, name := range row.varying {
						header = append(header, name, n)
					}
					w.post(w.id(), deskURL+"/tickets", body, header...)
				}
			})

			want := plain.writes[1]
			if !row.isOwn {
				want = plain.writes[0]
				want.header = want.header.Clone()
				for _, credential := range []string{"Authorization", "X-Hmac"} {
					if own := plain.writes[1].header[credential]; own != nil {
						want.header[credential] = own
					}
				}
			}
			require.Equal(t, []request{plain.writes[0], want}, wrapped.writes)
			require.Len(t, wrapped.tickets, 1)
		})
	}
}

func TestSignatureCoversItsTimestamp(t *testing.T) {
	for _, row := range []struct {
		header, prefix string
		contract       receipt.Contract
	}{
		{"X-Signature-256", "", withLookup(withKeys)},
		{"X-Shop-Hmac-Sha256", "", withLookup(withKeys)},
		{"X-Signature-Ed25519", "", withLookup(withKeys)},
		{"Authorization", "HMAC-SHA256 ", withLookup(withKeys)},
		{"Authorization", "Custom ", withKeys},
		{"X-Auth", "", withKeys},
	} {
		w := run(t, intentlog.Target{Contract: row.contract}, true, func(w *world) {
			w.next(respond(503, ""), func(resp http.ResponseWriter, r request, file func() string) {
				if r.header.Get(row.header) != row.prefix+"of-"+r.header.Get("X-Timestamp") {
					resp.WriteHeader(http.StatusUnauthorized)
					return
				}
				succeed(resp, r, file)
			})
			for _, now := range []string{"1", "2"} {
				w.deliver("X-Timestamp", now, row.header, row.prefix+"of-"+now)
			}
		})
		require.Equal(t, []string{"503", first}, w.seen, row.header)
	}
}

func TestSignedEncodingsAreKept(t *testing.T) {
	plain, wrapped := compare(t, intentlog.Target{}, func(w *world) {
		w.deliver("Accept-Encoding", "br, gzip", "Authorization", "AWS4-HMAC-SHA256 SignedHeaders=accept-encoding;host, Signature=abc")
	})
	require.Equal(t, plain.writes, wrapped.writes)
}

// The program reads a counter, and writes the next value if the version is still the same.
func TestConditionOfARetry(t *testing.T) {
	for _, before := range [][]reaction{nil, {respond(429, "")}} {
		version := 0
		increment := func(resp http.ResponseWriter, r request, _ func() string) {
			if r.header.Get("If-Match") != strconv.Itoa(version) {
				resp.WriteHeader(http.StatusPreconditionFailed)
				return
			}
			version++
			panic(http.ErrAbortHandler)
		}

		w := run(t, intentlog.Target{Contract: receipt.Contract{Repeatable: true}}, true, func(w *world) {
			w.next(append(before, increment, increment)...)
			for range len(before) + 2 {
				w.deliver("If-Match", strconv.Itoa(version), "X-Signature", "abc")
				time.Sleep(time.Minute)
			}
		})
		require.Len(t, w.writes, len(before)+2)
		require.Equal(t, 1, version)
	}
}

// byRequestID is a contract whose lookup searches by a header that differs in each delivery.
func byRequestID(d **desk) receipt.Contract {
	c := withLookup(receipt.Contract{SettlesWithin: time.Second})
	c.Lookup = func(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
		(*d).mu.Lock()
		defer (*d).mu.Unlock()

		isIt := func(t request) bool { return t.header.Get("X-Request-Id") == r.Intent.Header.Get("X-Request-Id") }
		if !slices.ContainsFunc((*d).tickets, isIt) {
			return nil, receipt.ErrAbsent
		}
		return &receipt.Receipt{Body: []byte(`{"id":"t1"}`)}, nil
	}
	return c
}

func TestLookupByAVaryingHeader(t *testing.T) {
	for name, row := range map[string]struct {
		script    []reaction
		signature string
		ids       string // one for each delivery
		want      string
	}{
		"after a 429":                    {[]reaction{respond(429, ""), loseResponse}, "", "1234", first},
		"after a lost request":           {[]reaction{loseRequest, loseResponse}, "", "1234", first},
		"signed":                         {[]reaction{loseResponse}, "abc", "1234", first},
		"signed, after a lost request":   {[]reaction{loseRequest}, "abc", "1234", first},
		"signed, and always the same":    {[]reaction{loseRequest, loseRequest}, "abc", "1111", first},
		"signed, after a 429":            {[]reaction{respond(429, ""), loseResponse}, "abc", "1234", "error"},
		"signed, and lost twice":         {[]reaction{loseRequest, loseResponse}, "abc", "1234", "error"},
		"signed, and like the first one": {[]reaction{loseRequest, loseResponse}, "abc", "1211", "error"},
	} {
		t.Run(name, func(t *testing.T) {
			var d *desk
			w := run(t, intentlog.Target{Contract: byRequestID(&d), Auth: intentlog.Bearer("worker")}, true, func(w *world) {
				d = w.desk
				w.next(row.script...)
				for _, id := range row.ids {
					w.deliver("X-Request-Id", string(id), "X-Signature", row.signature)
					time.Sleep(10 * time.Minute)
				}
				if row.want == "error" {
					w.requireHeld(receipt.ReasonNoLookup)
					require.ErrorContains(w, w.lastErr(), "other headers")
				}
			})
			require.Len(t, w.tickets, 1)
			require.Equal(t, row.want, w.seen[3])
		})
	}
}

func TestLookupAfterACrash(t *testing.T) {
	var d *desk
	w := run(t, intentlog.Target{Contract: byRequestID(&d)}, true, func(w *world) {
		d = w.desk
		w.next(func(_ http.ResponseWriter, _ request, file func() string) {
			file()
			time.Sleep(5 * time.Minute)
		})

		// The log loses touch with this worker while its request is in flight.
		log := w.log.Reopen()
		doomed, err := worker.Open(w.Context(), log, &worker.Options{WorkerID: "doomed", Targets: w.opts.Targets})
		require.NoError(w, err)
		defer doomed.Close()

		survivor := w.client.Transport
		w.client.Transport = doomed.Wrap(w.transport)
		go w.deliver("X-Request-Id", "1", "X-Signature", "abc")
		synctest.Wait()
		require.NoError(w, log.Close())

		time.Sleep(2 * time.Minute)
		w.client = &http.Client{Transport: survivor}
		require.Equal(w, first, w.deliver("X-Request-Id", "2", "X-Signature", "abc"))
		time.Sleep(5 * time.Minute)
	})
	require.Len(t, w.tickets, 1)
}

func TestHeadersOfAReplay(t *testing.T) {
	kept := []string{"Odata-Entityid", "X-Object-Url", "Docker-Content-Digest", "Upload-Expires", "X-Total-Count", "X-Checksum-Wanted"}
	omitted := []string{
		"Set-Cookie", "X-Auth-Token", "X-Echo", "Keep-Alive", "X-Hop", "Date", "Expires", "Age",
		"X-Ratelimit-Remaining", "Ratelimit", "X-Rate-Limit-Reset", "X_rate_limit", "Anthropic-Ratelimit-Requests-Limit", "X-Shopify-Shop-Api-Call-Limit",
		"Content-Md5", "X-Amz-Checksum-Sha256", "X-Amz-Crc32", "Replay-Nonce", "X-Csrf", "X-Xsrf-Value",
		"Content-Security-Policy", "Strict-Transport-Security", "Access-Control-Allow-Origin", "X-Frame-Options",
	}
	var header []string
	for _, name := range slices.Concat(kept, omitted) {
		header = append(header, name, "of "+name)
	}
	header = append(header, "X-Echo", "key=my-api-key", "Connection", "X-Hop")

	target := intentlog.Target{Contract: receipt.Contract{HTTP: receipt.HTTP{KeepHeaders: []string{"X-Checksum-Wanted"}}}}
	for _, status := range []int{http.StatusNoContent, http.StatusInternalServerError} {
		run(t, target, true, func(w *world) {
			w.next(respond(status, "", header...))
			w.deliver("X-Api-Key", "my-api-key")

			replay, err := w.client.Do(w.newPost(w.id(), "/tickets"))
			require.NoError(w, err)
			require.NoError(w, replay.Body.Close())
			require.Len(w, w.writes, 1)
			for _, name := range kept {
				require.Equal(w, "of "+name, replay.Header.Get(name))
			}
			for _, name := range omitted {
				require.Empty(w, replay.Header.Get(name), name)
			}
			require.NotContains(w, strings.Join(w.events(), ""), "my-api-key")
		})
	}
}
