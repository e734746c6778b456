package testcluster_test

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// bin is a cluster of three whose volumes have room for three and a half large contents.
type bin struct {
	*testcluster.Cluster
	t    *testing.T
	cl   *client.Client
	dirs []string
}

const (
	binLarge   = 100_000
	binReserve = 1000
	binGrace   = 3 * time.Minute
)

func inBin(t *testing.T, change func(*agent.Config), run func(b *bin)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := &bin{t: t, dirs: make([]string, 3)}
		b.Cluster = testcluster.Start(t, testcluster.Options{
			Replicated: func(cfg *placement.Config) { cfg.DeleteGrace = binGrace },
			Config: func(i int, cfg *agent.Config) {
				dir := cfg.DataDir
				b.dirs[i-1], cfg.DiskReserve, cfg.CapacityBytes = dir, binReserve, 1<<30
				cfg.Testing.Volume = func() (freeBytes, totalBytes int64, err error) {
					const total = binReserve + 7*binLarge/2
					return total - binLarge*int64(blobsIn(dir)), total, nil
				}
				if change != nil {
					change(cfg)
				}
			},
		})
		b.cl = b.Client()
		run(b)
	})
}

// blobsIn counts the large contents below a directory.
func blobsIn(dir string) (n int) {
	_ = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error { // files come and go meanwhile
		if strings.HasSuffix(path, ".blob") {
			n++
		}
		return nil
	})
	return n
}

func (b *bin) must(_ any, err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

func (b *bin) refused(code api.Code, err error) {
	b.t.Helper()
	if p, ok := errors.AsType[*api.Problem](err); !ok || p.Code != code {
		b.t.Fatalf("got %v, want %s", err, code)
	}
}

// create creates a chain with the content of a seed.
func (b *bin) create(id string, seed uint64, size int) {
	b.t.Helper()
	b.must(b.cl.PutChain(b.t.Context(), id, api.Spec{Labels: map[string]string{"name": id}}))
	data, _ := content(seed, size)
	b.must(b.cl.PutContent(b.t.Context(), id, bytes.NewReader(data), int64(size)))
	b.Settle()
}

func (b *bin) delete(ids ...string) {
	b.t.Helper()
	for _, id := range ids {
		b.must(b.cl.DeleteChain(b.t.Context(), id, "by mistake"))
		b.Advance(time.Second)
	}
}

func (b *bin) want(id string, seed uint64, size int) {
	b.t.Helper()
	b.Settle()
	data, sum := content(seed, size)
	wantContent(b.t, b.Cluster, id, data, sum)
}

func (b *bin) wantBlobs(n int, within time.Duration) {
	b.t.Helper()
	b.Advance(within)
	for i, dir := range b.dirs {
		if got := blobsIn(dir); got != n {
			b.t.Fatalf("node %d has %d large contents, want %d", i+1, got, n)
		}
	}
}

// Deleted chains come back with spec and content, also after all nodes have restarted. While they
// are kept, an idle cluster has nothing to report.
func TestUndelete(t *testing.T) {
	inBin(t, nil, func(b *bin) {
		b.create("large", 1, binLarge)
		b.create("small", 2, 100)
		b.delete("large", "small")
		for _, i := range b.Nodes() {
			b.Kill(i)
		}
		for _, i := range b.Nodes() {
			b.Restart(i)
		}
		b.Settle()
		before := b.View(1).Node("n1").Surveyed
		if b.Advance(70 * time.Second); b.View(1).Node("n1").Surveyed != before {
			b.t.Error("a node lists its copies again and again, because some are kept")
		}
		for _, id := range []string{"large", "small"} {
			c, err := b.cl.UndeleteChain(b.t.Context(), id, "")
			if b.must(c, err); c.Spec.Labels["name"] != id {
				b.t.Errorf("chain %s is back with the spec %+v", id, c.Spec)
			}
		}
		data, sum := content(2, 100)
		wantContent(b.t, b.Cluster, "small", data, sum) // at once
		b.Advance(binGrace)
		b.want("large", 1, binLarge)
		b.want("small", 2, 100)
	})
}

// The bytes of a deleted chain leave the disks when the grace is over, or at once with a purge.
func TestDeletedContentIsErased(t *testing.T) {
	inBin(t, nil, func(b *bin) {
		for i, id := range []string{"expires", "purged", "purged-later"} {
			b.create(id, uint64(i), binLarge)
		}
		b.delete("expires", "purged-later")
		b.must(b.cl.PurgeChain(b.t.Context(), "purged", "erase"))
		b.wantBlobs(2, time.Second)
		b.must(b.cl.PurgeChain(b.t.Context(), "purged-later", "erase"))
		b.wantBlobs(1, time.Second)
		b.wantBlobs(1, binGrace-10*time.Second)
		b.wantBlobs(0, 10*time.Second)
		for _, id := range []string{"expires", "purged", "purged-later"} {
			_, err := b.cl.UndeleteChain(b.t.Context(), id, "")
			b.refused(api.UnknownChain, err)
		}
	})
}

// The oldest deleted content gives way to a new one, whether the volume or the capacity is the
// limit. Its chain does not come back empty, and the others stay.
func TestDeletedContentGivesWay(t *testing.T) {
	for name, change := range map[string]func(*agent.Config){
		"volume": nil,
		"capacity": func(cfg *agent.Config) {
			cfg.CapacityBytes = 7 * binLarge / 2
			cfg.Testing.Volume = func() (freeBytes, totalBytes int64, err error) { return 1 << 30, 1 << 30, nil }
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBin(t, change, func(b *bin) {
				for i, id := range []string{"z-first", "a-second", "stays"} {
					b.create(id, uint64(i), binLarge)
				}
				b.delete("z-first", "a-second")
				b.create("new", 3, binLarge)
				b.wantBlobs(3, 3*time.Second)
				_, err := b.cl.UndeleteChain(b.t.Context(), "z-first", "")
				b.refused(api.LastCopy, err)
				b.must(b.cl.UndeleteChain(b.t.Context(), "a-second", ""))
				b.want("a-second", 1, binLarge)
				b.want("new", 3, binLarge)
			})
		})
	}
}

