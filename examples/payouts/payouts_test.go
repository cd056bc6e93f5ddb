//go:build unix

package main

import (
	"bufio"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/javatest"
	"github.com/intentlog/intentlog/internal/test/testenv"
)

// TestOperationsDoc runs the commands of docs/operations.md in one shell, and compares
// their output with the document. Where Ada decides, the test submits the console's
// form.
func TestOperationsDoc(t *testing.T) {
	testenv.Long(t)
	for _, tool := range []string{"bash", "curl"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip(err)
		}
	}
	text, err := os.ReadFile("../../docs/operations.md")
	require.NoError(t, err)
	address, others := free(t), free(t)
	sh := open(t, "ADDRESS="+address, "WORLD="+others)
	here := strings.NewReplacer("localhost:8080", address, "localhost:8081", others,
		"-o bin/", "-o "+sh.dir+"/", "cd bin", "cd "+sh.dir, "\nintentctl", "\n./intentctl")

	printed := ""
	for part := range strings.SplitSeq(here.Replace(string(text)), "\n```") {
		kind, block, _ := strings.Cut(part, "\n")
		switch {
		case kind == "sh":
			printed = sh.run(block)
		case kind == "text":
			for line := range strings.Lines(block) {
				require.Contains(t, printed, strings.TrimSpace(line))
			}
		case strings.Contains(block, "**Ada opens the page**"):
			decide(t, "http://"+address+"/holds/", "invoice-20817")
		case strings.Contains(block, "## What to run"): // repeat the incident
			sh.run(here.Replace(`curl -s -X POST localhost:8080/invoices/invoice-20818 &
until grep 'bank: paid invoice-20818' world.txt; do sleep 0.1; done
kill -9 $service
./payouts serve & service=$!
until grep 'job?id=invoice-20818' world.txt; do sleep 0.1; done`))
		}
	}
	require.Contains(t, sh.run("./intentctl verify -log payouts-copy.db"), "0 damaged")
}

// decide opens the page of a job, and fills in its form.
func decide(t *testing.T, page, job string) {
	visit := func(method, path, form string) string {
		req, err := http.NewRequestWithContext(t.Context(), method, page+path, strings.NewReader(form))
		require.NoError(t, err)
		req.SetBasicAuth("ada", "lovelace")
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		resp, err := http.DefaultClient.Do(req)
		require.NoError(t, err)
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		require.Equal(t, http.StatusOK, resp.StatusCode, string(body))
		return string(body)
	}
	require.Contains(t, visit(http.MethodGet, "", ""), "1 request needs a decision")
	shown := visit(http.MethodGet, "job?id="+job, "")
	require.Contains(t, shown, job+"/payout")
	hold := regexp.MustCompile(`name="hold" value="([^"]+)"`).FindStringSubmatch(shown)
	require.NotNil(t, hold, shown)
	shown = visit(http.MethodPost, "decide", url.Values{
		"hold": {html.UnescapeString(hold[1])}, "decision": {"confirm"}, "why": {"on the statement"},
	}.Encode())
	require.Contains(t, shown, "The decision is saved")
}

// shell runs commands one after another.
type shell struct {
	t   *testing.T
	dir string // an empty folder
	in  io.Writer
	out *bufio.Reader
	n   int
}

// open starts a shell in the repository. The shell and its children end with the test.
func open(t *testing.T, env ...string) *shell {
	cmd := exec.Command("bash", "-e")
	cmd.Dir, cmd.Env = "../..", append(os.Environ(), env...)
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	in, err := cmd.StdinPipe()
	require.NoError(t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	sh := &shell{t: t, dir: t.TempDir(), in: in, out: bufio.NewReader(out)}
	require.NoError(t, cmd.Start())
	_, err = fmt.Fprintln(in, "trap 'kill $(jobs -p)' EXIT") // else they keep the pipe open
	require.NoError(t, err)
	t.Cleanup(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		_ = cmd.Wait()
	})
	return sh
}

// run returns what commands print. The test fails if one of them does.
func (sh *shell) run(commands string) (printed string) {
	sh.n++
	end := fmt.Sprintf("end of %d\n", sh.n)
	_, err := fmt.Fprintf(sh.in, "%s\nprintf '\\n%%s' %q\necho\n", commands, strings.TrimSpace(end))
	require.NoError(sh.t, err)
	for !strings.HasSuffix(printed, "\n"+end) {
		line, err := sh.out.ReadString('\n')
		require.NoError(sh.t, err, "after %s%s", commands, printed)
		printed += line
	}
	sh.t.Log(commands, strings.TrimSuffix(printed, end))
	return printed
}

// free returns an address that is not in use.
func free(t *testing.T) string {
	ports, release, err := javatest.Ports(1)
	require.NoError(t, err)
	t.Cleanup(release)
	return fmt.Sprint("127.0.0.1:", ports[0])
}
