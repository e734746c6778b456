package shard

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/text/units"
)

// refillsMax is how many full copies run at once in each queue of a node.
const refillsMax = 4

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

	free := c.set.freeBytes()
	use := func(in io.Reader) error { return r.replaceData(f.count(in)) }
	var err error
	if !c.set.cfg.Relocatable || (r.spools && free-reserveBytes > 2*f.size) {
		err = c.spool(a, &guard{Reader: f.count(a.stream()), replica: r}, use)
	} else {
		err = use(&meter{Reader: a.stream(), copy: c})
	}
	// A primary gives up on a replica that takes nothing for writeTimeout. If that was the store's doing, it would
	// happen every time, so the next attempt downloads first.
	r.spools = a.err != nil && time.Since(f.began) >= writeTimeout
	if errors.Is(err, syscall.ENOSPC) {
		err = fmt.Errorf("a full copy does not fit: its volume has %s free, and was full after %s",
			units.FormatSize(free), f.amount())
		c.noRoom.Store(&noRoom{err: err, token: r.token, at: time.Now(), free: c.set.freeBytes()})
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

// replaceData passes a full answer to the copy's store, or to a new one that then takes its place.
func (r *replica) replaceData(from io.Reader) error {
	set := r.copy.set
	if !set.cfg.Relocatable {
		return set.blameVolume(r.receiveInPlace(from, 0))
	}
	return r.copy.rebuild(r.token, func(store Store) error {
		in := &guard{Reader: from, replica: r}
		err := set.blameVolume(store.Receive(bufio.NewReader(in), 0))
		if err == nil {
			_, err = io.Copy(io.Discard, in) // the result of Send comes last, and the store may have ignored it
		}
		return cmp.Or(in.err, err)
	})
}

// count returns a reader that records the progress. For a spooled answer, that begins again with Receive.
func (f *refill) count(in io.Reader) io.Reader {
	f.read.Store(0)
	return io.TeeReader(in, f)
}

// Write implements io.Writer for count.
func (f *refill) Write(p []byte) (int, error) {
	f.read.Add(int64(len(p)))
	f.queue.bytes.Add(uint64(len(p)))
	return len(p), nil
}

// refilledBytes returns how much the running full copy has of the primary's files.
func (r *replica) refilledBytes() uint64 {
	f := r.refilling.Load()
	if f == nil {
		return 0
	}
	return uint64(min(f.read.Load(), f.size))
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
