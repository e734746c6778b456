package kvfile

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"go.etcd.io/bbolt"

	"github.com/holdfast-cluster/holdfast/internal/sys/boltcheck"
	"github.com/holdfast-cluster/holdfast/internal/sys/diskerr"
)

const (
	// copyBytes is how much a rewrite copies per transaction. Readers wait while it is read.
	copyBytes = 1 << 20
	// A file is compacted if a third of it is free, and at least wasteMin bytes.
	wasteMin = 8 << 20
)

// Repair opens the file again, after checking all its pages. A damaged file is replaced by one
// with the entries that can be read, and a missing one counts as empty.
func (db *DB) Repair() error {
	db.rewriting.Lock()
	defer db.rewriting.Unlock()
	db.writing.Lock()
	defer db.writing.Unlock()
	db.reading.Lock()
	defer db.reading.Unlock()
	return db.reopen(db.checkPages)
}

// create creates the file. The caller holds db.writing.
func (db *DB) create() error {
	db.reading.Lock()
	defer db.reading.Unlock()
	if err := db.rewrite(func(*draft) error { return nil }); err != nil {
		return err
	}
	return db.reopen(func() error { return nil })
}

// reopen closes the file, calls prepare, and opens it again. The caller holds db.writing and
// db.reading.
func (db *DB) reopen(prepare func() error) (err error) {
	_ = db.Close() // every write has been synced
	defer func() { db.damage = err }()
	if err := prepare(); err != nil {
		return fmt.Errorf("%s: %w", db.path, err)
	}
	if db.file, err = os.Stat(db.path); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err := cmp.Or(err, syncDir(filepath.Dir(db.path))); err != nil {
		return err
	}
	if db.bolt, err = bbolt.Open(db.path, 0o644, &bbolt.Options{Timeout: time.Second}); err != nil {
		return fmt.Errorf("open %s: %w", db.path, err)
	}
	db.tx, err = db.lastTx()
	return err
}

// checkPages makes sure that the file, if there is one, is intact and on disk.
func (db *DB) checkPages() error {
	if err := os.Remove(db.draftPath()); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	file, err := os.OpenFile(db.path, os.O_RDWR, 0)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	var need int64 // pages are at least half full
	damage := boltcheck.Walk(file, []string{bucket}, func(_ string, key, value []byte) error {
		need += 2 * int64(len(key)+len(value))
		return nil
	})
	if info.Size() == 0 {
		damage = errors.New("the file is empty")
	}
	if damage == nil {
		return syncMetaPages(file)
	}
	if err := db.salvage(file, min(need, info.Size()), damage); err != nil {
		return fmt.Errorf("%w; it cannot be repaired: %w", damage, err)
	}
	return nil
}

// syncMetaPages writes the first two pages again. If their last sync failed, or the process died
// before it, the system shows a commit that is not on disk.
func syncMetaPages(file *os.File) error {
	pages := make([]byte, 2*os.Getpagesize())
	n, _ := file.ReadAt(pages, 0) // the file may have smaller pages, and end earlier
	if _, err := file.WriteAt(pages[:n], 0); err != nil && !diskerr.Full(err) {
		return err
	}
	return file.Sync()
}

// salvage replaces a damaged file, and keeps it under a new name.
func (db *DB) salvage(file *os.File, sizeBytes int64, damage error) error {
	if err := db.cfg.Room(sizeBytes); err != nil {
		return err
	}
	var kept string
	err := db.rewrite(func(d *draft) (err error) {
		copied := map[string]bool{}
		_ = boltcheck.Walk(file, []string{bucket}, func(in string, key, value []byte) error { // finds the damage again
			if err != nil || copied[string(key)] || in == "" && !db.cfg.Intact(key, value) {
				return nil
			}
			copied[string(key)] = true
			d.add(key, value)
			if d.full() {
				err = d.flush()
			}
			return nil
		})
		if err := cmp.Or(err, d.flush()); err != nil {
			return err
		}
		// With a second name instead of a rename, there is a file at every moment.
		for n := 1; n == 1 || errors.Is(err, os.ErrExist); n++ {
			kept = fmt.Sprintf("%s.bad-%d", db.path, n)
			err = os.Link(db.path, kept)
		}
		return err
	})
	if err == nil {
		db.cfg.SetAside(kept, damage)
	}
	return err
}

