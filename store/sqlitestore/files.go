package sqlitestore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/gofrs/flock"

	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/sqlitedriver"
	"github.com/intentlog/intentlog/store"
)

// Suffixes that are added to the database's path to name the store's own files.
const (
	ackedSuffix  = "-acked"
	guestSuffix  = "-guest"
	newSuffix    = "-new"
	workerSuffix = "-worker-"
)

// logSuffixes name the files that hold a log's data.
var logSuffixes = []string{"", "-wal", "-shm", "-journal", ackedSuffix}

// locate returns the absolute path of a log, with symbolic links in its directory resolved.
// It refuses a directory in which any user could replace the log.
func locate(path string) (string, error) {
	if path == "" {
		return "", errors.New("the path is empty: configure the absolute path of the log's file")
	}
	if strings.HasPrefix(path, ":") || strings.HasPrefix(path, "file:") {
		return "", fmt.Errorf("%s is not a file path: use sqlitestore.New for a data source name, or package memstore for a log in memory", ids.Quote(path))
	}
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		return "", fmt.Errorf("%w: %s is a directory", store.ErrWrongLog, path)
	}

	abs, err := filepath.Abs(path)
	if err != nil {
		return "", err
	}

	dir, err := filepath.EvalSymlinks(filepath.Dir(abs))
	if err != nil && mayHavePassword(path) { // The error would quote a part of the path.
		return "", errConnectionString
	}
	if err != nil {
		return "", err
	}

	info, err := os.Stat(dir)
	if err != nil {
		return "", err
	}
	if openNoFollow != 0 && info.Mode().Perm()&0o002 != 0 && info.Mode()&os.ModeSticky == 0 {
		return "", fmt.Errorf("directory %s is world-writable: use a subdirectory with mode 0700, or restrict its mode", dir)
	}
	return filepath.Join(dir, filepath.Base(abs)), nil
}

var errConnectionString = fmt.Errorf("%w, and the path looks like a URL or a connection string: "+
	"pass the path of a file in an existing directory, or use pgstore.Open for PostgreSQL", store.ErrNotFound)

// mayHavePassword reports whether path looks like the address of another kind of database.
func mayHavePassword(path string) bool {
	path = strings.TrimPrefix(path, filepath.VolumeName(path)) // The C in C:\Users\ann@corp is no user.
	return ids.Hide(path) != path
}

func endsInSpace(path string) bool { return strings.TrimRightFunc(path, unicode.IsSpace) != path }

// displayPath returns a path for an error, without a password, and in quotes if its end is invisible.
func displayPath(path string) string {
	switch {
	case mayHavePassword(path):
		return ids.Hide(path)
	case endsInSpace(path):
		return strconv.Quote(path)
	}
	return path
}

// checkFiles returns an error unless the log's files are regular files owned by this user or root.
// Ownership matters because whoever can write the log controls what workers send. Hard links are
// refused because each name would get its own write-ahead log.
//
// checkFiles must not open the files: closing any descriptor would release the POSIX locks that
// SQLite holds in this process.
func checkFiles(path string, readOnly bool) error {
	me := os.Geteuid()
	rootReads := me == 0 && readOnly
	for _, suffix := range logSuffixes {
		name := path + suffix
		info, err := os.Lstat(name)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			return err
		}

		switch owner, links := ownerOf(info); {
		case info.Mode()&os.ModeSymlink != 0:
			return fmt.Errorf("%w: %s is a symbolic link: use the path that it points to", store.ErrWrongLog, name)
		case !info.Mode().IsRegular():
			return fmt.Errorf("%w: %s is not a file", store.ErrWrongLog, name)
		case suffix == "" && info.Size() == 0:
			return fmt.Errorf("%w: %s is empty: restore the log, or delete the file to start a new one that doesn't know what was sent", store.ErrWrongLog, name)
		case links > 1:
			return fmt.Errorf("%w: %s has %d hard links: remove the others", store.ErrWrongLog, name, links)
		case owner != me && owner != 0 && !rootReads:
			return fmt.Errorf("%w: %s belongs to user %d: run as that user", store.ErrWrongLog, name, owner)
		}
	}
	return nil
}

