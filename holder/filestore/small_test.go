package filestore

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
	"github.com/holdfast-cluster/holdfast/placement"
)

func always() bool { return true }

// overwrite changes one byte at each place where the shared file has the given bytes.
func overwrite(t *testing.T, s *Store, what []byte) {
	t.Helper()
	whole, err := os.ReadFile(s.smallPath())
	if err != nil || !bytes.Contains(whole, what) {
		t.Fatalf("the shared file does not have the bytes: %v", err)
	}
	f, err := os.OpenFile(s.smallPath(), os.O_WRONLY, 0)
	if err == nil {
		_, err = f.WriteAt(bytes.ReplaceAll(whole, what, append([]byte{what[0] ^ 1}, what[1:]...)), 0)
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
}

// Copies of up to SmallBytes get no directory, but only once the cluster allows that. Those that
// were stored before stay where they are, with later records of the same content.
func TestSmallCopiesShareFile(t *testing.T) {
	small, cs := content(1, SmallBytes)
	large, cl := content(2, SmallBytes+1)
	allowed := false
	s := openStore(t, t.TempDir(), Config{Fetch: &sources{bytes: map[placement.NodeID][]byte{"n2": small}}, ShareSmall: func() bool { return allowed }})
	receive(t, s, Upload{Chain: "before", Epoch: 1}, small)
	if _, err := os.Stat(s.smallPath()); err == nil {
		t.Error("the shared file was created before it was needed") // which fails on a full disk
	}
	allowed = true
	receive(t, s, Upload{Chain: "before", Epoch: 2}, small)
	receive(t, s, Upload{Chain: "put", Epoch: 3}, small)
	receive(t, s, Upload{Chain: "large", Epoch: 4}, large)
	for _, a := range []holder.Assignment{assignment("pulled", 5, cs, "n2"), assignment("pulled", 6, cs), assignment("empty", 7, nil, "n2")} {
		if err := s.Pull(t.Context(), a); err != nil {
			t.Fatal(err)
		}
	}
	s = reopen(t, s)
	wantHeld(t, s, copyLine("before", 1, cs), copyLine("before", 2, cs), copyLine("put", 3, cs), copyLine("large", 4, cl),
		copyLine("pulled", 5, cs), copyLine("pulled", 6, cs), copyLine("empty", 7, nil))
	for chain, want := range map[placement.ChainID]int{"before": 4, "large": 3, "put": 0, "pulled": 0, "empty": 0} {
		if got := files(t, s, chain); len(got) != want {
			t.Errorf("files of %s: %v, want %d", chain, got, want)
		}
	}
	wantBytes(t, s, "put", cs, small)
	wantBytes(t, s, "pulled", cs, small)
}

// A damaged small content is not served and cannot be proved. The scrubber removes that copy and no
// other, and keeps its bytes for the operator.
func TestDamagedSmallContent(t *testing.T) {
	x, cx := content(3, 5000)
	y, cy := content(4, 5000)
	other := openStore(t, t.TempDir(), Config{ShareSmall: always, ScrubRate: 1 << 40})
	address, client := serve(t, other)
	here := openStore(t, t.TempDir(), Config{ShareSmall: always, Fetch: client})
	receive(t, other, Upload{Chain: "x", Epoch: 41}, x)
	receive(t, other, Upload{Chain: "y", Epoch: 42}, y)
	receive(t, here, Upload{Chain: "x", Epoch: 40}, x)
	c, successor := wantHeld(t, here, copyLine("x", 40, cx))[0], placement.Source{Node: "n2", Address: address}
	if err := here.Prove(t.Context(), c, successor); err != nil {
		t.Fatal(err)
	}
	overwrite(t, other, x[4000:])
	if _, err := readAll(other, "x", cx.SHA256); err == nil {
		t.Error("damaged content was served")
	}
	if err := here.Prove(t.Context(), c, successor); !errors.Is(err, holder.ErrWrongBytes) {
		t.Errorf("proof of damaged content: %v", err)
	}
	if err := other.Scrub(t.Context()); err != nil {
		t.Fatal(err)
	}
	wantHeld(t, other, copyLine("y", 42, cy))
	wantHeld(t, reopen(t, other), copyLine("y", 42, cy))
	if kept, err := os.ReadFile(other.smallPath() + ".bad-entries"); err != nil || !bytes.Contains(kept, x[:4000]) {
		t.Errorf("the damaged bytes were not kept: %v", err)
	}
}

// S1: if the shared file vanishes while the store is open, its copies are not held any more. They
// can be pulled again, and large copies stay.
func TestSharedFileVanishes(t *testing.T) {
	small, cs := content(5, 100)
	large, cl := content(6, SmallBytes+1)
	s := openStore(t, t.TempDir(), Config{ShareSmall: always, Fetch: &sources{bytes: map[placement.NodeID][]byte{"n2": small}}})
	receive(t, s, Upload{Chain: "large", Epoch: 1}, large)
	for _, damage := range []func(string) error{os.Remove, func(path string) error { return os.Truncate(path, 100) }} {
		if err := errors.Join(s.Pull(t.Context(), assignment("small", 2, cs, "n2")), damage(s.smallPath())); err != nil {
			t.Fatal(err)
		}
		wantHeld(t, s, copyLine("large", 1, cl))
	}
	if err := s.Pull(t.Context(), assignment("small", 2, cs, "n2")); err != nil {
		t.Fatal(err)
	}
	wantBytes(t, reopen(t, s), "small", cs, small)
}

// A flipped bit anywhere in the shared file never keeps the store from opening, and costs at most
// the copies on one page. What stays is served intact, and the log names the file.
func TestBitFlipsInSharedFile(t *testing.T) {
	const chains, onePage = 12, 3
	s := openStore(t, memoryDir(t), Config{ShareSmall: always})
	b, c := content(7, os.Getpagesize()/4)
	for i := range chains {
		receive(t, s, Upload{Chain: placement.ChainID(fmt.Sprint("c", i)), Epoch: 40}, b)
	}
	s.Close()
	whole, err := os.ReadFile(s.smallPath())
	if err != nil {
		t.Fatal(err)
	}
	step := func(bit int) int { // headers get more flips than contents
		n := 1999
		if bit/8%os.Getpagesize() < 100 {
			n = 61
		}
		if sweep.All() {
			n /= 4
		}
		return min(n, 8*os.Getpagesize()-bit%(8*os.Getpagesize()))
	}
	for bit := 0; bit < 8*len(bytes.TrimRight(whole, "\x00")); bit += step(bit) {
		damaged, dir := bytes.Clone(whole), filepath.Join(s.dir, "image")
		damaged[bit/8] ^= 1 << (bit % 8)
		if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o755), os.WriteFile(filepath.Join(dir, smallName), damaged, 0o644)); err != nil {
			t.Fatal(err)
		}
		var logged strings.Builder
		s := openStore(t, dir, Config{Logger: slog.New(slog.NewTextHandler(&logged, nil)), ScrubRate: 1 << 40})
		err := s.Scrub(t.Context())
		held := s.all()
		if err != nil || len(held) < chains-onePage || len(held) < chains && !strings.Contains(logged.String(), smallName) {
			t.Fatalf("bit %d: %d of %d copies are held, %v; log: %s", bit, len(held), chains, err, logged.String())
		}
		for _, r := range held {
			wantBytes(t, s, r.Chain, c, b)
		}
		s.Close()
	}
}

