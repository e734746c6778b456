package boltcheck

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"
)

// Layout of bolt's other pages: a header, an element per key, then the keys and values in
// the same order.
const (
	pageHead    = 16 // id (8 bytes), flags (2), count (2), overflow (4)
	elementHead = 16
	bucketHead  = 16 // root page (8 bytes), sequence (8); for a small bucket, followed by its page

	branchPage = 0x01
	leafPage   = 0x02
	freePage   = 0x10

	plainValue  = 0
	bucketValue = 1
)

// Visitor receives an entry. An error counts as damage.
type Visitor func(bucket string, key, value []byte) error

// Walk checks a file that nobody writes to, and returns the first damage that it finds. The
// file must be new or have exactly the given buckets, in sorted order, and no nested ones.
//
// Walk continues after damage. If a part of the tree may be missing, it finally searches
// all other pages that are not known to be free, and visits their entries with the bucket "".
// These may be outdated or deleted, and their keys and values may be garbage.
func Walk(file *os.File, buckets []string, visit Visitor) error {
	m, err := readMeta(file)
	if m.tx <= 1 && err == nil {
		return nil // nothing has been written yet
	}
	p := &pages{file: file, meta: m, visit: visit, used: make([]bool, m.pages), inTree: make([]bool, m.pages)}
	p.use(0, 2)
	p.report(p.free(m.freelist))
	listDamaged := p.damage != nil
	var names []string
	p.tree(m.root, bounds{}, func(e element) error {
		names = append(names, string(e.key))
		err := p.bucket(e)
		p.cut = p.cut || err != nil
		return err
	})
	if !slices.Equal(names, buckets) {
		p.report(fmt.Errorf("unexpected buckets %q", names))
	}
	for id, used := range p.used {
		if used {
			continue
		}
		p.report(fmt.Errorf("page %d is neither used nor free", id))
		if p.cut || !listDamaged { // otherwise it is a free page
			p.search(uint64(id))
		}
	}
	return cmp.Or(err, p.damage)
}

// pages is the state of a Walk.
type pages struct {
	file   *os.File
	meta   meta
	visit  Visitor
	damage error  // the first
	used   []bool // by the tree or the free list
	inTree []bool // which prevents cycles
	cut    bool   // a part of the tree cannot be reached
}

func (p *pages) report(err error) {
	if p.damage == nil {
		p.damage = err
	}
}

// search visits the entries of a page that may be a leaf of the part that cannot be reached.
func (p *pages) search(id uint64) {
	page, flags, err := p.read(id)
	if err != nil || flags != leafPage {
		return
	}
	elements, _, _ := parse(page, bounds{})
	for _, e := range elements {
		entries := []element{e}
		if e.flags == bucketValue {
			entries, _ = parseInline(e.value)
		}
		for _, entry := range entries {
			p.report(p.visit("", entry.key, entry.value))
		}
	}
}

// bounds limits the keys of a page: low is inclusive, high exclusive; nil means
// unlimited.
type bounds struct{ low, high []byte }

// element is a key of a page, with its value in a leaf or its page in a branch.
type element struct {
	key, value []byte
	flags      uint32
	page       uint64
}

// bucket visits the entries of a bucket.
func (p *pages) bucket(b element) error {
	if b.flags != bucketValue {
		return fmt.Errorf("%q is not a bucket", b.key)
	}
	if len(b.value) < bucketHead {
		return fmt.Errorf("invalid bucket of %d bytes", len(b.value))
	}
	visit := func(e element) error {
		if e.flags != plainValue {
			return fmt.Errorf("bucket %q contains another bucket", b.key)
		}
		return p.visit(string(b.key), e.key, e.value)
	}
	if root := binary.NativeEndian.Uint64(b.value); root != 0 {
		if len(b.value) != bucketHead {
			return fmt.Errorf("the bucket at page %d has %d bytes", root, len(b.value))
		}
		p.tree(root, bounds{}, visit)
		return nil
	}
	elements, err := parseInline(b.value)
	for _, e := range elements {
		p.report(visit(e))
	}
	return err
}

// parseInline returns the elements of a bucket that is small enough to contain its page.
func parseInline(bucket []byte) ([]element, error) {
	page := bucket[min(bucketHead, len(bucket)):]
	if len(page) < pageHead || binary.NativeEndian.Uint16(page[8:]) != leafPage {
		return nil, errors.New("a small bucket has no leaf page")
	}
	elements, end, err := parse(page, bounds{})
	if err == nil && end != len(page) {
		err = fmt.Errorf("a small bucket has %d bytes and uses %d", len(page), end)
	}
	return elements, err
}

