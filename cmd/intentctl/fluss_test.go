package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io"
	"net"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
	"uuid"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/fluss/wire"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store/flussstore"
	"github.com/intentlog/intentlog/worker"
)

// Read-only commands append no events, and a worker picks up a decision from the log.
func TestFluss(t *testing.T) {
	t.Parallel()
	fake, err := flusstest.NewFake(flusstest.FakeOptions{TCP: true})
	require.NoError(t, err)
	defer fake.Close()
	st, err := flussstore.Open(t.Context(), fake.Bootstrap(), &flussstore.Options{Create: true, Retention: time.Hour, ReadRemote: flussstore.RemoteDir(t.TempDir())})
	require.NoError(t, err)
	defer st.Close()
	sent := make(chan int32, 10)
	w, err := worker.Open(t.Context(), st, &worker.Options{WorkerID: "shop-0", TakeoverAfter: time.Second, Targets: intentlog.Targets{"bank": {
		MaxSends: 1,
		Send: func(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
			sent <- r.Attempt
			if r.Attempt == 1 {
				return nil, errors.New("response lost")
			}
			return nil, nil
		},
	}}})
	require.NoError(t, err)
	defer w.Close()
	_, err = w.Do(t.Context(), "one", "pay", intent.POST("bank", "/", map[string]int{"amount": 5}))
	require.ErrorAs(t, err, new(*intentlog.HeldError))
	<-sent

	ctl := func(want exitStatus, args ...string) string {
		t.Helper()
		var out, errs bytes.Buffer
		status := run(t.Context(), append([]string{"--log", "fluss://" + fake.Bootstrap()}, args...), &out, &errs)
		require.Equal(t, want, status, "%v: %s%s", args, out.String(), errs.String())
		return out.String() + errs.String()
	}
	events := func() int32 {
		h, err := st.View(t.Context(), "one")
		require.NoError(t, err)
		return h.Events
	}
	before := events()
	appends := fake.Count(wire.API_PRODUCE_LOG)
	require.Contains(t, ctl(exitAttention, "list"), "1 job needs a decision")
	require.Contains(t, ctl(exitOK, "trace", "one"), "Bank gave no clear response")
	require.Contains(t, ctl(exitOK, "find", "one"), "1 request found")
	require.Contains(t, ctl(exitOK, "find", "one", "--csv"), "response lost")
	require.Contains(t, ctl(exitUsage, "list", "--target", "bnak"), "unknown target")
	require.Equal(t, appends, fake.Count(wire.API_PRODUCE_LOG), "these need no right to write")
	for _, args := range [][]string{{"recover", "one"}, {"recover", "--target", "bank"}, {"recover", "--target", "bank", "--yes"}} {
		out := ctl(exitFailure, args...)
		require.Contains(t, out, "no check was requested")
		require.Contains(t, out, "(the one that calls Run), or restart that process")
	}
	ctl(exitOK, "verify")
	require.Contains(t, ctl(exitOK, "reindex"), "jobs: 1.")
	require.Equal(t, before, events())

	testInterventions(t, st, ctl)

	go w.Run(t.Context())
	ctl(exitOK, "retry", "one", "--by", "ada", "--why", "the bank has nothing")
	require.Greater(t, <-sent, int32(1))
	require.Eventually(t, func() bool { return strings.Contains(ctl(exitOK, "trace", "one"), "one: Done") }, time.Minute, 50*time.Millisecond)
}

// runAt runs intentctl on the log at an address, and returns all of its output.
func runAt(t *testing.T, address string, want exitStatus, args ...string) string {
	t.Helper()
	var out bytes.Buffer
	status := run(t.Context(), append([]string{"--log", address}, args...), &out, &out)
	require.Equal(t, want, status, "%v: %s", args, &out)
	return out.String()
}

func TestFlussInvalidAddress(t *testing.T) {
	t.Parallel()
	for address, want := range map[string]string{
		"fluss://ada:hunter2@host:1/table":        "DATABASE.TABLE",
		"fluss://ada:hunter2@host:1?ssl=true":     "the only parameters are",
		"fluss://ada:hunter2@host:1?tls=yes":      "tls=true",
		"fluss://ada:hunter2%@host:1":             "escape",
		"fluss://ada:hunter2?hunter2@host:1":      "the only parameters are",
		"fluss://ada@host:1?password=hunter2":     "the only parameters are",
		"fluss://ada:hunter2@host:1?plaintext=no": "plaintext=true",
	} {
		out := runAt(t, address, exitUsage, "list")
		require.Contains(t, out, want)
		require.NotContains(t, out, "hunter2")
	}

	l := logFlags{flag: "fluss://ada:hunter2@[::1]:1,[::1]:2?tls=true"}
	require.Equal(t, "[::1]:1,[::1]:2", l.displayName())
}

