package kvfile

import (
	"errors"
	"fmt"
	"os"

	"github.com/holdfast-cluster/holdfast/internal/sys/boltcheck"
	"github.com/holdfast-cluster/holdfast/internal/sys/diskerr"
)

// Spare returns the bytes in free pages that still take space on the volume. Writes can use them, if
// enough of them are adjacent.
func (db *DB) Spare() int64 {
	used, free := db.usage()
	info, err := os.Stat(db.path)
	if err != nil {
		return 0
	}
	return max(min(allocated(info)-used, free), 0)
}

// Trim returns the space of free pages to the file system by making holes of them. Unlike
// [DB.Compact], it needs no room. The error wraps [errors.ErrUnsupported] if the file system has no
// holes. Writes wait meanwhile. The file keeps its length, so du shows the gain, but ls does not.
func (db *DB) Trim() error {
	db.writing.Lock()
	defer db.writing.Unlock()
	if db.bolt == nil || db.trimmed {
		return nil
	}
	// The older meta page needs the pages that the last transaction has freed, until there is
	// another. If the volume is too full for that, the other free pages make room for it.
	err := db.commit(nil)
	if diskerr.Full(err) && !errors.Is(err, ErrDamaged) {
		if err = db.punchUnused(); err == nil {
			err = db.commit(nil)
		}
	}
	if err == nil {
		err = db.punchUnused()
	}
	if err != nil {
		return fmt.Errorf("return the free pages of %s to the volume: %w", db.path, err)
	}
	db.trimmed = true
	return nil
}

// punchUnused makes holes of the pages that neither meta page needs. The caller holds db.writing, and
// readers only use the pages of the last transaction.
func (db *DB) punchUnused() error {
	file, err := os.OpenFile(db.path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	unused, err := boltcheck.Unused(file)
	if err != nil {
		return err
	}
	for _, e := range unused {
		if err := punch(file, e.Offset, e.Length); err != nil {
			return err
		}
	}
	return file.Sync() // some file systems free the blocks only now
}
