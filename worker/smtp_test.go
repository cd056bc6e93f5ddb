package worker_test

import (
	"errors"
	"fmt"
	"net"
	"net/smtp"
	"net/textproto"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/worker"
	"github.com/intentlog/intentlog/worker/intenttest"
)

// serveSMTP holds one session. At the command failAt it gives the reply failure, or hangs up if
// that is empty.
func serveSMTP(conn net.Conn, failAt, failure string) {
	c := textproto.NewConn(conn)
	defer c.Close()
	replies := map[string]string{"greeting": "220 hello", "AUTH": "235 welcome", "DATA": "354 go on", "QUIT": "221 bye"}
	for command := "greeting"; ; {
		reply, ok := replies[command]
		if command == failAt {
			reply = failure
		} else if !ok {
			reply = "250 ok"
		}
		if reply == "" || c.PrintfLine("%s", reply) != nil {
			return
		}
		var err error
		if strings.HasPrefix(reply, "354") {
			command = "."
			_, err = c.ReadDotBytes()
		} else {
			command, err = c.ReadLine()
			command, _, _ = strings.Cut(command, " ")
		}
		if err != nil {
			return
		}
	}
}

func TestSMTPRecipe(t *testing.T) {
	for _, c := range []struct {
		failAt, failure, want string
		connections           int32
	}{
		{"never", "", "sent", 1},
		{"QUIT", "", "sent", 1},
		{"greeting", "", "unsent (transport)", 1},
		{"greeting", "554 no service", "unsent (transport)", 1},
		{"AUTH", "535 wrong password", "unsent (auth)", 2}, // refused credentials get one prompt retry
		{"RCPT", "", "unsent (transport)", 1},
		{"DATA", "", "unsent (transport)", 1},
		{"RCPT", "451 try later", "unsent (throttled)", 1},
		{".", "451 try later", "unsent (throttled)", 1},
		{"RCPT", "550 no such user", "rejected", 1},
		{".", "554 spam", "rejected", 1},
		{".", "", "unknown", 1},
	} {
		t.Run(c.failAt+" "+c.failure, func(t *testing.T) {
			listener, err := net.Listen("tcp", "127.0.0.1:0")
			require.NoError(t, err)
			defer listener.Close()
			var connections atomic.Int32
			go func() {
				for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
					connections.Add(1)
					go serveSMTP(conn, c.failAt, c.failure)
				}
			}()
			target := smtpTarget(new(net.Dialer).DialContext, listener.Addr().String(), smtp.PlainAuth("", "shop", "secret", "127.0.0.1"))
			w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"mail": target}})

			_, err = w.Do(t.Context(), "order-1729", "thanks", mail("shop@example.org", "ada@example.org", "Subject: Thank you\r\n\r\n"))
			got := "sent"
			switch held, isHeld := errors.AsType[*intentlog.HeldError](err); {
			case isHeld && held.MayHaveArrived:
				got = "unknown"
				require.False(t, held.AutoResolves)
			case isHeld:
				got = fmt.Sprintf("unsent (%s)", held.Reason)
				require.True(t, held.AutoResolves)
			case err != nil:
				got = "rejected"
				require.ErrorIs(t, err, intentlog.ErrNoEffect)
				require.ErrorContains(t, err, c.failure[len("550 "):])
				require.Empty(t, mustHolds(t, w))
			}
			require.Equal(t, c.want, got)
			require.Equal(t, c.connections, connections.Load())
		})
	}
}