// Compact replaces the file by a smaller one if much of it is free. Reads and writes continue
// meanwhile, except while the entries written since the start are copied. The volume needs room
// for both files.
func (db *DB) Compact(ctx context.Context) error {
	db.rewriting.Lock()
	defer db.rewriting.Unlock()
	used, free := db.usage()
	if free < max(wasteMin, used/2) {
		return nil
	}
	if err := db.cfg.Room(used); err != nil {
		return fmt.Errorf("compact %s: %w", db.path, err)
	}
	d, err := db.newDraft()
	if err != nil {
		return fmt.Errorf("compact %s: %w", db.path, err)
	}
	defer d.discard()
	db.writing.Lock()
	db.changed = map[string]bool{}
	db.writing.Unlock()
	err = db.copyAll(ctx, d)
	db.writing.Lock()
	defer db.writing.Unlock()
	defer func() { db.changed = nil }()
	if err == nil {
		err = db.copyChanged(d)
	}
	if err != nil {
		return fmt.Errorf("compact %s: %w", db.path, err)
	}
	db.reading.Lock()
	defer db.reading.Unlock()
	return db.reopen(func() error { return d.rename(db.path) })
}

// usage returns the bytes in used and in free pages, or zeros if the file is damaged or missing.
func (db *DB) usage() (used, free int64) {
	db.reading.Lock()
	defer db.reading.Unlock()
	if db.damage != nil || db.bolt == nil {
		return 0, 0
	}
	stats := db.bolt.Stats()
	free = int64(stats.FreePageN+stats.PendingPageN) * int64(os.Getpagesize())
	return max(db.size-free, 0), free
}

// copyAll copies the entries in parts. A damaged key could make it skip or repeat many of them, so
// it checks that keys ascend, and that each part begins where the last one ended.
func (db *DB) copyAll(ctx context.Context, d *draft) error {
	var from []byte
	for more := true; more; {
		var first, last []byte
		sorted := true
		more = false
		err := db.Scan(from, func(key, value []byte) bool {
			sorted, last = bytes.Compare(last, key) < 0, bytes.Clone(key)
			if first == nil {
				first = last
			}
			if more = d.full(); !more {
				d.add(key, value)
			}
			return sorted && !more
		})
		if err == nil && (!sorted || from != nil && !bytes.Equal(first, from) && !db.wasChanged(from)) {
			db.reading.Lock()
			err = db.fail(errors.New("its keys are out of order"))
			db.reading.Unlock()
		}
		if err := cmp.Or(err, ctx.Err(), d.flush()); err != nil {
			return err
		}
		from = last
	}
	return nil
}

func (db *DB) wasChanged(key []byte) bool {
	db.writing.Lock()
	defer db.writing.Unlock()
	return db.changed[string(key)]
}

// copyChanged copies what was written during copyAll. The caller holds db.writing.
func (db *DB) copyChanged(d *draft) error {
	for key := range db.changed {
		value, err := db.Get([]byte(key))
		switch {
		case errors.Is(err, os.ErrNotExist):
			d.changes = append(d.changes, Change{Key: []byte(key), Delete: true})
		case err != nil:
			return err
		default:
			d.add([]byte(key), value)
		}
		if d.full() {
			if err := d.flush(); err != nil {
				return err
			}
		}
	}
	return d.flush()
}

// draft is a new file that is going to replace that of a DB.
type draft struct {
	path    string
	bolt    *bbolt.DB
	changes []Change // not written yet
	bytes   int      // of those
}

func (db *DB) draftPath() string { return db.path + ".tmp" }

// newDraft creates a draft. The caller calls discard, also after rename.
func (db *DB) newDraft() (*draft, error) {
	bolt, err := bbolt.Open(db.draftPath(), 0o644, &bbolt.Options{OpenFile: func(path string, flag int, mode os.FileMode) (*os.File, error) {
		return os.OpenFile(path, flag|os.O_TRUNC, mode)
	}})
	if err != nil {
		os.Remove(db.draftPath())
		return nil, err
	}
	return &draft{path: db.draftPath(), bolt: bolt}, nil
}

// rewrite replaces the closed file by a new one with the entries that fill adds.
func (db *DB) rewrite(fill func(*draft) error) error {
	d, err := db.newDraft()
	if err != nil {
		return err
	}
	defer d.discard()
	if err := cmp.Or(fill(d), d.flush()); err != nil {
		return err
	}
	return d.rename(db.path)
}

func (d *draft) add(key, value []byte) {
	d.changes = append(d.changes, Change{Key: bytes.Clone(key), Value: bytes.Clone(value)})
	d.bytes += len(key) + len(value)
}

func (d *draft) full() bool { return d.bytes >= copyBytes }

func (d *draft) flush() error {
	err := update(d.bolt, d.changes)
	d.changes, d.bytes = nil, 0
	return err
}

// rename closes the draft and gives it its name. The caller syncs the directory.
func (d *draft) rename(path string) error {
	if err := d.bolt.Close(); err != nil {
		return err
	}
	return os.Rename(d.path, path)
}

// discard removes the draft unless it has been renamed.
func (d *draft) discard() {
	d.bolt.Close()
	os.Remove(d.path)
}

func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer d.Close()
	return d.Sync()
}