func TestFlussTLS(t *testing.T) {
	t.Parallel()
	fake, err := flusstest.NewFake(flusstest.FakeOptions{TCP: true, Users: map[string]string{"ada": "p@ss/word"}})
	require.NoError(t, err)
	defer fake.Close()
	st, err := flussstore.Open(t.Context(), fake.Bootstrap(), &flussstore.Options{Create: true, User: "ada", Password: "p@ss/word"})
	require.NoError(t, err)
	require.NoError(t, st.Close())

	// The proxy and the client both use httptest's certificate, which is valid for 127.0.0.1.
	donor := httptest.NewTLSServer(nil)
	donor.Close()
	certificate := donor.TLS.Certificates[0]
	key, err := x509.MarshalPKCS8PrivateKey(certificate.PrivateKey)
	require.NoError(t, err)
	writePEM := func(kind string, content []byte) string {
		path := filepath.Join(t.TempDir(), "file.pem")
		require.NoError(t, os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: content}), 0o600))
		return url.QueryEscape(path)
	}
	certFile := writePEM("CERTIFICATE", certificate.Certificate[0])
	keyFile := writePEM("PRIVATE KEY", key)

	proxy, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{certificate}, ClientAuth: tls.RequireAnyClientCert})
	require.NoError(t, err)
	defer proxy.Close()
	go forward(proxy, fake.Tablet(0))
	fake.SetHook(func(flusstest.Request) flusstest.Action {
		return flusstest.Action{Edit: func(response proto.Message) {
			if m, ok := response.(*wire.MetadataResponse); ok {
				m.Coordinator = nil
				m.Tablets[0].Port = new(int32(proxy.Addr().(*net.TCPAddr).Port))
			}
		}}
	})

	address := "fluss://ada:p%40ss%2Fword@" + proxy.Addr().String()
	runAt(t, address+"?ca="+certFile+"&cert="+certFile+"&key="+keyFile, exitOK, "list")
	runAt(t, address+"?ca="+certFile, exitFailure, "list")
	require.Contains(t, runAt(t, address+"?tls=true", exitFailure, "list"), "certificate")
}

// forward connects everything that a listener accepts to an address, until the listener is closed.
func forward(l net.Listener, addr string) {
	for {
		client, err := l.Accept()
		if err != nil {
			return
		}
		go func() {
			defer client.Close()
			server, err := net.Dial("tcp", addr)
			if err != nil {
				return
			}
			defer server.Close()
			go io.Copy(client, server)
			io.Copy(server, client)
		}()
	}
}

