package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"go.etcd.io/bbolt"

	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/shard"
)

// A node reads both formats, and sends the one that it is told to. So nodes can be upgraded one at a time.
const (
	formatStream = 1 // that of 0.5.0
	formatFiles  = 2 // with deletions, and a full copy is the file itself
)

// fileMark precedes a file. No stream of gob begins with it.
const fileMark = 0

// file adds two things to a [store]: it sends the whole file for a full copy, and it survives damage to the file.
type file struct {
	dir     string
	format  int
	only    bool // no other copy could refill it, so it serves what it can despite damage
	store   *store
	writing sync.Mutex
	lost    atomic.Bool // the file was damaged, and is set aside
}

func (s *service) openFile(dir string) (shard.Store, error) {
	f := &file{dir: dir, format: s.format, only: s.copies == 1}
	err := f.open()
	if errors.Is(err, errDamaged) || errors.Is(err, errPanic) || errors.Is(err, errStream) {
		if err := f.setAside(err); err != nil {
			return nil, err
		}
		err = f.open()
	}
	if err != nil {
		return nil, err
	}
	return f, nil
}

func (f *file) path() string { return filepath.Join(f.dir, dbFile) }

func (f *file) open() error {
	if info, err := os.Stat(f.path()); err == nil && info.Size() > 0 {
		if err := checkHeader(f.path()); err != nil {
			return err
		}
	}
	return catch(func() error {
		opened, err := openStore(f.dir)
		if s, ok := opened.(*store); ok {
			f.store = s
		}
		return err
	})
}

// setAside keeps a damaged file under another name until the copy is refilled, because it may be the only copy.
func (f *file) setAside(reason error) error {
	log.Printf("setting %s aside: %v", f.path(), reason)
	if err := os.RemoveAll(filepath.Join(f.dir, journalFile)); err != nil {
		return err
	}
	return os.Rename(f.path(), f.path()+".damaged")
}

// read calls do, and gives the file up if it turns out to be damaged.
func (f *file) read(do func(*store) error) error {
	err := f.check()
	if err == nil {
		err = catch(func() error { return do(f.store) })
	}
	// A bug can panic, too. If that cost the file, a client's retries would destroy one copy after another.
	if errors.Is(err, errPanic) {
		if found := f.verify(); found != nil {
			err = fmt.Errorf("%w: %w", found, err)
		}
	}
	if errors.Is(err, errDamaged) && !f.only && !f.lost.Swap(true) {
		go f.store.Close() // it may never return, because a panic can leave bbolt locked
		return errors.Join(err, f.setAside(err))
	}
	return err
}

// write is read for a function that writes.
func (f *file) write(do func(*store) error) error {
	return f.read(func(s *store) error {
		f.writing.Lock()
		defer f.writing.Unlock()
		if err := checkHeader(f.path()); err != nil { // the write before this one may have met damage
			return err
		}
		return do(s)
	})
}

// check checks the header. It waits for a write only if that may have made the check fail.
func (f *file) check() error {
	if f.lost.Load() {
		return errDamaged
	}
	if checkHeader(f.path()) == nil {
		return nil
	}
	f.writing.Lock()
	defer f.writing.Unlock()
	return checkHeader(f.path())
}

// verify checks the whole file.
func (f *file) verify() error {
	if err := f.check(); err != nil {
		return err
	}
	if catch(func() error { return f.store.db.View(checkKeys) }) != nil {
		return errDamaged
	}
	return nil
}

// Position returns zero for a lost file. Holdfast then refills the copy, as after the loss of a disk.
func (f *file) Position() (at placement.Position, err error) {
	err = f.read(func(s *store) (err error) {
		at, err = s.Position()
		return err
	})
	if f.lost.Load() {
		return placement.Position{}, nil
	}
	return at, err
}

// Lead writes the token of a new primary.
func (f *file) Lead(token placement.Token) error {
	if f.lost.Load() { // an operator has chosen to go on without the data
		if err := f.open(); err != nil {
			return err
		}
		f.lost.Store(false)
	}
	return f.write(func(s *store) error { return s.Lead(token) })
}

// Send writes the file or a stream of changes.
func (f *file) Send(w io.Writer, since uint64) error {
	if since > 0 || f.format < formatFiles {
		return f.read(func(s *store) error { return s.Send(w, since) })
	}
	if _, err := w.Write([]byte{fileMark}); err != nil {
		return err
	}
	return f.read(func(s *store) error {
		return s.db.View(func(tx *bbolt.Tx) error {
			if _, err := tx.WriteTo(w); err != nil {
				return err
			}
			return checkKeys(tx) // after an error, the replica throws the file away
		})
	})
}

// Receive stores what Send has written.
func (f *file) Receive(r io.Reader, since uint64) error {
	in := bufio.NewReader(r)
	first, err := in.Peek(1)
	if err != nil {
		return err
	}
	if first[0] != fileMark {
		return f.write(func(s *store) error { return s.Receive(in, since) })
	}
	// A full copy arrives in a new store, which nothing else uses yet.
	_, _ = in.Discard(1) // Peek has read the byte
	if err := f.store.Close(); err != nil {
		return err
	}
	if err := writeFile(f.path(), in); err != nil {
		return err
	}
	return f.open()
}

// Close closes the file.
func (f *file) Close() error {
	if f.lost.Load() {
		return nil
	}
	return f.store.Close()
}
