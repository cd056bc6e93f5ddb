package wire_test

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"
)

// FuzzResponse responds with arbitrary bytes. A request that the server read must not
// count as unsent, and a truncated body must not count as complete. With declare, the
// bytes are the body of a response whose Content-Length is one too large.
func FuzzResponse(f *testing.F) {
	for _, seed := range []string{
		"", "HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nid=1", "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nid=1",
		"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n4\r\nid=1\r\n0\r\n\r\n", "HTTP/1.1 100 Continue\r\n\r\n",
		"HTTP/1.1 101 Switching Protocols\r\nUpgrade: x\r\nConnection: Upgrade\r\n\r\n", "HTTP/1.0 200 OK\r\n\r\nid=1",
		"HTTP/1.1 200 OK\r\nContent-Encoding: gzip\r\nContent-Length: 99\r\n\r\n" + gzipped("id=1"), "HTTP/1.1 000 \r\nContent-Length: 0\r\n\r\n",
	} {
		f.Add([]byte(seed), false)
		f.Add([]byte(seed), true)
	}
	f.Fuzz(func(t *testing.T, respond []byte, declare bool) {
		if declare {
			respond = append([]byte("HTTP/1.1 200 OK\r\nContent-Length: "+strconv.Itoa(len(respond)+1)+"\r\n\r\n"), respond...)
		}
		tr := &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
			client, server := net.Pipe()
			go func() {
				defer server.Close()
				if req, err := http.ReadRequest(bufio.NewReader(server)); err == nil {
					_, _ = io.Copy(io.Discard, req.Body)
					_, _ = server.Write(respond)
				}
			}()
			return client, nil
		}}
		defer tr.CloseIdleConnections()
		req, err := http.NewRequest(http.MethodPost, "http://pay.invalid/effect", strings.NewReader(payload))
		if err != nil {
			t.Fatal(err)
		}
		res, err := send(tr, req)
		if (err == nil) != (res.outcome == whole) || res.outcome == unsent || res.times != 1 {
			t.Fatalf("%+v, %v", res, err)
		}
		if res.outcome != whole {
			return
		}
		if declare || !bytes.Contains(bytes.ReplaceAll(respond, []byte("\r"), nil), []byte("\n\n")) {
			t.Fatalf("a complete response %d with %d bytes", res.status, len(res.body))
		}
	})
}
