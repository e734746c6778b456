package shard

import (
	"cmp"
	"context"
	"io"
	"syscall"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Limits of the space that a full copy takes.
const (
	reserveBytes = 32 << 20 // that it leaves to the other shards of its volume
	checkBytes   = 1 << 20  // between two looks at the volume
	noRoomPause  = time.Minute
)

// noRoom is a full copy that did not fit. To repeat it at once would fill the volume again and again.
type noRoom struct {
	err   error
	token placement.Token // of the primary
	at    time.Time
	free  int64
}

// checkRoom returns the error of a full copy that has lately failed for lack of space, unless there is more now.
func (c *localCopy) checkRoom() error {
	last := c.noRoom.Load()
	if last != nil && time.Since(last.at) < noRoomPause && c.set.freeBytes()-last.free <= last.free/10 {
		return last.err
	}
	return nil
}

// blocksRefill reports whether a full copy from the present primary did not fit.
func (c *localCopy) blocksRefill(step holder.Step) bool {
	last := c.noRoom.Load()
	return last != nil && last.token > step.Seal
}

// makeRoom deletes the outdated data beside which a full copy did not fit. That is safe once the copy has left the
// members under the same primary, because the others then have every write (docs/internals/rules.md#r1).
func (c *localCopy) makeRoom(ctx context.Context) error {
	if err := c.close(ctx); err != nil {
		return err
	}
	if err := dropCopy(c.set.cfg.Dir, c.Replica, ""); err != nil {
		return err
	}
	c.noRoom.Store(nil)
	c.failure = nil
	c.progress.Store(0)
	return nil
}

// blameVolume turns an error on a full volume into ENOSPC, because a store may have its own error for that.
func (s *Set) blameVolume(err error) error {
	if err != nil && s.freeBytes() < checkBytes {
		return syscall.ENOSPC
	}
	return err
}

// guard ends a full copy early if its replica stops, or its volume is about to be full.
type guard struct {
	io.Reader
	replica *replica
	read    int64
	checked int64 // bytes that were read at the last look at the volume
	err     error
}

// Read implements io.Reader.
func (g *guard) Read(p []byte) (int, error) {
	g.err = cmp.Or(g.err, g.replica.ctx.Err())
	if g.err != nil {
		return 0, g.err
	}
	n, err := g.Reader.Read(p)
	g.read += int64(n)
	if g.read-g.checked >= checkBytes {
		g.checked = g.read
		if g.replica.copy.set.freeBytes() < min(reserveBytes, g.read/8) { // a small volume never has reserveBytes
			g.err = syscall.ENOSPC
		}
	}
	return n, err
}
