//go:build unix

package httpfault

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/test/proctest"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

// TestMain makes a call if the first argument is "worker" or "claim". The other arguments are the
// log, the service's URL, the number of request bytes to send, and a URL to block on
// after that.
func TestMain(m *testing.M) {
	if len(os.Args) == 6 && (os.Args[1] == "worker" || os.Args[1] == "claim") {
		err := halfway(os.Args[1], os.Args[2], os.Args[3], os.Args[4], os.Args[5])
		fmt.Fprintln(os.Stderr, "the worker was not killed:", err)
		os.Exit(1)
	}
	testenv.IOBound(m, 24) // most tests wait for timeouts
}

// halfway makes the call and blocks after it has sent a part of the request.
func halfway(api, log, url, cut, wait string) error {
	ctx := context.Background()
	n, err := strconv.Atoi(cut)
	if err != nil {
		return err
	}
	st, err := sqlitestore.Open(ctx, log, nil)
	if err != nil {
		return err
	}
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := (&net.Dialer{}).DialContext(ctx, network, addr)
		return halfConn{conn, n, wait}, err
	}
	tickets := intentlog.Target{Base: url, Contract: receipt.Protocol("/receipts/", receipt.Forever), Transport: &http.Transport{DialContext: dial}}

	if api == "claim" {
		claim, err := recovery.Record(ctx, st, followup.WithAction(job, "followup"), tickets, nil)
		if err == nil {
			_, err = claim.Send(ctx)
		}
		return err
	}

	w, err := worker.Open(ctx, st, &worker.Options{WorkerID: "tickets-0", Targets: intentlog.Targets{"tickets": tickets}})
	if err != nil {
		return err
	}
	_, err = w.Do(ctx, job, "followup", followup)
	return err
}

// halfConn writes n bytes, from the end if n is negative, and waits to be killed.
type halfConn struct {
	net.Conn
	n    int
	wait string
}

func (c halfConn) Write(b []byte) (int, error) {
	n := c.n
	if n < 0 {
		n += len(b)
	}
	if _, err := c.Conn.Write(b[:n]); err != nil {
		return 0, err
	}
	_, err := http.Get(c.wait)
	return 0, fmt.Errorf("the process was not killed: %w", err)
}

func TestDoKilledMidRequest(t *testing.T) {
	for where, cut := range map[string]int{"in its first line": 10, "in its head": 60, "in its body": -5} {
		for _, api := range []string{"worker", "claim"} {
			t.Run(where+"/"+api, func(t *testing.T) {
				w := newWorld(t)
				w.usesClaims = api == "claim"
				path := filepath.Join(t.TempDir(), "log.db")
				exe, err := os.Executable()
				require.NoError(t, err)
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				half := proctest.NewBarrier()
				waits := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { defer half.Pass()() }))
				defer waits.Close()
				defer half.Open()
				c, err := proctest.Start(nil, exe, api, path, w.url, strconv.Itoa(cut), waits.URL)
				require.NoError(t, err)
				defer c.Close()
				require.NoError(t, c.Reached(ctx, half))
				require.NoError(t, c.Kill())
				require.Zero(t, w.effects())

				st, err := sqlitestore.Open(t.Context(), path, nil)
				require.NoError(t, err)
				defer st.Close()
				w.log = st
				var held *intentlog.HeldError
				_, err = recovery.Receipt(t.Context(), st, job, "followup")
				require.ErrorAs(t, err, &held)
				require.True(t, held.MayHaveArrived)

				second := w.open(20 * time.Second)
				require.Equal(t, []error{nil}, second.recoverOnce())
				require.NoError(t, second.Close())
				require.Equal(t, 1, w.effects())
				w.verify()
			})
		}
	}
}
