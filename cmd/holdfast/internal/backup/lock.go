//go:build unix

package backup

import (
	"errors"
	"fmt"
	"os"
	"syscall"
)

// The lock files are empty. A lock ends with its process, so none is ever stale.
const (
	writeLock = "write.lock" // exclusive for Save and Prune
	readLock  = "read.lock"  // exclusive for Prune, shared by readers
)

var errInUse = errors.New("try again when it has ended")

// lock locks a file until unlock is called. holder says who else may have the lock.
func (d dir) lock(name string, flags, how int, holder string) (unlock func(), err error) {
	f, err := os.OpenFile(d.path(name), flags, 0o600)
	if err != nil {
		return nil, err
	}
	if err = syscall.Flock(int(f.Fd()), how|syscall.LOCK_NB); err == nil {
		return func() { f.Close() }, nil
	}
	f.Close()
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return nil, fmt.Errorf("%s is in use by %s: %w", d, holder, errInUse)
	}
	return nil, fmt.Errorf("lock %s: %w; use a file system with locks, and copy the directory from there", f.Name(), err)
}

func (d dir) lockForWriting() (unlock func(), err error) {
	if f, err := os.OpenFile(d.path(readLock), os.O_RDONLY|os.O_CREATE, 0o600); err == nil { // readers create nothing
		f.Close()
	}
	return d.lock(writeLock, os.O_RDWR|os.O_CREATE, syscall.LOCK_EX, "another save or prune")
}

func (d dir) lockOutReaders() (unlock func(), err error) {
	return d.lock(readLock, os.O_RDWR|os.O_CREATE, syscall.LOCK_EX, "a verify or restore")
}

// lockForReading keeps Prune away. It goes on without a lock if the directory is a copy that lacks
// the file, or its file system has no locks.
func (d dir) lockForReading() (unlock func(), err error) {
	unlock, err = d.lock(readLock, os.O_RDONLY, syscall.LOCK_SH, "a prune")
	if err != nil && !errors.Is(err, errInUse) {
		return func() {}, nil
	}
	return unlock, err
}
