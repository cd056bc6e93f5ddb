package pgstore_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/outage"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/worker"
)

func TestOutageOfService(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	s := share(t)
	outage.Run(t, open(t, asRole(s.URL("postgres")), migrate(t, s)))
}

func TestRedeliveryAfterFailedWrite(t *testing.T) {
	t.Parallel()
	s := share(t)
	outage.Redeliver(t, open(t, s.URL("postgres"), migrate(t, s)))
}

func TestStopReleasesJobs(t *testing.T) {
	t.Parallel()
	s := share(t)
	outage.Stop(t, open(t, asRole(s.URL("postgres")), migrate(t, s)))
}

// A program closes its worker and then its log, and both must fit into one grace period.
func TestShutdownWhileServerIsSilent(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	s := share(t)
	var silent atomic.Bool
	url := strings.Replace(asRole(s.URL("postgres")), s.Address(), relay(t, s.Address(), &silent), 1)
	log, err := pgstore.Open(t.Context(), url, &pgstore.Options{Schema: migrate(t, s)})
	require.NoError(t, err)

	// The network fails while a request is in flight, so its receipt can't be recorded.
	sent := make(chan struct{})
	w, err := worker.Open(t.Context(), log, &worker.Options{Targets: intentlog.Targets{"bank": {
		Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
			silent.Store(true)
			close(sent)
			return nil, nil
		},
	}}})
	require.NoError(t, err)

	var calls sync.WaitGroup
	charge := func(job string) {
		calls.Go(func() {
			_, err := w.Do(t.Context(), job, "charge", intent.POST("bank", "/charges", nil))
			if err == nil || intentlog.IsPermanent(err) {
				t.Errorf("%s: got %v, want an error that allows another call", job, err)
			}
		})
	}
	calls.Go(func() { _ = w.Run(t.Context()) })
	charge("order")
	<-sent
	for i := range 20 {
		charge(fmt.Sprint("order-", i))
	}

	begun := time.Now()
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	require.ErrorIs(t, w.Shutdown(ctx), context.DeadlineExceeded)
	t.Logf("the worker has shut down after %s", time.Since(begun))
	_ = log.Close()
	calls.Wait()
	t.Logf("the log has closed after %s", time.Since(begun))

	// This is no test of speed: it takes 8 s, and waiting for any timeout of the store takes over
	// 30 s.
	require.Less(t, time.Since(begun), 25*time.Second)
}

// relay forwards connections to a server and returns its own address. While silent is set, it
// discards all data and closes nothing, like a network that drops every packet.
func relay(t *testing.T, server string, silent *atomic.Bool) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = listener.Close() })

	forward := func(to, from net.Conn) {
		context.AfterFunc(t.Context(), func() { _ = from.Close() })
		_, _ = io.Copy(muted{to, silent}, from)
		if !silent.Load() {
			_ = to.Close()
		}
	}
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			upstream, err := net.Dial("tcp", server)
			if err != nil {
				_ = client.Close()
				continue
			}
			go forward(upstream, client)
			go forward(client, upstream)
		}
	}()
	return listener.Addr().String()
}

type muted struct {
	to     io.Writer
	silent *atomic.Bool
}

func (m muted) Write(p []byte) (int, error) {
	if m.silent.Load() {
		return len(p), nil
	}
	return m.to.Write(p)
}
