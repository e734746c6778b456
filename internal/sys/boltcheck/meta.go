package boltcheck

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"os"
)

// Layout of bolt's two meta pages. Numbers are in native byte order.
const (
	metaAt       = 16 // after the page header
	metaMagic    = 0xED0CDAED
	metaPageSize = 8  // offsets from metaAt, like all below
	metaRoot     = 16 // root bucket's page
	metaFreelist = 32 // free list's page
	metaPages    = 40 // number of pages, used or free
	metaTx       = 48 // transaction id
	metaSum      = 56 // FNV-1a of the fields above
	metaEnd      = 64
)

// meta is the content of a meta page.
type meta struct{ pageSize, root, freelist, pages, tx uint64 }

// readMeta returns the newer of the intact meta pages, and an error if one is damaged or the
// file is truncated. bolt would silently use the older page, and so lose the last write. (A
// crash does not damage a page, because its content fits into one sector.) bolt would also
// read beyond the end of a truncated file.
func readMeta(file *os.File) (meta, error) {
	info, err := file.Stat()
	if err != nil || info.Size() == 0 {
		return meta{}, err
	}
	newer, err := readMetaPage(file, 0, 0)
	older, secondErr := readMetaPage(file, 1, cmp.Or(newer.pageSize, uint64(os.Getpagesize())))
	if older.tx > newer.tx {
		newer, older = older, newer
	}
	err = cmp.Or(err, secondErr)
	if newer.pageSize == 0 { // both are damaged, so any page may be a leaf
		return meta{pageSize: uint64(os.Getpagesize()), pages: uint64(info.Size()) / uint64(os.Getpagesize())}, err
	}
	if need := max(newer.pages, older.pages) * newer.pageSize; uint64(info.Size()) < need {
		err = cmp.Or(err, fmt.Errorf("the file is truncated: it has %d bytes, not %d", info.Size(), need))
		newer.pages = min(newer.pages, uint64(info.Size())/newer.pageSize)
	}
	return newer, err
}

func readMetaPage(file *os.File, id, pageSize uint64) (meta, error) {
	at := make([]byte, metaEnd)
	if _, err := file.ReadAt(at, int64(id*pageSize+metaAt)); err != nil {
		return meta{}, fmt.Errorf("invalid database: the file ends before meta page %d", id)
	}
	number := func(offset int) uint64 { return binary.NativeEndian.Uint64(at[offset:]) }
	sum := fnv.New64a()
	_, _ = sum.Write(at[:metaSum])
	switch {
	case binary.NativeEndian.Uint32(at) != metaMagic:
		return meta{}, fmt.Errorf("invalid database: page %d is not a meta page", id)
	case number(metaSum) != sum.Sum64():
		return meta{}, fmt.Errorf("meta page %d is damaged, so the last write may be lost", id)
	}
	return meta{
		pageSize: uint64(binary.NativeEndian.Uint32(at[metaPageSize:])),
		root:     number(metaRoot), freelist: number(metaFreelist), pages: number(metaPages), tx: number(metaTx),
	}, nil
}
