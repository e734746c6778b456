package shard

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"

	"github.com/holdfast-cluster/holdfast/placement"
)

// rebuild fills a new store beside the old one, and swaps the two. Until then, the copy keeps its old data and
// position, which a failover may need (docs/internals/rules.md#r6).
func (c *localCopy) rebuild(token placement.Token, fill func(Store) error) error {
	if err := os.MkdirAll(filepath.Join(c.dir, storeDir), 0o700); err != nil { // an operator may have deleted it
		return err
	}
	at, err := c.build(token, fill)
	if err == nil {
		err = c.swap(at)
	}
	return cmp.Or(err, removeLeftovers(c.dir))
}

// build leaves a closed store in newDir, and returns its position.
func (c *localCopy) build(token placement.Token, fill func(Store) error) (at placement.Position, err error) {
	dir := filepath.Join(c.dir, newDir)
	if err := os.Mkdir(dir, 0o700); err != nil {
		return at, err
	}
	store, err := c.set.cfg.Open(dir)
	if err != nil {
		return at, err
	}
	err = fill(store)
	if err == nil {
		at, err = store.Position()
	}
	if err := cmp.Or(err, store.Close(), checkWrite("Receive", at, token, 0)); err != nil {
		return at, err
	}
	return at, syncDir(dir)
}

// swap replaces the store by the one in newDir. If that fails, the next call of [localCopy.read] finds one of the
// two. Either is right, because nobody has learned the new position yet.
func (c *localCopy) swap(want placement.Position) error {
	defer c.lockStore()()
	c.store.Close() // its data is given up, so an error does not matter
	c.store = nil
	if err := rotate(c.dir, newDir, oldDir); err != nil {
		return err
	}
	store, err := c.reopen(want)
	if err != nil {
		return errors.Join(err, rotate(c.dir, oldDir, newDir))
	}
	c.store = store
	return nil
}

// reopen opens the store that was moved, and checks its position.
func (c *localCopy) reopen(want placement.Position) (Store, error) {
	store, err := c.set.cfg.Open(filepath.Join(c.dir, storeDir))
	if err != nil {
		return nil, err
	}
	if at, err := store.Position(); err != nil || at != want {
		store.Close()
		return nil, cmp.Or(err, errors.New("the store is not Relocatable: it has lost its position in a move"))
	}
	return store, nil
}

// rotate renames storeDir to out, and then in to storeDir.
func rotate(dir, in, out string) error {
	live := filepath.Join(dir, storeDir)
	if err := os.Rename(live, filepath.Join(dir, out)); err != nil {
		return err
	}
	if err := os.Rename(filepath.Join(dir, in), live); err != nil {
		return err
	}
	return syncDir(dir)
}

// undoHalfRotation brings the old store back if rotate has stopped between its two renames. Without newDir, the
// rotation was complete: oldDir is then outdated, and may be half deleted.
func undoHalfRotation(dir string) error {
	live := filepath.Join(dir, storeDir)
	old := filepath.Join(dir, oldDir)
	if exists(live) || !exists(old) || !exists(filepath.Join(dir, newDir)) {
		return nil
	}
	return os.Rename(old, live)
}

// removeLeftovers frees the space of a transfer, unless [undoHalfRotation] may need its directories.
func removeLeftovers(dir string) (err error) {
	if !exists(filepath.Join(dir, storeDir)) {
		return nil
	}
	for _, name := range []string{oldDir, newDir, incomingFile} {
		if path := filepath.Join(dir, name); exists(path) { // on a read-only volume, RemoveAll fails in any case
			err = errors.Join(err, os.RemoveAll(path))
		}
	}
	return err
}
