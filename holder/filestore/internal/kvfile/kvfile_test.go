package kvfile

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"

	"go.etcd.io/bbolt"
)

// opened is a DB and the files that it has set aside.
type opened struct {
	*DB
	aside []string
	room  error
}

func open(t *testing.T, path string) *opened {
	t.Helper()
	o := new(opened)
	var err error
	o.DB, err = Open(path, Config{
		Room:     func(int64) error { return o.room },
		Intact:   uniform,
		SetAside: func(path string, _ error) { o.aside = append(o.aside, path) },
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { o.Close() })
	return o
}

func key(i int) []byte { return fmt.Appendf(nil, "key %05d", i) }

func value(i, size int) []byte { return bytes.Repeat([]byte{byte(i)}, size) }

// uniform reports whether an entry was made by puts.
func uniform(k, v []byte) bool {
	var i int
	_, err := fmt.Sscanf(string(k), "key %d", &i)
	return err == nil && bytes.Equal(v, value(i, len(v)))
}

// puts sets the keys from..to-1, deletes deletes them.
func puts(from, to, size int) (changes []Change) {
	for i := from; i < to; i++ {
		changes = append(changes, Change{Key: key(i), Value: value(i, size)})
	}
	return changes
}

func deletes(from, to int) (changes []Change) {
	for i := from; i < to; i++ {
		changes = append(changes, Change{Key: key(i), Delete: true})
	}
	return changes
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func entries(t *testing.T, db *opened) map[string]string {
	t.Helper()
	all := map[string]string{}
	must(t, db.Scan(nil, func(key, value []byte) bool {
		all[string(key)] = string(value)
		return true
	}))
	return all
}

func sizeOf(t *testing.T, path string) int64 {
	t.Helper()
	info, err := os.Stat(path)
	must(t, err)
	return info.Size()
}

// Writes that arrive during a commit share the next transaction.
func TestWritesShareTransaction(t *testing.T) {
	db := open(t, filepath.Join(t.TempDir(), "db"))
	transactions := func() (n int) {
		must(t, db.bolt.View(func(tx *bbolt.Tx) error { n = tx.ID(); return nil }))
		return n
	}
	must(t, db.Write())
	before := transactions()
	db.writing.Lock()
	var all sync.WaitGroup
	for i := range 50 {
		all.Go(func() {
			if err := db.Write(puts(i, i+1, 100)...); err != nil {
				t.Error(err)
			}
		})
	}
	for waiting := 0; waiting < 50; runtime.Gosched() {
		db.queue.Lock()
		if db.next != nil {
			waiting = len(db.next.changes)
		}
		db.queue.Unlock()
	}
	db.writing.Unlock()
	all.Wait()
	if n, stored := transactions()-before, len(entries(t, db)); n != 1 || stored != 50 {
		t.Errorf("%d entries in %d transactions, want 50 in 1", stored, n)
	}
}

// Find returns the offset at which the file has the value: in a tiny file, and in a large one.
func TestFindReturnsOffset(t *testing.T) {
	for _, size := range []int{0, 3, 5000} {
		db := open(t, filepath.Join(t.TempDir(), "db"))
		must(t, db.Write(puts(1, 10, size)...))
		file, err := os.ReadFile(db.path)
		must(t, err)
		must(t, db.Find(key(7), func(got []byte, offset int64) {
			if want := append(key(7), value(7, size)...); len(got) != size || !bytes.HasSuffix(file[:offset+int64(size)], want) {
				t.Errorf("%d bytes at offset %d are not the value of %d bytes", len(got), offset, size)
			}
		}))
		if _, err := db.Get(key(0)); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("missing key: %v", err)
		}
	}
}

// Whichever page is destroyed, only the entries of one leaf are lost, no deleted entry returns, and the
// damaged file is kept. That includes the pages above all entries.
func TestDamagedPageCostsOnlyItsEntries(t *testing.T) {
	db := open(t, filepath.Join(t.TempDir(), "db"))
	must(t, db.Write(puts(0, 60, os.Getpagesize()/4)...))
	must(t, db.Write(deletes(0, 10)...))
	must(t, db.Write()) // a damaged meta page loses the last transaction
	want := entries(t, db)
	whole, err := os.ReadFile(db.path)
	must(t, err)
	page, repaired := os.Getpagesize(), 0
	for at := 0; at < int(db.size); at += page {
		damaged := bytes.Clone(whole)
		clear(damaged[at : at+page])
		path := filepath.Join(t.TempDir(), "db")
		must(t, os.WriteFile(path, damaged, 0o644))
		db := open(t, path)
		got := entries(t, db)
		lost := 0
		for k, v := range want {
			if got[k] != v {
				lost++
			}
			delete(got, k)
		}
		if lost > 4 { // the most that a leaf of such entries has
			t.Errorf("page %d: %d of %d entries are lost", at/page, lost, len(want))
		}
		if len(got) > 0 {
			t.Errorf("page %d: %d deleted entries have returned", at/page, len(got))
		}
		for _, path := range db.aside {
			repaired++
			if kept, err := os.ReadFile(path); err != nil || !bytes.Equal(kept, damaged) {
				t.Errorf("page %d: the damaged file was not kept as it was: %v", at/page, err)
			}
		}
		must(t, db.Close())
	}
	if repaired < 5 {
		t.Errorf("only %d files were repaired", repaired)
	}
}

// If the pages that lead to the leaves are destroyed together with the list of free pages, no entry is
// lost.
func TestLeavesWithoutTree(t *testing.T) {
	db := open(t, filepath.Join(t.TempDir(), "db"))
	for i := range 50 {
		must(t, db.Write(puts(i*7%50, i*7%50+1, 3000)...))
	}
	want := entries(t, db)
	must(t, db.Close())
	whole, err := os.ReadFile(db.path)
	must(t, err)
	clear(whole[:2*os.Getpagesize()])
	must(t, os.WriteFile(db.path, whole, 0o644))
	if got := entries(t, open(t, db.path)); !maps.Equal(got, want) {
		t.Errorf("%d of %d entries, or other values", len(got), len(want))
	}
}

// A flipped bit in the list of free pages brings no deleted entry back.
func TestDamagedFreeList(t *testing.T) {
	db := open(t, filepath.Join(t.TempDir(), "db"))
	must(t, db.Write(puts(0, 30, 1000)...))
	must(t, db.Write(deletes(0, 10)...))
	want := entries(t, db)
	whole, err := os.ReadFile(db.path)
	must(t, err)
	meta := db.tx % 2 * os.Getpagesize()
	list := int(binary.NativeEndian.Uint64(whole[meta+48:]))*os.Getpagesize() + 16
	for i := range 5 {
		damaged, path := bytes.Clone(whole), filepath.Join(t.TempDir(), "db")
		damaged[list+8*i+4] ^= 1
		must(t, os.WriteFile(path, damaged, 0o644))
		if db := open(t, path); !maps.Equal(entries(t, db), want) || len(db.aside) != 1 {
			t.Errorf("free page %d: other entries; set aside: %v", i, db.aside)
		}
	}
}

// Damage to an open file is an error, not a crash. Nothing is acknowledged until it is repaired.
func TestDamageWhileOpen(t *testing.T) {
	zero := func(from, to int) func(string) error {
		return func(path string) error {
			f, err := os.OpenFile(path, os.O_WRONLY, 0)
			if err != nil {
				return err
			}
			_, err = f.WriteAt(make([]byte, (to-from)*os.Getpagesize()), int64(from*os.Getpagesize()))
			return errors.Join(err, f.Close())
		}
	}
	for name, damage := range map[string]func(path string) error{
		"removed":     os.Remove,
		"emptied":     func(path string) error { return os.Truncate(path, 0) },
		"truncated":   func(path string) error { return os.Truncate(path, 10*int64(os.Getpagesize())) },
		"meta pages":  zero(0, 2),
		"last commit": zero(1, 2),
		"leaves":      zero(6, 12),
	} {
		t.Run(name, func(t *testing.T) {
			db := open(t, filepath.Join(t.TempDir(), "db"))
			must(t, db.Write(puts(0, 200, 1000)...))
			must(t, damage(db.path))
			err := db.Scan(nil, func(_, value []byte) bool { return bytes.Clone(value) != nil })
			if !errors.Is(err, ErrDamaged) || errors.Is(err, os.ErrNotExist) {
				t.Fatalf("scan: %v", err)
			}
			if err := db.Write(puts(0, 1, 5)...); !errors.Is(err, ErrDamaged) {
				t.Fatalf("write: %v", err)
			}
			if db.room = errors.New("no room"); name != "removed" {
				if err := db.Repair(); err == nil || db.Check() == nil || !strings.Contains(err.Error(), "no room") {
					t.Fatalf("repair on a full disk: %v", err)
				}
			}
			db.room = nil
			must(t, db.Repair())
			must(t, db.Write(puts(0, 1, 5)...))
			if got, err := db.Get(key(0)); err != nil || len(got) != 5 {
				t.Errorf("after the repair: %q, %v", got, err)
			}
		})
	}
}

// duringCopy is a context that calls a function whenever Compact has read a part of the file.
type duringCopy struct {
	context.Context
	do func() error
}

func (d duringCopy) Err() error { return d.do() }

// Compact shrinks a file that is mostly free, and keeps what is written while it runs.
func TestCompact(t *testing.T) {
	db := open(t, filepath.Join(t.TempDir(), "db"))
	must(t, db.Write(puts(0, 400, 50_000)...))
	must(t, db.Compact(duringCopy{t.Context(), func() error { return errors.New("a file without free pages is copied") }}))
	must(t, db.Write(deletes(50, 400)...))
	must(t, db.Close())
	db = open(t, db.path)
	before, want := sizeOf(t, db.path), entries(t, db)
	if err := db.Compact(duringCopy{t.Context(), func() error { return context.Canceled }}); !errors.Is(err, context.Canceled) {
		t.Fatalf("cancelled: %v", err)
	}
	parts := 0
	must(t, db.Compact(duringCopy{t.Context(), func() error {
		parts++
		delete(want, string(key(parts)))
		want[string(key(10+parts))] = "new"
		return db.Write(Change{Key: key(parts), Delete: true}, Change{Key: key(10 + parts), Value: []byte("new")})
	}}))
	if after := sizeOf(t, db.path); after > before/3 || parts < 2 {
		t.Errorf("from %d to %d bytes, in %d parts", before, after, parts)
	}
	must(t, db.Close())
	if db = open(t, db.path); !maps.Equal(entries(t, db), want) || len(db.aside) > 0 {
		t.Errorf("the entries differ after the compaction; set aside: %v", db.aside)
	}
}

// A key that is damaged while the file is open must not make a compaction lose other entries.
func TestCompactWithDamagedKey(t *testing.T) {
	const size = copyBytes / 32
	for _, letter := range []byte("K{") {
		db := open(t, filepath.Join(t.TempDir(), "db"))
		must(t, db.Write(puts(0, 400, size)...))
		must(t, db.Write(deletes(100, 400)...))
		var at int64
		must(t, db.Find(key(32), func(_ []byte, offset int64) { at = offset - int64(len(key(32))) })) // the first of the second part
		f, err := os.OpenFile(db.path, os.O_WRONLY, 0)
		must(t, err)
		_, err = f.WriteAt([]byte{letter}, at)
		must(t, errors.Join(err, f.Close()))
		if err := db.Compact(t.Context()); !errors.Is(err, ErrDamaged) {
			t.Fatalf("%c: %v", letter, err)
		}
		must(t, db.Repair())
		if n := len(entries(t, db)); n < 96 {
			t.Errorf("%c: %d of 100 entries are left", letter, n)
		}
	}
}

// A file that was missing and is put back is not overwritten by the next write.
func TestFileReturns(t *testing.T) {
	db := open(t, filepath.Join(t.TempDir(), "db"))
	must(t, db.Write(puts(0, 5, 10)...))
	must(t, errors.Join(os.Rename(db.path, db.path+"-away"), db.Repair(), os.Rename(db.path+"-away", db.path)))
	if err := db.Write(puts(5, 6, 10)...); !errors.Is(err, ErrDamaged) {
		t.Errorf("write: %v", err)
	}
	must(t, db.Repair())
	if n := len(entries(t, db)); n != 5 {
		t.Errorf("%d of 5 entries are left", n)
	}
}