// probeAccess returns the operating system's reason why the log's files can't be opened, if any. It
// tries the -acked file, which is safe because SQLite holds no locks on it.
func probeAccess(path string, readOnly bool) error {
	flag := os.O_RDWR
	if readOnly {
		flag = os.O_RDONLY
	}

	f, err := os.OpenFile(path+ackedSuffix, flag|openNoFollow, 0)
	if err == nil {
		return f.Close()
	} else if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// hasData reports whether path is a file that is not empty.
func hasData(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && info.Size() > 0
}

// checkNoLeftovers returns an error if one of the given files shows that there was a log at
// path. A new log in its place would repeat every request.
func checkNoLeftovers(path string, suffixes ...string) error {
	for _, suffix := range suffixes {
		if hasData(path + suffix) {
			return fmt.Errorf("%w, but %s shows that there used to be one: restore the log, or delete that file to start a new one that doesn't know what was sent", store.ErrNotFound, path+suffix)
		}
	}
	return nil
}

// createFile creates a log unless another process has just done so. It builds the log under a
// temporary name, so that a crash can't leave a partial one. Its lock creates the -acked file
// first, which [Store.checkCopiedWhole] relies on.
func createFile(ctx context.Context, path string) error {
	lock := flock.New(path+ackedSuffix, flock.SetFlag(os.O_CREATE|os.O_RDWR|openNoFollow))
	if _, err := lock.TryLockContext(ctx, 5*time.Millisecond); err != nil {
		return err
	}
	defer lock.Close()

	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := checkNoLeftovers(path, ackedSuffix, "-wal", "-journal"); err != nil {
		return err
	}

	temp := path + newSuffix
	for _, suffix := range []string{"", "-wal", "-shm", "-journal"} {
		if err := os.Remove(temp + suffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}

	return buildFile(path, func(temp string) error {
		db, err := openDB(temp, "mode=rw")
		if err != nil {
			return err
		}

		err = createTables(ctx, db)
		if err == nil {
			_, err = db.ExecContext(ctx, "PRAGMA journal_mode = WAL")
		}
		return errors.Join(err, db.Close())
	})
}

// buildFile calls fill to write a database under a temporary name, and then renames it to path.
func buildFile(path string, fill func(temp string) error) error {
	temp := path + newSuffix
	f, err := os.OpenFile(temp, os.O_RDWR|os.O_CREATE|os.O_EXCL|openNoFollow, 0o600) // SQLite would choose 0644
	if err != nil {
		return err
	}

	err = fill(temp)
	if err == nil {
		err = f.Sync()
	}

	err = errors.Join(err, f.Close())
	if err == nil {
		err = os.Rename(temp, path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(temp))
	}
	return syncDir(filepath.Dir(path))
}

// openDB returns a pool for an existing file. Each of params is a parameter of the driver.
//
// Large sorts stay in memory, because a container with a read-only root file system has no place
// for SQLite's temporary files. Without fullfsync, macOS doesn't flush the drive's cache.
func openDB(path string, params ...string) (*sql.DB, error) {
	uri := url.URL{Scheme: "file", Path: "/" + strings.TrimPrefix(filepath.ToSlash(path), "/")}
	uri.RawQuery = strings.Join(append(params, "_pragma=synchronous(FULL)", "_pragma=fullfsync(ON)", "_pragma=trusted_schema(OFF)", "_pragma=temp_store(MEMORY)"), "&")
	return sqlitedriver.Open(uri.String())
}

// position identifies a log and counts the store's commits to it. The program's own transactions
// don't count, even if they enqueue an action.
//
// SQLite treats a missing or damaged write-ahead log as a shorter one, and so can lose commits
// without an error. To detect that, the store also writes its position to x.db-acked after each
// commit. That file isn't synced, and processes may overwrite it out of order, so the position in
// it may be too low but is never too high.
type position struct {
	logID   string
	commits int64
}

// encode returns the contents of the file: one line of a fixed length, with a checksum.
func (p position) encode() []byte {
	line := fmt.Appendf(nil, "%s %019d", p.logID, p.commits)
	return fmt.Appendf(line, " %08x\n", crc32.ChecksumIEEE(line))
}

// readAcked reads the position in the -acked file. It returns the zero position if the file is
// missing, empty or damaged.
func readAcked(path string) (p position) {
	text, _ := os.ReadFile(path + ackedSuffix)
	_, _ = fmt.Sscanf(string(text), "%s %d", &p.logID, &p.commits)
	if string(text) != string(p.encode()) {
		return position{}
	}
	return p
}

// checkReached returns an error unless p is in the same log as acked, and at or after it.
func (p position) checkReached(acked position) error {
	switch {
	case p.logID == "":
		return emptiedError(store.ErrWrongLog)
	case acked.logID != "" && acked.logID != p.logID:
		return fmt.Errorf("%w: its ID is %q, but used to be %q", store.ErrWrongLog, p.logID, acked.logID)
	case acked.commits > p.commits:
		return fmt.Errorf("%w: it has %d commits, but used to have %d", store.ErrLogRegressed, p.commits, acked.commits)
	}
	return nil
}
