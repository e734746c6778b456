package main

import (
	"bytes"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/holdfast-cluster/holdfast/shard/shardtest"
)

// The store keeps the contract of package shard, in both formats.
func TestStore(t *testing.T) {
	get := func(f *file, key string) (string, error) {
		value, err := f.store.get(key)
		if errors.Is(err, errNotFound) {
			return "", nil
		}
		return string(value), err
	}
	put := func(f *file, key, value string) error {
		return f.write(func(s *store) error { return s.put(key, []byte(value)) })
	}
	remove := func(f *file, key string) error { return f.write(func(s *store) error { return s.delete(key) }) }
	for _, format := range []int{formatStream, formatFiles} {
		s := &service{format: format}
		if err := shardtest.TestStore(t.TempDir(), s.openFile, get, put, remove); err != nil {
			t.Errorf("format %d: %v", format, err)
		}
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func openIn(t *testing.T, dir string, format int) *file {
	opened, err := (&service{format: format}).openFile(dir)
	must(t, err)
	t.Cleanup(func() { opened.Close() })
	return opened.(*file)
}

// fill writes random keys in one transaction.
func fill(s *store, keys, valueBytes int) error {
	return s.db.Update(func(tx *bbolt.Tx) error {
		at := position(tx)
		for range keys {
			at.Offset++
			key := fmt.Appendf(nil, "%016x", rand.Uint64())
			if err := apply(tx, change{at.Offset, key, make([]byte, valueBytes)}); err != nil {
				return err
			}
		}
		return setPosition(tx, at)
	})
}

func sent(t *testing.T, send func(io.Writer, uint64) error, since uint64) *bytes.Buffer {
	t.Helper()
	var b bytes.Buffer
	must(t, send(&b, since))
	return &b
}

// In format 1, a node reads and sends exactly the stream of 0.5.0. An empty value is no deletion.
func TestOldStream(t *testing.T) {
	type oldPosition struct{ Token, Offset uint64 }
	type oldChange struct {
		Offset     uint64
		Key, Value []byte
	}
	want := []any{&oldPosition{7, 3}, &oldChange{2, []byte("b"), []byte("x")}, &oldChange{3, []byte("a"), nil}}
	var old bytes.Buffer
	out := gob.NewEncoder(&old)
	for _, v := range want {
		must(t, out.Encode(v))
	}
	f := openIn(t, t.TempDir(), formatStream)
	must(t, f.Receive(&old, 0))
	in := gob.NewDecoder(sent(t, f.Send, 0))
	for i, got := range []any{new(oldPosition), new(oldChange), new(oldChange)} {
		must(t, in.Decode(got))
		if fmt.Sprint(got) != fmt.Sprint(want[i]) {
			t.Errorf("got %v, want %v", got, want[i])
		}
	}
}

// A large catch-up takes several transactions. If the disk fills up between them, the copy does not lead with a part
// of the changes, and gets the rest when it is next used or opened.
func TestLargeCatchUp(t *testing.T) {
	primary := openIn(t, t.TempDir(), formatStream)
	must(t, primary.Lead(1))
	first := sent(t, primary.Send, 0).Bytes()
	for range 3 {
		must(t, fill(primary.store, batchChangesMax, 100))
	}
	for _, next := range []string{"no failure", "lead", "reopen"} {
		replica := openIn(t, t.TempDir(), formatStream)
		must(t, replica.Receive(bytes.NewReader(first), 0))
		if next != "no failure" {
			replica.store.db.MaxSize = 1500 << 10
		}
		err := replica.Receive(sent(t, primary.Send, 1), 1)
		if (err == nil) != (next == "no failure") || sent(t, replica.Send, 1).Len() < 100*batchChangesMax {
			t.Fatalf("%s: want at least one batch; the error is %v", next, err)
		}
		replica.store.db.MaxSize = 0
		if next == "lead" && replica.Lead(2) == nil {
			t.Error("the copy leads from another position than it has reported")
		}
		if next == "reopen" {
			must(t, replica.Close())
			replica = openIn(t, replica.dir, formatStream)
		}
		if sent(t, replica.Send, 0).String() != sent(t, primary.Send, 0).String() {
			t.Errorf("%s: the copies differ", next)
		}
		must(t, replica.Lead(2))
	}
}

// damages change a file from a page on.
var damages = map[string]func(path string, page int) error{
	"cut":   func(path string, page int) error { return os.Truncate(path, int64(page*os.Getpagesize())) },
	"zeros": func(path string, page int) error { return overwrite(path, page, make([]byte, os.Getpagesize())) },
	"garbage": func(path string, page int) error {
		garbage := make([]byte, os.Getpagesize())
		rand.NewChaCha8([32]byte{byte(page)}).Read(garbage)
		return overwrite(path, page, garbage)
	},
}

func overwrite(path string, page int, with []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = f.WriteAt(with, int64(page*len(with)))
	return err
}

// Whichever page is damaged, before or after the file is opened, a store either sends all its data, or has lost all.
func TestEachPageDamaged(t *testing.T) {
	intact := openIn(t, t.TempDir(), formatFiles)
	must(t, fill(intact.store, 120, 100))
	content := sent(t, intact.Send, 0).Bytes()[1:]
	must(t, intact.Lead(1))
	want := sent(t, intact.store.Send, 0).String()
	for name, damage := range damages {
		for page := range len(content) / os.Getpagesize() {
			for _, running := range []bool{false, true} {
				path := filepath.Join(t.TempDir(), dbFile)
				must(t, os.WriteFile(path, content, 0o600))
				if !running {
					must(t, damage(path, page))
				}
				f := openIn(t, filepath.Dir(path), formatFiles)
				if running {
					must(t, damage(path, page))
				}
				at, err := f.Position()
				must(t, err)
				var b bytes.Buffer
				if at.Offset > 0 && f.Lead(1) == nil && f.Send(&b, 0) == nil {
					replica := openIn(t, t.TempDir(), formatStream)
					must(t, replica.Receive(&b, 0))
					if sent(t, replica.Send, 0).String() != want {
						t.Errorf("%s at page %d has spread", name, page)
					}
				} else if at, err := f.Position(); at.Offset != 0 || err != nil {
					t.Errorf("%s at page %d: the position is %v, %v", name, page, at, err)
				}
				must(t, f.Close())
			}
		}
	}
}

// The only copy keeps its file despite damage. Another one gives it up, and can still lead after an operator's grant.
func TestLeadAfterDamage(t *testing.T) {
	for _, only := range []bool{true, false} {
		f := openIn(t, t.TempDir(), formatFiles)
		f.only = only
		must(t, f.store.put("k", []byte("v")))
		f.read(func(*store) error { return errDamaged })
		must(t, f.Lead(1))
		if _, err := f.store.get("k"); (err == nil) != only {
			t.Errorf("only copy: %v; reading an intact key: %v", only, err)
		}
	}
}

// A bug, a refused key, a bad stream and a second process are no damage.
func TestErrorsCostNoFile(t *testing.T) {
	f := openIn(t, t.TempDir(), formatFiles)
	must(t, f.Lead(1))
	_, locked := new(service).openFile(f.dir)
	for i, err := range []error{
		f.write(func(s *store) error { return s.db.Update(func(*bbolt.Tx) error { panic("a bug") }) }),
		f.write(func(s *store) error { return s.put(string(make([]byte, 1<<16)), nil) }),
		f.Receive(bytes.NewBufferString("no stream"), 1),
		locked,
	} {
		if err == nil {
			t.Errorf("call %d has succeeded", i)
		}
	}
	must(t, f.Lead(2))
}
