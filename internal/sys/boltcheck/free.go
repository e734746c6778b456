package boltcheck

import (
	"encoding/binary"
	"fmt"
	"os"
	"slices"
)

// Extent is a part of a file, in bytes.
type Extent struct{ Offset, Length int64 }

// Unused returns the parts of a file that are free in both of its last two transactions, in order.
// Their bytes are not needed, whichever meta page bolt reads. Nothing may write the file meanwhile.
func Unused(file *os.File) ([]Extent, error) {
	var lists [2][]uint64
	p := pages{file: file}
	for i := range lists {
		var err error
		if p.meta, err = readMetaPage(file, uint64(i), p.meta.pageSize); err != nil {
			return nil, err
		}
		if lists[i], _, err = p.freeList(p.meta.freelist); err != nil {
			return nil, err
		}
		slices.Sort(lists[i])
	}
	var unused []Extent
	size := int64(p.meta.pageSize)
	for _, id := range lists[0] {
		if _, both := slices.BinarySearch(lists[1], id); !both {
			continue
		}
		if n := len(unused); n > 0 && unused[n-1].Offset+unused[n-1].Length == int64(id)*size {
			unused[n-1].Length += size
		} else {
			unused = append(unused, Extent{int64(id) * size, size})
		}
	}
	return unused, nil
}

// freeList returns the pages that the free list at id names, and how many pages it takes itself.
func (p *pages) freeList(id uint64) (free []uint64, own uint64, err error) {
	page, flags, err := p.read(id)
	if err != nil {
		return nil, 0, err
	}
	if flags != freePage {
		return nil, 0, fmt.Errorf("page %d is not the free list", id)
	}
	own = uint64(len(page)) / p.meta.pageSize
	count, list := uint64(binary.NativeEndian.Uint16(page[10:])), page[pageHead:]
	if count == 0xFFFF { // larger counts are stored in the list
		count, list = binary.NativeEndian.Uint64(list), list[8:]
	}
	if count > uint64(len(list)/8) {
		return nil, own, fmt.Errorf("page %d lists %d free pages", id, count)
	}
	for i := range count {
		free = append(free, binary.NativeEndian.Uint64(list[8*i:]))
	}
	return free, own, nil
}
