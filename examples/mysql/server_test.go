package mysql

import (
	"crypto/rand"
	"database/sql"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/testenv"
)

// patience limits the wait for something that must happen. Only a failing test reaches it.
const patience = 3 * time.Minute

// server is a MariaDB server that belongs to one test, and listens only on a Unix socket.
type server struct {
	command []string
	dir     string
	dsn     string // without the name of a database
	kill    func() // sends SIGKILL, and waits for the server to die
}

func newServer(t *testing.T, flags ...string) *server {
	testenv.SkipOnWindows(t, "there is no shell to supervise the server")
	var program string
	testenv.Feature(t, testenv.MariaDB, func() (err error) {
		program, err = exec.LookPath("/usr/sbin/mariadbd") // usually only in root's PATH
		if err != nil {
			program, err = exec.LookPath("mariadbd")
		}
		return err
	})

	dir, err := os.MkdirTemp("", "mariadb") // The path of t.TempDir can be too long for a socket.
	require.NoError(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })

	socket := filepath.Join(dir, "socket")
	s := &server{dir: dir, dsn: "root@unix(" + socket + ")/", command: []string{
		program, "--no-defaults", "--datadir=" + dir, "--tmpdir=" + dir, "--socket=" + socket, "--skip-networking",
		"--skip-grant-tables", "--innodb-log-file-size=32M", "--innodb-use-native-aio=0",
	}}
	if os.Getuid() == 0 {
		s.command = append(s.command, "--user=root")
	}

	// InnoDB's new files survive a kill only after one clean shutdown.
	out, err := exec.Command(program, append(s.command[1:], "--bootstrap")...).CombinedOutput()
	require.NoError(t, err, "%s", out)

	s.command = append(s.command, "--log-error=error.log")
	s.command = append(s.command, flags...)
	s.start(t)
	return s
}

// start starts the server, and waits until it answers.
func (s *server) start(t *testing.T) {
	// A subshell kills the server when its input is closed, which also happens if the test process
	// dies.
	const script = `exec 3<&0; (read -r line <&3; kill -KILL $$) & exec "$@"`
	cmd := exec.Command("sh", append([]string{"-c", script, "sh"}, s.command...)...)
	input, err := cmd.StdinPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	s.kill = func() {
		input.Close()
		cmd.Wait()
	}
	t.Cleanup(s.kill)

	db, err := sql.Open("mysql", s.dsn)
	require.NoError(t, err)
	defer db.Close()
	for begun := time.Now(); db.Ping() != nil; time.Sleep(20 * time.Millisecond) {
		if time.Since(begun) > patience {
			text, _ := os.ReadFile(filepath.Join(s.dir, "error.log"))
			t.Fatalf("the server didn't start:\n%s", text)
		}
	}
}

// newDatabase creates an empty database, and returns its DSN.
func (s *server) newDatabase(t *testing.T) string {
	name := "log_" + rand.Text()
	execute(t, s.dsn, "CREATE DATABASE "+name)
	return s.dsn + name
}

// newShop creates a database with the log's tables, and returns the DSN of a user who can only read
// and write rows.
func (s *server) newShop(t *testing.T) string {
	// So far the server has no accounts. The script that creates their tables is installed along
	// with it.
	scripts, _ := filepath.Glob(filepath.Join(s.command[0], "../../share/*/*_system_tables.sql"))
	require.NotEmpty(t, scripts)
	script, err := os.ReadFile(scripts[0])
	require.NoError(t, err)

	execute(t, s.dsn, "CREATE DATABASE IF NOT EXISTS mysql; USE mysql;\n"+string(script))
	execute(t, s.dsn, `FLUSH PRIVILEGES; CREATE DATABASE shop; CREATE USER root@localhost, shop@localhost;
		GRANT ALL ON *.* TO root@localhost; GRANT SELECT, INSERT, UPDATE ON shop.* TO shop@localhost`)
	open(t, s.dsn+"shop")
	return strings.Replace(s.dsn, "root@", "shop@", 1) + "shop"
}

func execute(t *testing.T, dsn, statements string) {
	db, err := sql.Open("mysql", dsn+"?multiStatements=true&autocommit=1")
	require.NoError(t, err)
	defer db.Close()
	_, err = db.Exec(statements)
	require.NoError(t, err)
}

func open(t *testing.T, dsn string) *Store {
	log, err := Open(t.Context(), dsn)
	require.NoError(t, err)
	t.Cleanup(func() { log.Close() })
	return log
}
