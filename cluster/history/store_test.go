package history

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// entry returns an entry with one act, whose reason is its index.
func entry(index uint64) *fsm.Entry {
	e := &fsm.Entry{
		After: index - 1, Index: index, Term: 1, Base: placement.Revision(10 * (index - 1)), Revision: placement.Revision(10 * index),
		At: placement.Time(index), Wall: time.Unix(int64(index), 0).UTC(), Lineage: "l",
	}
	e.Acts = []fsm.Act{{Revision: e.Revision, Reason: strconv.FormatUint(index, 10), Act: "test", Before: "{}", After: "{}", At: e.At, Wall: e.Wall}}
	return e
}

func open(t *testing.T, dir string, size int64) *Store {
	t.Helper()
	s := New(Config{SizeMax: size, Logger: hclog.NewNullLogger()})
	if err := s.Open(dir); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	return s
}

func (s *Store) add(from, to uint64) {
	for i := from; i <= to; i++ {
		s.Add(entry(i))
	}
}

// contents describes the entries and gaps of a store, oldest first: "1-5 gap 8-9".
func contents(s *Store) string {
	var parts []string
	var first, last uint64
	end := func() {
		if last > 0 {
			parts = append(parts, fmt.Sprintf("%d-%d", first, last))
		}
		first, last = 0, 0
	}
	s.Walk(fsm.Walk{
		Entry: func(e *fsm.Entry) bool {
			if e.Acts[0].Reason != strconv.FormatUint(e.Index, 10) {
				parts = append(parts, "wrong entry")
			}
			if first != 0 && e.Index != first-1 {
				parts = append(parts, "wrong order")
			}
			if first = e.Index; last == 0 {
				last = e.Index
			}
			return true
		},
		Gap: func(fsm.Gap) bool {
			end()
			parts = append(parts, "gap")
			return true
		},
	})
	end()
	slices.Reverse(parts)
	return strings.Join(parts, " ")
}

func is(t *testing.T, s *Store, when, want string) {
	t.Helper()
	if got := contents(s); got != want {
		t.Errorf("%s, the history is %q, want %q", when, got, want)
	}
}

// What was added must be there at once, after Sync also on disk, and only once: raft applies
// the last entries again after a restart.
func TestReplayedEntriesAreKeptOnce(t *testing.T) {
	dir := t.TempDir()
	s := open(t, dir, 0)
	s.add(1, 5000)
	is(t, s, "before anything is written", "1-5000")
	s.Sync()
	is(t, s, "on disk", "1-5000")
	s.add(5001, 5010) // lost with the process
	back := open(t, dir, 0)
	is(t, back, "after a crash", "1-5000")
	back.add(4000, 5020)
	is(t, back, "after the log was applied again", "1-5020")
}

// A crash may leave a damaged end, which must be cut off. Damage in the middle is a gap.
func TestDamage(t *testing.T) {
	dir := t.TempDir()
	s := open(t, dir, 0)
	s.add(1, 100)
	s.Sync()
	s.add(101, 200)
	s.Sync()
	name := s.files[0].Name()
	whole, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	second := int(s.blocks[1].fileOffset)
	for _, c := range []struct {
		what string
		data []byte
	}{
		{"torn entries", whole[:len(whole)-1]},
		{"torn header", whole[:second-5]},
		{"zeros", append(slices.Clone(whole[:second+20]), make([]byte, len(whole)-second-20)...)},
	} {
		if err := os.WriteFile(name, c.data, 0o600); err != nil {
			t.Fatal(err)
		}
		back := open(t, dir, 0)
		is(t, back, "with "+c.what, "1-100")
		back.add(50, 300)
		back.Sync()
		is(t, open(t, dir, 0), "with "+c.what+", after more entries", "1-300")
	}
	s.add(201, 250) // only in memory of s
	damaged := slices.Clone(whole)
	damaged[headerBytes+3] ^= 1
	if err := os.WriteFile(name, damaged, 0o600); err != nil {
		t.Fatal(err)
	}
	is(t, s, "with a damaged first block", "gap 101-250")
}

