package main

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"encoding/pem"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"

	"github.com/jackc/pgx/v5"

	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/store/pgstore"
)

// A feature is one line of the command costs. It is measured in a new process, on a new log.
type feature struct {
	via, name string
	before    string // the names of the steps that prepare the log
	what      string // a step, the arguments of intentctl, a page of the console, or a load of the proxy
}

var features = []feature{
	{"recovery", "Send", "", "send"},
	{"recovery", "Send, redelivered", "send", "send"},
	{"recovery", "Send, one job", "", "send-one-job"},
	{"recovery", "unchanged holds", "hold recover", "recover"},
	{"recovery", "retries in an outage", "outage recover", "recover"},
	{"recovery", "enqueued actions", "enqueue", "recover"},
	{"recovery", "Resolve", "hold", "resolve"},
	{"recovery", "Report", "pend", "report"},

	{"Worker", "Do", "", "do"},
	{"Worker", "Do, redelivered", "do", "do"},
	{"Worker", "Do, one job", "", "do-one-job"},
	{"Worker", "Do, one job, redelivered", "do-one-job", "do-one-job"},
	{"Worker", "Call", "", "call"},
	{"Worker", "Job", "", "job"},
	{"Worker", "Enqueue", "", "enqueue"},
	{"Worker", "RunOnce", "enqueue", "run"},
	{"Worker", "RunOnce, one job", "sql-one-job", "run"},
	{"Worker", "Holds", "hold", "holds"},
	{"Worker", "Cancel", "enqueue", "cancel"},

	{"SQL", "enqueue", "", "sql"},
	{"SQL", "enqueue, one job", "", "sql-one-job"},
	{"SQL", "actions", "do", "view"},
	{"SQL", "actions, one job", "do-one-job", "view"},

	{"proxy", "actions", "", "jobs"},
	{"proxy", "actions, redelivered", "do", "jobs"},
	{"proxy", "actions, one job", "", "one-job"},
	{"proxy", "reads", "", "reads"},

	{"intentctl", "list", "hold", "list"},
	{"intentctl", "trace, one job", "do-one-job", "trace job-0"},
	{"intentctl", "confirm", "hold", "confirm --by ada --why statement job-0"},
	{"intentctl", "verify", "do", "verify"},

	{"console", "overview", "hold", "/"},
	{"console", "search", "hold", "/find?text=ferrand"},
	{"console", "export", "hold", "/export?as=csv"},
}

// usage is what a feature takes at one size. Except for CPU, it is measured only on Linux.
type usage struct {
	Store       string  `json:"store"`
	Via         string  `json:"via"`
	Feature     string  `json:"feature"`
	Actions     int     `json:"actions"`
	CPU         float64 `json:"cpu_ms"`     // of the process, and of PostgreSQL
	PeakMB      float64 `json:"peak_mb"`    // resident size of the process
	WrittenMB   float64 `json:"written_mb"` // to disk by the process, and to PostgreSQL's write-ahead log
	Connections int64   `json:"connections"`
}

// survey is one execution of the command costs.
type survey struct {
	shape       shape
	dir         string
	self, tool  string
	server      *pgtest.Server // nil unless PostgreSQL is measured
	logs        int
	connections atomic.Int64 // that the service has accepted
}

// costs runs each feature through each interface, at a usual size and at ten times that.
func costs(ctx context.Context, fs *flag.FlagSet, args []string, r *report) (err error) {
	s := &survey{}
	fs.IntVar(&s.shape.Actions, "actions", 100, "the usual number of actions")
	fs.IntVar(&s.shape.Body, "body", 450, "bytes in a request")
	response := fs.Int("response", 450, "bytes in a response")
	stores := fs.String("stores", "sqlite,postgres", "the stores to measure")
	only := fs.String("only", "", "a regular expression that selects lines, such as Worker.*job")
	if err := fs.Parse(args); err != nil {
		return err
	}
	selected, err := regexp.Compile(*only)
	if err != nil {
		return err
	}

	dir, err := os.MkdirTemp(".", ".bench-") // the directory for temporary files may be in memory
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)

	service := s.serve(*response)
	defer service.Close()
	if err := s.prepare(ctx, dir, service); err != nil {
		return err
	}

	for kind := range strings.SplitSeq(*stores, ",") {
		if kind == "postgres" {
			s.server, err = pgtest.Start(ctx, nil)
			if err != nil {
				return err
			}
			defer s.server.Close()
		} else if kind != "sqlite" {
			return fmt.Errorf("unknown store %q: use sqlite or postgres", kind)
		}

		for _, f := range features {
			if !selected.MatchString(f.via+" "+f.name) || (f.what == "view" && kind == "sqlite") {
				continue
			}
			if err := s.compare(ctx, kind, f, r); err != nil {
				return fmt.Errorf("%s, %s, %s: %w", kind, f.via, f.name, err)
			}
		}
	}
	return nil
}

