package shard

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/text/units"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Limits of full copies.
const (
	refillsMax   = 4        // in each queue of a node
	reserveBytes = 32 << 20 // that a full copy leaves to the other shards of its volume
	checkBytes   = 1 << 20  // between two looks at the volume
	noRoomPause  = time.Minute
)

// errQueued says that a replica has given up an answer to wait for its turn, and should now ask again.
var errQueued = errors.New("the full copy has waited for its turn")

// refillQueue limits how many full copies a node makes at once.
type refillQueue struct {
	turns chan struct{}
	bytes atomic.Uint64 // that its copies have read; those that wait report it as their progress
}

// refill is one attempt to make a full copy.
type refill struct {
	queue    *refillQueue
	began    time.Time
	size     int64 // of the primary's files; 0 = it does not say
	replaces bool  // the copy has had data; the filling of a new copy is no reason for a warning
	waiting  atomic.Bool
	read     atomic.Int64
}

// noRoom is a full copy that did not fit. To repeat it at once would fill the volume again and again.
type noRoom struct {
	err   error
	token placement.Token // of the primary
	at    time.Time
	free  int64
}

// refill replaces the data of the copy by a full answer.
func (r *replica) refill(a *answer) error {
	c := r.copy
	f := &refill{queue: &c.set.large, began: time.Now(), replaces: !exists(filepath.Join(c.dir, freshFile))}
	if a.isSmall() { // a new shard must not wait for the move of a large one
		f.queue = &c.set.small
	}
	f.size, _ = strconv.ParseInt(a.resp.Header.Get(headerSize), 10, 64)
	r.refilling.Store(f)
	defer r.refilling.Store(nil)
	if err := r.takeTurn(f, a); err != nil {
		return err
	}
	if c.set.immovable.Load() {
		return r.receiveInPlace(a, 0)
	}

	free := c.set.freeBytes()
	build := func(in io.Reader) error {
		return c.rebuild(r.token, func(s Store) error { return f.fill(r.ctx, c.set, s, in) })
	}
	var err error
	if r.spools && free-reserveBytes > 2*f.size {
		err = a.spool(c, build)
	} else {
		err = build(&meter{Reader: a.stream(), copy: c})
	}
	// A primary gives up on a replica that takes nothing for writeTimeout. If that was the store's doing, it would
	// happen every time, so the next attempt downloads first.
	r.spools = a.err != nil && time.Since(f.began) >= writeTimeout
	if errors.Is(err, syscall.ENOSPC) {
		err = fmt.Errorf("a full copy does not fit: its volume has %s free, and was full after %s",
			units.FormatSize(free), f.amount())
		c.noRoom = noRoom{err: err, token: r.token, at: time.Now(), free: c.set.freeBytes()}
	}
	return err
}

// takeTurn waits until the node may make another full copy. [replica.endTurn] ends the turn.
func (r *replica) takeTurn(f *refill, a *answer) error {
	if r.turn == f.queue {
		return nil
	}
	r.endTurn()
	select {
	case f.queue.turns <- struct{}{}:
		r.turn = f.queue
		return nil
	default:
	}
	a.resp.Body.Close() // the primary must not keep a snapshot open meanwhile
	f.waiting.Store(true)
	defer f.waiting.Store(false)
	select {
	case f.queue.turns <- struct{}{}:
		r.turn = f.queue
	case <-r.ctx.Done():
		return r.ctx.Err()
	}
	if a.isSmall() {
		return nil
	}
	return errQueued
}

func (r *replica) endTurn() {
	if r.turn != nil {
		<-r.turn.turns
		r.turn = nil
	}
}

// checkRoom returns the error of a full copy that has lately failed for lack of space, unless there is more now.
func (c *localCopy) checkRoom() error {
	last := c.noRoom
	if time.Since(last.at) < noRoomPause && c.set.freeBytes()-last.free <= last.free/10 {
		return last.err
	}
	return nil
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
	c.noRoom = noRoom{}
	c.failure = nil
	c.progress.Store(0)
	return nil
}

// fill passes a full answer to a new store. It fails unless that was complete, whatever the store says.
func (f *refill) fill(ctx context.Context, set *Set, store Store, from io.Reader) error {
	in := &refillReader{Reader: from, ctx: ctx, set: set, refill: f}
	err := store.Receive(bufio.NewReader(in), 0)
	if err == nil {
		_, err = io.Copy(io.Discard, in) // the result of Send comes last
	} else if set.freeBytes() < checkBytes {
		err = syscall.ENOSPC // a store may have its own error for that
	}
	return cmp.Or(in.err, err)
}

// describe says how far the copy is.
func (f *refill) describe() string {
	if f.waiting.Load() {
		return fmt.Sprintf("it needs a full copy, and waits for its turn: a node makes %d at a time", refillsMax)
	}
	return "it is getting a full copy, and has " + f.amount()
}

func (f *refill) amount() string {
	read := f.read.Load()
	if read >= f.size {
		return units.FormatSize(read)
	}
	return units.FormatSize(read) + " of about " + units.FormatSize(f.size)
}

// refillReader ends a full copy early if its replica stops, or its volume is about to be full.
type refillReader struct {
	io.Reader
	ctx     context.Context
	set     *Set
	refill  *refill
	checked int64 // bytes that were read at the last look at the volume
	err     error
}

// Read implements io.Reader.
func (r *refillReader) Read(p []byte) (int, error) {
	r.err = cmp.Or(r.err, r.ctx.Err())
	if r.err != nil {
		return 0, r.err
	}
	n, err := r.Reader.Read(p)
	r.refill.queue.bytes.Add(uint64(n))
	read := r.refill.read.Add(int64(n))
	if read-r.checked >= checkBytes {
		r.checked = read
		if r.set.freeBytes() < min(reserveBytes, read/8) { // a small volume never has reserveBytes
			r.err = syscall.ENOSPC
		}
	}
	return n, err
}
