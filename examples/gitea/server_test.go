//go:build unix

package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/testenv"
)

// A server is a real Gitea with the user "bot".
type server struct {
	url, token string

	dir        string
	account    *user.User
	credential *syscall.Credential // nil unless the test runs as root, which Gitea refuses

	process *exec.Cmd
	guard   *exec.Cmd // kills process if the test binary dies first
}

const appINI = `[server]
HTTP_ADDR = 127.0.0.1
HTTP_PORT = %d
OFFLINE_MODE = true
DISABLE_SSH = true
[database]
DB_TYPE = sqlite3
SQLITE_JOURNAL_MODE = WAL
SQLITE_TIMEOUT = 20000
[indexer]
ISSUE_INDEXER_TYPE = %s
[security]
INSTALL_LOCK = true
[cron.update_checker]
ENABLED = false
[log]
LEVEL = Warn
`

func needGitea(t *testing.T) {
	testenv.Feature(t, testenv.Gitea, func() error {
		if _, err := exec.LookPath("gitea"); err != nil {
			return fmt.Errorf("%w; the comment in examples/gitea/main.go says how to install it", err)
		}
		return nil
	})
}

// startServer runs a new Gitea until the test ends. indexer selects its text search: "bleve" is the
// default, and "db" needs no work for each new issue.
func startServer(t *testing.T, indexer string) *server {
	// Another user couldn't enter t.TempDir.
	dir, err := os.MkdirTemp("", "gitea")
	require.NoError(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	s := &server{url: "http://" + listener.Addr().String(), dir: dir}
	config := filepath.Join(dir, "app.ini")
	require.NoError(t, os.WriteFile(config, fmt.Appendf(nil, appINI, listener.Addr().(*net.TCPAddr).Port, indexer), 0o600))

	s.account, err = user.Current()
	require.NoError(t, err)
	if os.Geteuid() == 0 {
		s.account, err = user.Lookup("nobody")
		require.NoError(t, err)
		uid, _ := strconv.Atoi(s.account.Uid)
		gid, _ := strconv.Atoi(s.account.Gid)
		s.credential = &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
		require.NoError(t, os.Chown(dir, uid, gid))
		require.NoError(t, os.Chown(config, uid, gid))
	}

	output, err := s.command("migrate").CombinedOutput()
	require.NoError(t, err, "%s", output)
	s.token = s.addUser(t, "bot", "write:issue,write:repository,write:user")

	listener.Close() // The port was reserved until now.
	t.Cleanup(s.kill)
	require.NoError(t, s.start())
	return s
}

func (s *server) command(args ...string) *exec.Cmd {
	cmd := exec.Command("gitea", append([]string{"--work-path", s.dir, "--config", filepath.Join(s.dir, "app.ini")}, args...)...)
	cmd.Dir = s.dir
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + s.dir, "USER=" + s.account.Username}
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: s.credential}
	return cmd
}

// addUser creates a user, and returns its token.
func (s *server) addUser(t *testing.T, name, scopes string) string {
	output, err := s.command("admin", "user", "create", "--username", name, "--email", name+"@example.com", "--random-password",
		"--must-change-password=false", "--access-token", "--access-token-scopes", scopes).CombinedOutput()
	require.NoError(t, err, "%s", output)
	token := regexp.MustCompile(`\b[0-9a-f]{40}\b`).Find(output)
	require.NotNil(t, token, "%s", output)
	return string(token)
}

// start starts the server, and waits until it answers.
func (s *server) start() error {
	// A kill may have damaged these, and they hold nothing that the tests read afterward.
	os.RemoveAll(filepath.Join(s.dir, "data", "indexers"))
	os.RemoveAll(filepath.Join(s.dir, "data", "queues"))

	output, err := os.Create(filepath.Join(s.dir, "output"))
	if err != nil {
		return err
	}
	defer output.Close()

	process := s.command("web")
	process.Stdout = output
	process.Stderr = output
	if err := process.Start(); err != nil {
		return err
	}
	s.process = process

	guard := exec.Command("sh", "-c", `read -r _; kill -KILL "$0"`, strconv.Itoa(process.Process.Pid))
	if _, err := guard.StdinPipe(); err != nil {
		return err
	}
	if err := guard.Start(); err != nil {
		return err
	}
	s.guard = guard

	for deadline := time.Now().Add(3 * time.Minute); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		if resp, err := http.Get(s.url + "/api/v1/version"); err == nil {
			return resp.Body.Close()
		}
	}
	text, _ := os.ReadFile(output.Name())
	return fmt.Errorf("Gitea didn't start; it wrote: %s", text)
}

// kill kills the server, and waits until it is dead.
func (s *server) kill() {
	for _, cmd := range []*exec.Cmd{s.guard, s.process} {
		if cmd != nil {
			cmd.Process.Kill()
			cmd.Wait()
		}
	}
}

// call makes a request that must succeed, and decodes the response into result unless that is nil.
func (s *server) call(t *testing.T, token, method, path string, body, result any) {
	t.Helper()
	payload, err := json.Marshal(body)
	require.NoError(t, err)
	req, err := http.NewRequestWithContext(t.Context(), method, s.url+"/api/v1"+path, bytes.NewReader(payload))
	require.NoError(t, err)
	req.Header.Set("Authorization", "Bearer "+token)
	req.Header.Set("Content-Type", "application/json")
	req.Close = true // An idle connection wouldn't survive a kill.

	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	require.Less(t, resp.StatusCode, 300, "%s %s: %s", method, path, text)
	if result != nil {
		require.NoError(t, json.Unmarshal(text, result))
	}
}

// newTracker creates a repository, and returns a tracker for it that has no log.
func (s *server) newTracker(t *testing.T, name string) *tracker {
	s.call(t, s.token, "POST", "/user/repos", map[string]string{"name": name}, nil)
	return &tracker{url: s.url, repo: "bot/" + name, token: s.token, bot: "bot"}
}

// tickets returns the numbers of each job's issues. It goes by their titles, so that it shares no
// mistake with findTicket.
func (s *server) tickets(t *testing.T, repo string) map[string][]string {
	byJob := map[string][]string{}
	for page := 1; ; page++ {
		var issues []struct {
			Number json.Number
			Title  string
		}
		s.call(t, s.token, "GET", fmt.Sprintf("/repos/%s/issues?state=all&limit=50&page=%d", repo, page), nil, &issues)
		if len(issues) == 0 {
			return byJob
		}
		for _, issue := range issues {
			job := strings.TrimPrefix(issue.Title, "Follow up on ")
			byJob[job] = append(byJob[job], issue.Number.String())
		}
	}
}
