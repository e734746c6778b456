package shard_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/shard"
)

// A copy that has missed hand-overs and restarts gets only the rest, unless the store can no longer send that.
func TestCopyThatIsBehind(t *testing.T) {
	for style, want := range map[string]int64{"": 0, "short log": 1} {
		withFleet(t, style, func(f *fleet) {
			f.Stop(3)
			for _, next := range []int{2, 1, 2, 1} {
				f.must(nil, f.write("s", 1))
				f.handOver(next)
			}
			for _, node := range []int{1, 2} {
				f.Kill(node)
				f.Restart(node)
			}
			f.Advance(20 * time.Second)
			f.Restart(3)
			f.Advance(10 * time.Second)
			if got := f.on[3].fullCopies.Load(); got != want {
				t.Errorf("%q: %d full copies, want %d", style, got, want)
			}
			f.wantWhole(3, 8)
		})
	}
}

// A copy that was ahead under an earlier token gives up its own writes, wherever the file of tokens is cut off.
func TestCopyThatWasAhead(t *testing.T) {
	for cut := range 12 {
		withPair(t, func(_ *testing.T, a, b *node) {
			a.answers("k", nil)
			b.seal()
			a.answers("u", shard.ErrUnconfirmed)
			a.seal()
			b.do(holder.Step{Role: holder.RolePrimary, Token: 6, Promote: true, From: b.seal()})
			file := filepath.Join(b.cfg.Dir, "x@1", "tokens")
			text, _ := os.ReadFile(file)
			os.WriteFile(file, text[:len(text)-cut], 0o600)
			b.takeOver(7, a)
			a.has(".k..")
		})
	}
}