// serve starts a service that speaks HTTP/1.1 over TLS. The path selects its response.
func (s *survey) serve(size int) *httptest.Server {
	text := filler(size)
	service := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.WriteHeader(cmp.Or(map[string]int{"/lost": 500, "/down": 503}[r.URL.Path], 200))
		fmt.Fprintf(w, `{"id":"1","state":%q,"text":%q}`, r.URL.Path, text)
	}))
	service.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			s.connections.Add(1)
		}
	}
	service.Config.ErrorLog = quietLog
	service.StartTLS()
	return service
}

// prepare builds intentctl, and writes the files that the measured processes need.
func (s *survey) prepare(ctx context.Context, dir string, service *httptest.Server) (err error) {
	s.shape.Service = service.URL
	s.dir, err = filepath.Abs(dir)
	if err != nil {
		return err
	}
	s.self, err = os.Executable()
	if err != nil {
		return err
	}
	s.tool, err = buildTool(ctx, s.dir)

	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: service.Certificate().Raw})
	config := fmt.Sprintf(`{"token": "bench", "targets": {"service": {"base": %q}}}`, service.URL)
	return cmp.Or(err, os.WriteFile(filepath.Join(s.dir, "ca.pem"), certificate, 0o600), os.WriteFile(filepath.Join(s.dir, "proxy.json"), []byte(config), 0o600))
}

// compare measures a feature at both sizes.
func (s *survey) compare(ctx context.Context, kind string, f feature, r *report) error {
	var usual usage
	for _, times := range []int{1, 10} {
		sh := s.shape
		sh.Actions *= times
		got, err := s.measure(ctx, kind, f, sh)
		if err != nil {
			return err
		}

		growth := ""
		if times == 1 {
			usual = got
		} else {
			growth = fmt.Sprintf("  %5.1f times the CPU", got.CPU/usual.CPU)
		}
		r.print(got, "%-8s %-9s %-25s %6d actions %7.0f ms CPU %5.0f MB peak %8.1f MB written %4d connections%s",
			kind, f.via, f.name, got.Actions, got.CPU, got.PeakMB, got.WrittenMB, got.Connections, growth)
	}
	return nil
}

func (s *survey) measure(ctx context.Context, kind string, f feature, sh shape) (got usage, err error) {
	s.logs++
	dir := filepath.Join(s.dir, fmt.Sprint(s.logs))
	if err := os.Mkdir(dir, 0o700); err != nil {
		return got, err
	}
	defer os.RemoveAll(dir)

	sh.Log = filepath.Join(dir, "intents.db")
	serverUsage := func() (cpuMS, writtenMB float64) { return 0, 0 }
	if kind == "postgres" {
		admin, err := pgx.Connect(ctx, s.server.URL("postgres"))
		if err != nil {
			return got, err
		}
		defer admin.Close(ctx)

		name := fmt.Sprint("costs_", s.logs)
		sh.Log = s.server.URL(name)
		if _, err := admin.Exec(ctx, "CREATE DATABASE "+name); err != nil {
			return got, err
		}
		defer func() { _, _ = admin.Exec(ctx, "DROP DATABASE "+name+" WITH (FORCE)") }() // Its vacuum would disturb later lines.

		cpu, err := serverOf(ctx, sh.Log)
		if err := cmp.Or(err, pgstore.Migrate(ctx, sh.Log, nil)); err != nil {
			return got, err
		}
		serverUsage = func() (cpuMS, writtenMB float64) {
			_ = admin.QueryRow(ctx, `SELECT (pg_current_wal_lsn() - '0/0')::float8 / 1e6`).Scan(&writtenMB)
			return cpu() / 1000, writtenMB
		}
	}

	for step := range strings.FieldsSeq("open " + f.before) {
		if err := finish(s.step(ctx, step, sh)); err != nil {
			return got, fmt.Errorf("%s: %w", step, err)
		}
	}

	s.connections.Store(0)
	cpuBefore, writtenBefore := serverUsage()
	cmd, err := s.run(ctx, f, sh)
	if err != nil {
		return got, err
	}
	cpu, written := serverUsage()

	state := cmd.ProcessState
	return usage{
		Store: kind, Via: f.via, Feature: f.name, Actions: sh.Actions, Connections: s.connections.Load(),
		CPU:       (state.UserTime()+state.SystemTime()).Seconds()*1000 + cpu - cpuBefore,
		PeakMB:    resourceUsage(state, "Maxrss") / 1024,
		WrittenMB: resourceUsage(state, "Oublock")*512/1e6 + written - writtenBefore,
	}, nil
}