// The files must not exceed their limit, and the oldest entries go first.
func TestSizeIsBounded(t *testing.T) {
	const limit = 1 << 20
	dir := t.TempDir()
	s := open(t, dir, limit)
	for i := range uint64(60) {
		s.add(i*1000+1, (i+1)*1000)
		s.Sync()
	}
	files, err := filepath.Glob(filepath.Join(dir, "*"))
	if err != nil {
		t.Fatal(err)
	}
	sum := int64(0)
	for _, name := range files {
		info, err := os.Stat(name)
		if err != nil {
			t.Fatal(err)
		}
		sum += info.Size()
	}
	if sum > limit || sum < limit/2 {
		t.Errorf("%d files have %d bytes, the limit is %d", len(files), sum, limit)
	}
	if got := contents(s); !strings.HasPrefix(got, "gap ") || !strings.HasSuffix(got, "-60000") || strings.Count(got, "gap") != 1 {
		t.Errorf("the history is %q, want a gap and then everything up to 60000", got)
	}
}

// A disk that is full must leave a gap, and neither an error nor a damaged file.
func TestFullDiskLeavesGap(t *testing.T) {
	var full error
	s := New(Config{Gate: func(string) error { return full }, Logger: hclog.NewNullLogger()})
	dir := t.TempDir()
	if err := s.Open(dir); err != nil {
		t.Fatal(err)
	}
	s.add(1, 10)
	s.Sync()
	full = errors.New("no space left")
	s.add(11, 20)
	s.Sync()
	full = nil
	s.add(21, 30)
	s.Sync()
	is(t, s, "after a full disk", "1-10 gap 21-30")
	is(t, open(t, dir, 0), "after a restart", "1-10 gap 21-30")
}

// A node that missed entries must fetch them from another one, and name the gap if that
// does not have them either.
func TestFill(t *testing.T) {
	complete := open(t, t.TempDir(), 0)
	complete.add(100, 9000)
	fetch := func(_ context.Context, index uint64) []byte {
		data, err := complete.Block(index)
		if err != nil {
			t.Error(err)
		}
		return data
	}
	dir := t.TempDir()
	s := open(t, dir, 0)
	s.add(1, 50)
	s.add(1500, 1600)
	s.add(7000, 7010)
	is(t, s, "after two snapshots from the leader", "1-50 gap 1500-1600 gap 7000-7010")
	if bytes, began, gaps := s.Stats(); bytes != 0 || began.Unix() != 1 || gaps != 2 {
		t.Errorf("before the first write: %d bytes since %v with %d gaps", bytes, began, gaps)
	}
	if s.Fill(t.Context(), fetch) {
		t.Error("the history is complete, although the other node lacks entries 51 to 99")
	}
	s.add(7011, 7300) // the other node's last block has some of these
	is(t, s, "filled", "1-50 gap 100-7300")
	s.Sync()
	if bytes, _, gaps := s.Stats(); bytes == 0 || bytes != s.totalBytes() || gaps != 1 {
		t.Errorf("on disk: %d bytes with %d gaps, the files have %d bytes", bytes, gaps, s.totalBytes())
	}
	is(t, open(t, dir, 0), "after a restart", "1-50 gap 100-7300")
}

// While another block waits for the disk, entries are added without waiting.
func TestRunWritesInBackground(t *testing.T) {
	dir := t.TempDir()
	s := open(t, dir, 0)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- s.Run(ctx) }()
	s.add(1, 20_000)
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
	is(t, open(t, dir, 0), "after Run", "1-20000")
}

// A hanging disk must not keep a node from stopping.
func TestHangingDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hangs := make(chan struct{})
		s := New(Config{Gate: func(string) error { <-hangs; return nil }, Logger: hclog.NewNullLogger()})
		if err := s.Open(t.TempDir()); err != nil {
			t.Fatal(err)
		}
		s.add(1, 5000)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := s.Run(ctx); err != nil {
			t.Error(err)
		}
		if err := s.Close(); !errors.Is(err, errWriteHangs) {
			t.Errorf("closed: %v", err)
		}
		close(hangs)
		synctest.Wait() // the write goes on, and must end before its directory is removed
	})
}

// A peer gets the newest block also while the store drops blocks because none reaches the disk.
func TestBlockWhileQueueIsFull(t *testing.T) {
	s := New(Config{Logger: hclog.NewNullLogger()})
	for index := uint64(1); index <= queuedBlocksMax+2; index++ {
		s.add(index, index)
		if data, err := s.Block(index); err != nil || data == nil {
			t.Fatalf("block %d: %d bytes, %v", index, len(data), err)
		}
	}
}