// tree visits the leaves below a page.
func (p *pages) tree(id uint64, within bounds, visit func(element) error) {
	elements, flags, err := p.node(id, within)
	if err != nil {
		p.report(err)
		p.cut = true
	}
	for i, e := range elements {
		if flags == leafPage {
			p.report(visit(e))
			continue
		}
		below := bounds{e.key, within.high}
		if i+1 < len(elements) {
			below.high = elements[i+1].key
		}
		p.tree(e.page, below, visit)
	}
}

// node returns the elements of a page of the tree, and marks it as used if it is valid.
func (p *pages) node(id uint64, within bounds) (elements []element, flags uint16, err error) {
	page, flags, err := p.read(id)
	if err != nil {
		return nil, 0, err
	}
	elements, _, err = parse(page, within)
	switch {
	case err != nil:
		return nil, 0, fmt.Errorf("page %d: %w", id, err)
	case len(elements) == 0 || flags != branchPage && flags != leafPage:
		return nil, 0, fmt.Errorf("page %d has %d keys and the flags %#x", id, len(elements), flags)
	case p.inTree[id]:
		return nil, 0, fmt.Errorf("page %d is used twice", id)
	}
	p.inTree[id] = true
	p.use(id, uint64(len(page))/p.meta.pageSize)
	return elements, flags, nil
}

// free marks the pages of the free list as used.
func (p *pages) free(id uint64) error {
	free, own, err := p.freeList(id)
	p.use(id, own)
	for _, id := range free {
		p.use(id, 1)
	}
	return err
}

// read returns a page with its overflow pages.
func (p *pages) read(id uint64) (page []byte, flags uint16, err error) {
	if err := p.exist(id, 1); err != nil {
		return nil, 0, err
	}
	head := make([]byte, pageHead)
	if _, err := p.file.ReadAt(head, int64(id*p.meta.pageSize)); err != nil {
		return nil, 0, err
	}
	more := uint64(binary.NativeEndian.Uint32(head[12:]))
	if itself := binary.NativeEndian.Uint64(head); itself != id {
		return nil, 0, fmt.Errorf("page %d has the id %d", id, itself)
	}
	if err := p.exist(id+1, more); err != nil {
		return nil, 0, err
	}
	page = make([]byte, (1+more)*p.meta.pageSize)
	_, err = p.file.ReadAt(page, int64(id*p.meta.pageSize))
	return page, binary.NativeEndian.Uint16(head[8:]), err
}

// exist returns an error if pages are beyond the end of the file.
func (p *pages) exist(from, count uint64) error {
	if all := p.meta.pages; from > all || count > all-from {
		return fmt.Errorf("pages %d to %d are used, but the file has %d pages", from, from+count-1, all)
	}
	return nil
}

// use marks pages as used. Using a page twice is damage.
func (p *pages) use(from, count uint64) {
	if err := p.exist(from, count); err != nil {
		p.report(err)
		return
	}
	for id := from; id < from+count; id++ {
		if p.used[id] {
			p.report(fmt.Errorf("page %d is used twice", id))
		}
		p.used[id] = true
	}
}

// parse returns the elements of a leaf or branch page, and the offset at which the last
// one ends.
func parse(page []byte, within bounds) (list []element, end int, err error) {
	branch := binary.NativeEndian.Uint16(page[8:]) == branchPage
	count := int(binary.NativeEndian.Uint16(page[10:]))
	end = pageHead + count*elementHead
	last := within.low
	for i := range count {
		at := pageHead + i*elementHead
		if at+elementHead > len(page) {
			return nil, 0, fmt.Errorf("%d keys do not fit", count)
		}
		head, e := page[at:at+elementHead], element{}
		var pos, keySize, valueSize uint32
		if branch {
			pos, keySize, e.page = binary.NativeEndian.Uint32(head), binary.NativeEndian.Uint32(head[4:]), binary.NativeEndian.Uint64(head[8:])
		} else {
			e.flags, pos = binary.NativeEndian.Uint32(head), binary.NativeEndian.Uint32(head[4:])
			keySize, valueSize = binary.NativeEndian.Uint32(head[8:]), binary.NativeEndian.Uint32(head[12:])
		}
		value, next := end+int(keySize), end+int(keySize)+int(valueSize)
		if at+int(pos) != end || keySize == 0 || next > len(page) {
			return nil, 0, fmt.Errorf("key %d of %d is in the wrong place", i+1, count)
		}
		e.key, e.value = page[end:value], page[value:next]
		order := bytes.Compare(last, e.key)
		if order > 0 || order == 0 && i > 0 || within.high != nil && bytes.Compare(e.key, within.high) >= 0 {
			return nil, 0, fmt.Errorf("key %d of %d is out of order", i+1, count)
		}
		list, end, last = append(list, e), next, e.key
	}
	return list, end, nil
}