// Each user gets exactly the rights that docs/fluss.md lists under "Access control".
func TestFlussAccessControl(t *testing.T) {
	testenv.Long(t)
	const password = "s3cret"
	cluster := flusstest.NewCluster(t, flusstest.ClusterOptions{
		QuickStart: true,
		Users:      map[string]string{"admin": password, "owner": password, "worker": password, "reader": password, "stranger": password},
		Config:     map[string]string{"authorizer.enabled": "true", "super.users": "User:admin", "zookeeper.client.session-timeout": "20s"},
	})
	host := cluster.SASLBootstrap()
	admin := flusstest.NewAdmin(t, fluss.Options{Bootstrap: []string{host}, User: "admin", Password: password})

	// The owner may create tables in one database, but has no rights on the cluster.
	var database string
	create := true
	open := func(user string) (*flussstore.Store, error) {
		return flussstore.Open(t.Context(), host, &flussstore.Options{
			Database: database, User: user, Password: password, Create: create, Replicas: 1, SQLTables: true, Retention: time.Hour,
		})
	}
	flusstest.RetryMissedTables(t, func() error {
		database = "shop" + uuid.New().String()[:8]
		createDatabase := &wire.CreateDatabaseRequest{Name: &database, IgnoreIfExists: new(true)}
		require.NoError(t, admin.CallCoordinator(t.Context(), wire.API_CREATE_DATABASE, createDatabase, &wire.Empty{}))
		admin.Grant("owner", database, "CREATE", "READ", "WRITE")
		admin.Grant("worker", database, "READ", "WRITE")
		admin.Grant("reader", database, "READ")

		_, err := open("worker")
		require.ErrorContains(t, err, "as a user who has the CREATE permission")
		st, err := open("owner")
		if err != nil {
			return err
		}
		return st.Close()
	})
	create = false
	as := func(user string) string { return "fluss://" + user + "@" + host + "/" + database + ".job_events" }

	st, err := open("worker")
	require.NoError(t, err)
	w, err := worker.Open(t.Context(), st, &worker.Options{WorkerID: "shop-0", Targets: intentlog.Targets{"bank": {
		MaxSends: 1,
		Send: func(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
			if r.Job == "lost" {
				return nil, errors.New("response lost")
			}
			return nil, nil
		},
	}}})
	require.NoError(t, err)
	payment := intent.POST("bank", "/", map[string]int{"amount": 5})
	for _, job := range []string{"kept", "erased"} {
		_, err = w.Do(t.Context(), job, "pay", payment)
		require.NoError(t, err)
	}
	_, err = w.Do(t.Context(), "lost", "pay", payment)
	require.ErrorAs(t, err, new(*intentlog.HeldError))
	var firstEvents []string
	for _, job := range []string{"kept", "erased"} {
		h, err := st.View(t.Context(), job)
		require.NoError(t, err)
		firstEvents = append(firstEvents, h.Records[0].EventID)
	}
	require.NoError(t, w.Close())
	require.NoError(t, st.Close(), "Close writes a checkpoint")

	require.Contains(t, runAt(t, "fluss://"+host, exitFailure, "list"), flussPasswordVariable)
	t.Setenv(flussPasswordVariable, "wrong")
	require.Contains(t, runAt(t, as("reader"), exitFailure, "list"), "AUTHENTICATION")
	t.Setenv(flussPasswordVariable, password)
	require.Contains(t, runAt(t, as("stranger"), exitFailure, "list"), "AUTHORIZATION")

	confirm := []string{"confirm", "lost", "--by", "ada", "--why", "on the statement"}
	require.Contains(t, runAt(t, as("reader"), exitAttention, "list"), "lost")
	require.Contains(t, runAt(t, as("reader"), exitOK, "trace", "kept"), "kept: Done")
	require.Contains(t, runAt(t, as("reader"), exitOK, "find", "kept"), "1 request found")
	require.Contains(t, runAt(t, as("reader"), exitOK, "restored"), "after the last surviving event, at")
	require.Contains(t, runAt(t, as("reader"), exitFailure, confirm...), "AUTHORIZATION")
	require.Contains(t, runAt(t, as("reader"), exitFailure, "verify"), "needs the WRITE permission")
	st, err = open("reader")
	require.NoError(t, err)
	_, err = recovery.Recover(t.Context(), st, nil, nil)
	require.ErrorContains(t, err, "needs the WRITE permission")
	require.NoError(t, st.Close())
	runAt(t, as("worker"), exitOK, confirm...)
	runAt(t, as("worker"), exitOK, "verify")

	// Follow the advice that delete prints.
	inEventsByID := func() int {
		table, err := admin.OpenTable(t.Context(), fluss.Path{Database: database, Table: "events_by_id"})
		require.NoError(t, err)
		rows, err := table.Lookup(t.Context(), firstEvents)
		require.NoError(t, err)
		return len(rows)
	}
	st, err = open("worker") // Unlike intentctl, the store doesn't wait for the job to be a minute old.
	require.NoError(t, err)
	require.NoError(t, errors.Join(st.Delete(t.Context(), "erased"), st.Close()))
	require.Contains(t, runAt(t, as("worker"), exitOK, "delete", "erased", "--yes"), "DROP TABLE events_by_id")
	require.Equal(t, 2, inEventsByID())
	owner := flusstest.NewAdmin(t, fluss.Options{Bootstrap: []string{host}, User: "owner", Password: password})
	require.ErrorContains(t, owner.DropTable(t.Context(), fluss.Path{Database: database, Table: "jobs"}), "AUTHORIZATION")
	admin.Grant("owner", database, "DROP")
	for try := 1; ; try++ {
		for _, table := range []string{"events_by_id", "jobs"} {
			require.Eventually(t, func() bool { // The grant takes a moment.
				return owner.DropTable(t.Context(), fluss.Path{Database: database, Table: table}) == nil
			}, time.Minute, 50*time.Millisecond)
		}
		var out strings.Builder
		status := run(t.Context(), []string{"--log", as("owner"), "reindex"}, &out, &out)
		if strings.Contains(out.String(), flussstore.ErrNoLeader.Error()) && try < 5 { // The coordinator missed a new table.
			continue
		}
		require.Equal(t, exitOK, status, out.String())
		break
	}
	require.Equal(t, 1, inEventsByID())
}