// When most small copies have been dropped, Tidy returns their space to the volume, also on a node
// that has reached its disk reserve.
func TestSharedFileShrinks(t *testing.T) {
	const chains = 200
	free := int64(1 << 40)
	s := openStore(t, memoryDir(t), Config{ShareSmall: always, Reserve: 1 << 30, Volume: func() (int64, int64, error) { return free, 1 << 41, nil }})
	b, c := content(8, SmallBytes)
	for i := range chains {
		receive(t, s, Upload{Chain: placement.ChainID(fmt.Sprint("c", i)), Epoch: 40}, b)
	}
	for _, r := range s.all()[1:] {
		if err := s.Drop(t.Context(), r.copy()); err != nil {
			t.Fatal(err)
		}
	}
	if free = 1 << 10; !errors.Is(s.Tidy(t.Context()), holder.ErrNoSpace) {
		t.Error("the compaction used the last bytes of the volume")
	}
	free = 1<<30 - 1
	if err := s.Tidy(t.Context()); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(s.smallPath()); err != nil || info.Size() > chains*SmallBytes/10 {
		t.Errorf("the shared file has %d bytes: %v", info.Size(), err)
	}
	wantBytes(t, s, "c0", c, b)
}

// If a build that does not read the shared file has stored a content again, that copy is the one
// that is held, and dropping it leaves nothing.
func TestContentInBothPlaces(t *testing.T) {
	b, c := content(9, 100)
	older := openStore(t, t.TempDir(), Config{})
	s := openStore(t, t.TempDir(), Config{ShareSmall: always})
	receive(t, s, Upload{Chain: "x", Epoch: 40}, b)
	receive(t, older, Upload{Chain: "x", Epoch: 50}, b)
	if err := os.Rename(older.chainDir("x"), s.chainDir("x")); err != nil {
		t.Fatal(err)
	}
	s = reopen(t, s)
	if err := s.Drop(t.Context(), wantHeld(t, s, copyLine("x", 50, c))[0]); err != nil {
		t.Fatal(err)
	}
	wantHeld(t, reopen(t, s))
}