// A program creates a deleted chain again, and writes it. The deleted content survives that on the
// same disks, and each of the two can replace the other.
func TestDeletedAndCreatedAgain(t *testing.T) {
	inBin(t, nil, func(b *bin) {
		b.create("x", 1, binLarge)
		b.delete("x")
		b.create("x", 2, binLarge)
		_, err := b.cl.UndeleteChain(b.t.Context(), "x", "")
		b.refused(api.Exists, err)
		for _, seed := range []uint64{1, 2} {
			_, sum := content(seed, binLarge)
			b.must(b.cl.RevertChain(b.t.Context(), "x", sum[:12], ""))
			b.want("x", seed, binLarge)
		}
		b.wantBlobs(1, binGrace+5*time.Second)
		b.want("x", 2, binLarge)
	})
}

// Owners after an undelete and after a revert get larger tokens. The owner that has read a replaced
// content cannot write over the new one, even while it has not yielded.
func TestOwnersAfterUndeleteAndRevert(t *testing.T) {
	slow := func(ctx context.Context, o holder.Ownership) error {
		select {
		case <-o.Yield:
			time.Sleep(time.Second)
		case <-ctx.Done():
		}
		return nil
	}
	inBin(t, func(cfg *agent.Config) { cfg.Own = slow }, func(b *bin) {
		ctx, last := b.t.Context(), placement.Token(0)
		nextOwner := func() {
			b.WaitFor("an owner with a larger token", time.Minute, func() bool {
				o := b.View(b.Leader()).Owner("x")
				return !o.Vacant() && o.Token > last
			})
			last = b.View(b.Leader()).Owner("x").Token
		}
		put := func(seed uint64, opts ...client.CallOption) (*api.ContentPut, error) {
			data, _ := content(seed, 100)
			return b.cl.PutContent(ctx, "x", bytes.NewReader(data), 100, append(opts, client.AsOwner(last))...)
		}
		b.must(b.cl.PutChain(ctx, "x", api.Spec{Owned: new(true)}))
		nextOwner()
		b.must(put(1))
		b.must(b.cl.DeleteChain(ctx, "x", "by mistake"))
		b.must(b.cl.UndeleteChain(ctx, "x", ""))
		nextOwner()
		b.must(put(2, client.KeepReplaced()))
		_, sum := content(1, 100)
		b.must(b.cl.RevertChain(ctx, "x", sum, ""))
		_, err := put(3)
		b.refused(api.StaleToken, err)
		nextOwner()
		b.want("x", 1, 100)
		b.must(put(4))
	})
}
