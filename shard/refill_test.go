package shard_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

// A store that trusts its reader loses nothing if the primary changes during a catch-up or a full copy.
func TestPrimaryChangesDuringReceive(t *testing.T) {
	for _, kind := range []struct {
		full  bool
		style string
	}{{false, ""}, {true, ""}, {true, "absolute paths"}} {
		withFleet(t, kind.style, func(f *fleet) {
			full := kind.full
			if full {
				f.outdate(200)
			} else {
				f.Stop(3)
				f.must(nil, f.write("s", 200))
			}
			f.on[3].perRow.Store(int64(100 * time.Millisecond))
			f.Restart(3)
			f.Advance(10 * time.Second)
			if full {
				f.wantFinding("of about 3.")
			}
			if spooled := len(f.files(3, "*/incoming")) > 0; spooled == (full && kind.style == "") {
				t.Errorf("full copy: %v; spool file: %v", full, spooled)
			}
			f.handOver(2)
			f.Advance(30 * time.Second)
			f.wantWhole(3, 200)
		})
	}
}

// A failover does not wait for the end of a replica's long catch-up.
func TestFailoverDuringCatchUp(t *testing.T) {
	withFleet(t, "", func(f *fleet) {
		f.Stop(3)
		f.must(nil, f.write("s", 200))
		f.on[3].perRow.Store(int64(200 * time.Millisecond))
		f.Restart(3)
		f.Advance(5 * time.Second)
		f.Kill(1)
		f.Advance(10 * time.Second)
		if owner := f.View(2).Owner("s").Node; owner != f.ID(2) {
			t.Errorf("the primary is on %q", owner)
		}
		f.Advance(30 * time.Second)
		f.wantWhole(3, 200)
	})
}

// Status shows how far a new copy is, and that is no warning.
func TestProgressOfNewCopy(t *testing.T) {
	withFleet(t, "", func(f *fleet) {
		f.must(f.Client().PutChain(f.t.Context(), "s", api.Spec{Desired: new(2), Acks: new(1)}))
		f.Settle()
		f.must(nil, f.write("s", 200))
		f.Advance(time.Second)
		for i := range f.on {
			f.on[i].perRow.Store(int64(100 * time.Millisecond))
		}
		f.create("s")
		f.Advance(12 * time.Second)
		f.wantFinding("MiB of about 3.")
		status, _ := f.Client().Status(f.t.Context())
		for _, finding := range status.Findings {
			if finding.Severity != api.SeverityNotice {
				t.Errorf("status has %+v", finding)
			}
		}
	})
}

// Stores that cannot move with their directory, or pause while they read, still get their full copies.
func TestFullCopyOfUnusualStores(t *testing.T) {
	for _, style := range []string{"memory", "absolute paths", "pauses"} {
		t.Run(style, func(t *testing.T) {
			withFleet(t, style, func(f *fleet) {
				f.outdate(600)
				if style == "pauses" {
					f.on[3].pause.Store(int64(15 * time.Second))
				}
				f.Restart(3)
				f.Advance(40 * time.Second)
				f.wantWhole(3, 600)
			})
		})
	}
}

// A full copy needs room for one more copy. If it lacks that, status says so, and it is not repeated at once.
func TestFullCopyNeedsRoom(t *testing.T) {
	withFleet(t, "", func(f *fleet) {
		const size = 500 * rowBytes
		f.must(nil, f.write("s", 500))
		f.Advance(time.Second)
		f.outdate(1)
		f.on[3].volumeBytes.Store(size * 100 / 60)
		f.Restart(3)
		f.Advance(30 * time.Second)
		f.wantFinding("a full copy does not fit")
		if n, left := f.on[3].fullCopies.Load(), f.files(3, "*/data*"); n != 1 || len(left) != 1 {
			t.Errorf("%d attempts have left %v", n, left)
		}
		f.on[3].volumeBytes.Store(size * 100 / 45)
		f.Advance(5 * time.Second)
		f.wantWhole(3, 500)
	})
}

// If the old copy is in the way of the new one, it is deleted once it is no member.
func TestFullCopyThatFitsOnlyAlone(t *testing.T) {
	withFleet(t, "", func(f *fleet) {
		f.must(nil, f.write("s", 500))
		f.Advance(time.Second)
		f.outdate(1)
		f.on[3].volumeBytes.Store(800 * rowBytes)
		f.Restart(3)
		f.Advance(3 * time.Minute)
		f.wantWhole(3, 500)
	})
}

// A node that has lost its shards refills four at a time, and each once. A new shard does not wait for them.
func TestFewFullCopiesAtOnce(t *testing.T) {
	withFleet(t, "", func(f *fleet) {
		const shards = 10
		for i := range shards {
			f.create(fmt.Sprint("large", i))
		}
		f.Settle()
		for i := range shards {
			f.must(nil, f.write(fmt.Sprint("large", i), 30))
		}
		f.Stop(3)
		for _, dir := range f.files(3, "large*/data") {
			os.RemoveAll(dir)
		}
		m := &f.on[3]
		m.fullCopies.Store(0)
		m.perRow.Store(int64(500 * time.Millisecond))
		f.Restart(3)
		f.Advance(5 * time.Second)
		f.create("small")
		f.Advance(5 * time.Second)
		if n, small := m.filling.Load(), f.files(3, "small*/data/state"); n != 4 || len(small) != 1 {
			t.Errorf("%d copies are being filled, and the new shard has %v", n, small)
		}
		f.Advance(time.Minute)
		if n, done := m.fullCopies.Load(), len(f.files(3, "large*/data/state")); n > shards+1 || done != shards {
			t.Errorf("%d full copies have filled %d shards", n, done)
		}
	})
}

// After a crash at any step of a swap, the copy is whole, and nothing else takes space.
func TestCrashDuringSwap(t *testing.T) {
	const before, after = `{"Token":5,"Text":".k"}`, `{"Token":6,"Text":".k."}`
	for _, x := range []struct {
		dirs map[string]string
		want string
	}{
		{map[string]string{"data": before, "data.new": `{"Tok`}, ".k"},
		{map[string]string{"data": before, "data.new": after}, ".k"},
		{map[string]string{"data.old": before, "data.new": after}, ".k"},
		{map[string]string{"data.old": before, "data": after}, ".k."},
		{map[string]string{"data.old": before}, ""}, // the new store was deleted, and the copy must not go back
	} {
		withPair(t, func(t *testing.T, _, b *node) {
			b.restart()
			root := filepath.Join(b.cfg.Dir, "x@1")
			os.RemoveAll(filepath.Join(root, "data"))
			for dir, text := range x.dirs {
				os.Mkdir(filepath.Join(root, dir), 0o700)
				os.WriteFile(filepath.Join(root, dir, "letters"), []byte(text), 0o600)
			}
			b.seal()
			b.has(x.want)
			if left, _ := filepath.Glob(filepath.Join(root, "data.*")); len(left) > 0 {
				t.Errorf("%v: %v is left", x.dirs, left)
			}
		})
	}
}
