package bothapis

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store/memstore"
)

// behindHAProxy runs HAProxy in front of a service until the test ends, and returns a target that
// speaks HTTP/2 to it. Apart from the timeouts, HAProxy has its default settings.
func behindHAProxy(t *testing.T, service http.HandlerFunc) intentlog.Target {
	var program string
	testenv.Feature(t, testenv.HAProxy, func() (err error) {
		program, err = exec.LookPath("haproxy")
		if err != nil {
			program, err = exec.LookPath("/usr/sbin/haproxy") // often not in PATH
		}
		return err
	})

	backend := httptest.NewServer(service)
	t.Cleanup(backend.Close)
	config := filepath.Join(t.TempDir(), "haproxy.cfg")
	require.NoError(t, os.WriteFile(config, fmt.Appendf(nil, `listen gateway
	mode http
	timeout connect 1m
	timeout client 1m
	timeout server 1m
	bind fd@3 proto h2
	server service %s
`, backend.Listener.Addr()), 0o600))

	// HAProxy inherits a socket that is already listening, so there is no need to wait for it.
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)
	defer listener.Close()
	socket, err := listener.File()
	require.NoError(t, err)
	defer socket.Close()

	cmd := exec.CommandContext(t.Context(), program, "-db", "-f", config)
	cmd.ExtraFiles = []*os.File{socket}
	cmd.Stderr = t.Output()
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // The end of the test has killed it.

	transport := &http.Transport{Protocols: new(http.Protocols)}
	transport.Protocols.SetUnencryptedHTTP2(true)
	t.Cleanup(transport.CloseIdleConnections)
	return intentlog.Target{Base: "http://" + listener.Addr().String(), Transport: transport}
}

// If its backend dies before it answers, HAProxy 2.6 resets the stream with REFUSED_STREAM, which
// claims that nothing was processed.
func TestBackendDiesBehindHAProxy(t *testing.T) {
	for _, api := range []API{"recovery", "Worker"} {
		for when, deaths := range map[string]int32{"once": 1, "always": 100} {
			t.Run(when+"/"+string(api), func(t *testing.T) {
				var payments atomic.Int32
				target := behindHAProxy(t, func(w http.ResponseWriter, r *http.Request) {
					_, _ = io.Copy(io.Discard, r.Body)
					if payments.Add(1) <= deaths {
						panic(http.ErrAbortHandler)
					}
					_, _ = io.WriteString(w, `{"id":"pay_1"}`)
				})
				log := memstore.New(nil)
				program := api.Open(t, log, target)

				_, err := program.Do(job, name, order)
				assert.ErrorAs(t, err, new(*intentlog.HeldError))

				program.Recover(job)
				assert.EqualValues(t, 1, payments.Load())
				err = recovery.Cancel(t.Context(), log, job, name, intentlog.Cancellation{})
				assert.ErrorIs(t, err, intentlog.ErrTooLate)
			})
		}
	}
}
