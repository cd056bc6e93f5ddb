package sqlitestore

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/gofrs/flock"

	"github.com/intentlog/intentlog/store"
)

// sharing keeps a virtual machine and its host from both writing to a log in a directory that they
// share, as on Docker Desktop. Their kernels don't see each other's locks, so each would overwrite
// the other's commits.
//
// Only the guest can tell, by the type of the file system. Its writers keep a file next to the log,
// each with a shared lock, and the last one removes it. Writers on the host refuse while it exists.
type sharing struct {
	path   string       // of that file
	isHost bool         // whether this store has to refuse
	lock   *flock.Flock // held by a guest

	metGuest bool // see checkBeforeWrite; guarded by the writer's txLock
}

func isSharedFileSystem(fsType string) bool {
	kind, _, _ := strings.Cut(fsType, ".") // as in fuse.grpcfuse
	return slices.Contains([]string{"fuse", "virtiofs", "9p", "fakeowner", "vboxsf", "prl_fs"}, kind)
}

// startSharing announces a guest's writer, or checks that a host's writer is alone.
func (s *Store) startSharing(ctx context.Context, all mounts) error {
	if s.opts.ReadOnly {
		return nil
	}

	s.sharing.path = s.path + guestSuffix
	if isSharedFileSystem(all.holding(s.path).FSType) {
		return s.sharing.announce(ctx)
	}
	s.sharing.isHost = !s.opts.UnsafeLocation
	if s.sharing.hasGuest() {
		return s.sharing.guestError()
	}
	return nil
}

// announce creates the file if necessary, and locks it.
func (sh *sharing) announce(ctx context.Context) error {
	for {
		lock := flock.New(sh.path, flock.SetFlag(os.O_CREATE|os.O_RDWR|openNoFollow))
		if _, err := lock.TryRLockContext(ctx, 5*time.Millisecond); err != nil {
			return err
		}

		// The last writer may have removed the file after it was opened here. Now that it is
		// locked, nobody else can.
		locked, lockedErr := lock.Stat()
		current, currentErr := os.Lstat(sh.path)
		if lockedErr == nil && currentErr == nil && os.SameFile(locked, current) {
			sh.lock = lock
			return nil
		}
		if err := lock.Close(); err != nil {
			return err
		}
	}
}

// checkBeforeWrite returns an error if a guest has started since the log was opened. The store then
// never writes again, because what SQLite remembers about the files may be out of date.
func (sh *sharing) checkBeforeWrite() error {
	sh.metGuest = sh.metGuest || sh.hasGuest()
	if !sh.metGuest {
		return nil
	}
	return fmt.Errorf("%w until it is opened again: %w", store.ErrReadOnly, sh.guestError())
}

// hasGuest reports whether this store is on the host, and a guest may be writing.
func (sh *sharing) hasGuest() bool {
	if !sh.isHost {
		return false
	}
	_, err := os.Lstat(sh.path)
	return err == nil
}

func (sh *sharing) guestError() error {
	return fmt.Errorf("%w: %s shows that the log is open in a virtual machine or its container, whose file locks don't reach this side: "+
		"run this program there, or stop that one first; if it has already stopped, delete that file; if locks do work across this mount, set Options.UnsafeLocation",
		store.ErrNotDurableEnough, sh.path)
}

// release removes the file if this store was the guest's last writer.
func (sh *sharing) release() {
	if sh.lock == nil {
		return
	}

	_ = sh.lock.Close()
	last := flock.New(sh.path, flock.SetFlag(os.O_RDWR|openNoFollow))
	if alone, _ := last.TryLock(); alone {
		_ = os.Remove(sh.path)
		_ = last.Close()
	}
}