// run runs the process that a feature measures, to its end.
func (s *survey) run(ctx context.Context, f feature, sh shape) (*exec.Cmd, error) {
	tool := func(args ...string) *exec.Cmd {
		return s.command(ctx, s.tool, append([]string{"--log", sh.Log}, args...)...)
	}

	var cmd *exec.Cmd
	switch f.via {
	case "proxy":
		cmd = tool("proxy", "--unsafe-location", "--listen", "127.0.0.1:0", filepath.Join(s.dir, "proxy.json"))
		return cmd, whileServing(cmd, func(url string) error { return loadProxy(ctx, url, f.what, sh) })
	case "console":
		cmd = tool("serve")
		return cmd, whileServing(cmd, func(signIn string) error {
			jar, _ := cookiejar.New(nil) // it never fails
			base, _, _ := strings.Cut(signIn, "/?")
			client := &http.Client{Jar: jar}
			return errors.Join(request(ctx, client, signIn, nil, nil), request(ctx, client, base+f.what, nil, nil))
		})
	case "intentctl":
		cmd = tool(strings.Fields(f.what)...)
	default:
		cmd = s.step(ctx, f.what, sh)
	}
	return cmd, finish(cmd)
}

func (s *survey) step(ctx context.Context, name string, sh shape) *exec.Cmd {
	arg, _ := json.Marshal(sh) // strings and numbers always encode
	return s.command(ctx, s.self, "costs-one", name, string(arg))
}

// command returns a process that trusts the service's certificate, and so needs no Transport.
func (s *survey) command(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = append(os.Environ(), "SSL_CERT_FILE="+filepath.Join(s.dir, "ca.pem"), "SSL_CERT_DIR="+s.dir+"/none")
	return cmd
}

// finish runs a command, and discards its output unless it fails.
func finish(cmd *exec.Cmd) error {
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	if err := cmd.Run(); err != nil && cmd.ProcessState.ExitCode() != 3 { // 3: requests are on hold
		return fmt.Errorf("%w: %.2000s", err, &stderr)
	}
	return nil
}

var printedURL = regexp.MustCompile(`http://127\.0\.0\.1:[^\s"]+`)

// whileServing starts a server, calls use with the URL that it prints, and then interrupts it.
func whileServing(cmd *exec.Cmd, use func(url string) error) error {
	out, err := cmd.StdoutPipe()
	cmd.Stderr = cmd.Stdout
	if err := cmp.Or(err, cmd.Start()); err != nil {
		return err
	}
	defer func() { _ = cmd.Process.Signal(os.Interrupt); _ = cmd.Wait() }()

	var printed strings.Builder
	for lines := bufio.NewScanner(out); lines.Scan(); {
		printed.WriteString(lines.Text() + "\n")
		if url := printedURL.FindString(lines.Text()); url != "" {
			go func() { _, _ = io.Copy(io.Discard, out) }()
			return use(url)
		}
	}
	return fmt.Errorf("the server didn't start: %s", printed.String())
}

func loadProxy(ctx context.Context, url, kind string, sh shape) error {
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: callersAtOnce}}
	defer client.CloseIdleConnections()

	body := sh.intent("/done").Payload
	return sh.each(kind == "one-job", func(job, name string) error {
		header := http.Header{"Intentlog-Token": {"bench"}}
		if kind == "reads" {
			return request(ctx, client, url+"/service/done", header, nil)
		}

		header.Set("Intentlog-Action", job+"/"+name)
		header.Set("Content-Type", "application/json")
		return request(ctx, client, url+"/service/done", header, body)
	})
}

// request sends a POST, or a GET if body is nil, and expects status 200.
func request(ctx context.Context, client *http.Client, url string, header http.Header, body []byte) error {
	method := http.MethodPost
	if body == nil {
		method = http.MethodGet
	}
	req, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	if header != nil {
		req.Header = header
	}

	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	if resp.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(io.LimitReader(resp.Body, 500))
		return fmt.Errorf("%s: %s", resp.Status, text)
	}
	_, err = io.Copy(io.Discard, resp.Body)
	return err
}
