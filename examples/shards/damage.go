package main

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"hash/fnv"
	"io"
	"os"
	"runtime/debug"

	"go.etcd.io/bbolt"
)

// bbolt trusts its file, and panics if that is damaged. The functions here turn damage into errDamaged. A database
// that reports damage by itself needs none of them.

var errPanic = errors.New("the store has panicked")

// catch returns an error if do panics, or reads a mapped file beyond its end.
func catch(do func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%w: %v", errPanic, cause)
		}
	}()
	return do()
}

// checkKeys visits all keys, and checks that the buckets agree. bbolt's own Check runs in another goroutine, where
// a fault would end the process.
func checkKeys(tx *bbolt.Tx) error {
	var sum uint32 // each pair of offset and key is added twice, which cancels out
	add := func(offset, key []byte) error {
		sum ^= crc32.Update(crc32.ChecksumIEEE(offset), crc32.IEEETable, key)
		return nil
	}
	addStored := func(key, stored []byte) error { return add(stored[:numberBytes], key) }
	position(tx) // it panics if its bucket is damaged
	err := errors.Join(
		tx.Bucket(changesBucket).ForEach(add),
		tx.Bucket(valuesBucket).ForEach(addStored),
		tx.Bucket(deletedBucket).ForEach(addStored),
	)
	if err == nil && sum != 0 {
		return fmt.Errorf("%w: the buckets disagree", errDamaged)
	}
	return err
}

// metaPage is the beginning of each of the first two pages of a bbolt file.
type metaPage struct {
	_                               [24]byte
	PageBytes                       uint32
	_                               [20]byte
	Freelist, Pages, TxID, Checksum uint64
}

// checkHeader finds the damage for which catch comes too late. With one bad meta page, bbolt silently goes back by a
// write. With two, it panics and stays locked. A bad list of free pages can make it use up all memory.
//
// A concurrent write can make the check fail.
func checkHeader(path string) error {
	f, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("%w: %w", errDamaged, err)
	}
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	var newest metaPage
	var raw [80]byte
	read := func(page uint64) error {
		_, err := f.ReadAt(raw[:], int64(page)*int64(newest.PageBytes))
		if errors.Is(err, io.EOF) {
			return fmt.Errorf("%w: page %d is missing", errDamaged, page)
		}
		return err
	}
	for page := range uint64(2) {
		if err := read(page); err != nil {
			return err
		}
		var meta metaPage
		_, _ = binary.Decode(raw[:], binary.NativeEndian, &meta) // the sizes match
		sum := fnv.New64a()
		sum.Write(raw[16:72])
		if meta.Checksum != sum.Sum64() {
			return fmt.Errorf("%w: meta page %d is invalid", errDamaged, page)
		}
		if meta.TxID >= newest.TxID {
			newest = meta
		}
	}
	if uint64(info.Size()) < newest.Pages*uint64(newest.PageBytes) {
		return fmt.Errorf("%w: the file is cut short", errDamaged)
	}
	if err := read(newest.Freelist); err != nil {
		return err
	}
	if binary.NativeEndian.Uint64(raw[:]) != newest.Freelist { // each page begins with its number
		return fmt.Errorf("%w: the list of free pages is invalid", errDamaged)
	}
	return nil
}
