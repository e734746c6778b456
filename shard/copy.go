package shard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// measureEvery is how often a copy measures its size and its volume.
const measureEvery = 5 * time.Second

// localCopy carries out the steps of one copy, which come one at a time. It is sealed while it has neither a
// primary nor a replica.
type localCopy struct {
	holder.Replica
	set *Set
	dir string

	// storeLock keeps a step from reading the position while the replica swaps the store. It is no mutex, because
	// Open and Close may sleep, and a wait for a mutex would then stop simulated time.
	storeLock chan struct{}
	store     Store // nil until it is opened
	fresh     bool  // freshFile exists

	primary   atomic.Pointer[primary]
	replica   *replica
	senders   sync.WaitGroup         // calls of Send, which may outlast their primary
	failure   error                  // of the last fetch before the last seal
	noRoom    atomic.Pointer[noRoom] // nil unless the last full copy did not fit
	former    *replica               // the last one that was stopped; its Receive may still be running
	promoting chan error             // has the result of a promotion that is still running; nil = none is

	// progress is the most bytes that a fetch has read since one succeeded. So an attempt that starts over counts
	// only once it has come further than the last one.
	progress atomic.Uint64
	health   holder.Health
	measured time.Time
}

func (c *localCopy) do(ctx context.Context, step holder.Step) (holder.CopyState, error) {
	state := holder.CopyState{Role: holder.RoleSealed, Address: c.set.cfg.Address, Health: c.measure()}
	diskErr := c.set.disk.check()
	if diskErr != nil {
		state.Warning = diskErr.Error()
	}
	if err := c.awaitPromotion(ctx); err != nil {
		return state, err
	}
	err := c.takeRole(ctx, step)
	switch p := c.primary.Load(); {
	case err != nil:
	case p != nil:
		state.Role = holder.RolePrimary
		err = p.steer(ctx, step)
		state.Confirmed = p.confirmed()
		if diskErr != nil && step.Serve && p.isReplaceable() {
			err = diskErr // the node gives a chain up whose steps keep failing
		}
	case c.replica != nil:
		state.Role = holder.RoleReplica
		err = c.replica.check(ctx, &state.Health)
		state.Busy = diskErr != nil // so that no hand-over chooses it
	case !step.Member && c.blocksRefill(step):
		err = c.makeRoom(ctx)
	}
	if err == nil {
		state.Position, err = c.position(step.Member)
	}
	return state, err
}

func (c *localCopy) lockStore() (unlock func()) {
	c.storeLock <- struct{}{}
	return func() { <-c.storeLock }
}

// open opens the store, unless it is open. The caller must hold c.storeLock.
func (c *localCopy) open() error {
	if c.store != nil {
		return nil
	}
	if err := undoHalfRotation(c.dir); err != nil {
		return err
	}
	dir := filepath.Join(c.dir, storeDir)
	if err := errors.Join(makeDir(c.dir), makeDir(dir)); err != nil {
		return err
	}
	_ = removeLeftovers(c.dir) // the next full copy tries again
	store, err := c.set.cfg.Open(dir)
	if err != nil {
		return err
	}
	c.store = store
	c.fresh = exists(filepath.Join(c.dir, freshFile))
	return syncDir(dir)
}

// takeRole gives the copy the role of a step. Each change of the role or the token passes through a seal.
func (c *localCopy) takeRole(ctx context.Context, step holder.Step) error {
	p := c.primary.Load()
	leads := step.Role == holder.RolePrimary && p != nil && p.token == step.Token
	follows := step.Role == holder.RoleReplica && c.replica != nil && c.replica.follows(step)
	if leads || follows {
		return nil
	}
	if err := c.seal(ctx); err != nil {
		return err
	}
	switch {
	case step.Role == holder.RoleReplica:
		c.replica = startReplica(c, step)
	case step.Promote:
		result := make(chan error, 1)
		go func() { result <- c.promote(step) }()
		c.promoting = result
		return c.awaitPromotion(ctx)
	}
	return nil
}

// awaitPromotion returns the result of the running promotion, if there is one. It waits for a slow store beyond
// ctx, but not for a volume that hangs: the node keeps the chain until the step has ended.
func (c *localCopy) awaitPromotion(ctx context.Context) error {
	for c.promoting != nil {
		select {
		case err := <-c.promoting:
			c.promoting = nil
			return err
		case <-time.After(probeEvery):
		}
		if err := c.set.disk.check(); err != nil && ctx.Err() != nil {
			return err
		}
	}
	return nil
}

// seal ends the role of the copy. Once it has succeeded, the copy confirms no more writes
// (docs/internals/rules.md#r2).
func (c *localCopy) seal(ctx context.Context) error {
	if p := c.primary.Load(); p != nil {
		if err := p.stop(ctx); err != nil {
			return err
		}
		c.primary.Store(nil)
	}
	if c.replica != nil {
		if err := c.replica.stop(ctx); err != nil {
			return err
		}
		c.failure = c.replica.lastFailure()
		c.former = c.replica
		c.replica = nil
	}
	return nil
}

// promote makes the copy lead, with the token as its first write (docs/internals/rules.md#r3). A copy that no
// longer has the position for which it was chosen stays sealed.
func (c *localCopy) promote(step holder.Step) error {
	c.former.wait()
	proven, err := c.position(true)
	if err != nil {
		return err
	}
	if step.From != nil && (proven == nil || *proven != *step.From) {
		return nil
	}
	var from placement.Position
	if proven != nil {
		from = *proven
	}
	c.senders.Wait()
	if err := c.store.Lead(step.Token); err != nil {
		return fmt.Errorf("the store cannot lead: %w", err)
	}
	at, err := c.read()
	if err := cmp.Or(err, checkWrite("Lead", at, step.Token, from.Offset)); err != nil {
		return err
	}
	tokens := loadHistory(c.dir).extend(step.Token, from)
	tokens.save(c.dir)
	c.primary.Store(newPrimary(c, tokens, at))
	return nil
}

// checkWrite checks the position after a method of the store has written under a token.
func checkWrite(method string, at placement.Position, token placement.Token, before uint64) error {
	if at.Token != token || at.Offset <= before {
		return fmt.Errorf("after %s, the store has token %d and offset %d: want token %d and an offset above %d",
			method, at.Token, at.Offset, token, before)
	}
	return nil
}

// position returns the position of the copy, or nil if it has lost its data (docs/internals/rules.md#r6).
//
// A store loses all or nothing, and gets all of a primary's data at once. So only an empty one is in doubt. It has
// lost nothing if it was empty before it became a member, and has never had data since.
func (c *localCopy) position(member bool) (*placement.Position, error) {
	defer c.lockStore()()
	at, err := c.readLocked()
	switch {
	case err != nil:
		return nil, err
	case at != placement.Position{} || c.fresh:
		return &at, nil
	case member:
		return nil, nil
	}
	return &at, c.setFresh(true)
}

// read returns the position of the store. Before anyone learns that the store has data, the copy ceases to be fresh.
func (c *localCopy) read() (placement.Position, error) {
	defer c.lockStore()()
	return c.readLocked()
}

func (c *localCopy) readLocked() (placement.Position, error) {
	if err := c.open(); err != nil {
		return placement.Position{}, fmt.Errorf("open the store in %s: %w", c.dir, err)
	}
	at, err := c.store.Position()
	if err == nil && at != (placement.Position{}) && c.fresh {
		err = c.setFresh(false)
	}
	return at, err
}

func (c *localCopy) setFresh(fresh bool) error {
	path := filepath.Join(c.dir, freshFile)
	if fresh {
		if err := os.WriteFile(path, nil, 0o600); err != nil {
			return err
		}
	} else if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := syncDir(c.dir); err != nil {
		return err
	}
	c.fresh = fresh
	return nil
}

func (c *localCopy) measure() holder.Health {
	if time.Since(c.measured) >= measureEvery {
		c.measured = time.Now()
		size := sizeOf(filepath.Join(c.dir, storeDir))
		if c.replica != nil { // not the sum, because the size tells other nodes how much room a copy needs
			size = max(size, c.replica.refilledBytes())
		}
		c.health.SizeBytes = &size
		if free, known := c.set.FreeBytes(); known {
			c.health.FreeBytes = &free
		}
	}
	return c.health
}

func (c *localCopy) close(ctx context.Context) error {
	if err := c.awaitPromotion(ctx); c.promoting != nil {
		return err
	}
	if err := c.seal(ctx); err != nil {
		return err
	}
	c.former.wait()
	if c.store == nil {
		return nil
	}
	c.senders.Wait()
	store := c.store
	c.store = nil
	return store.Close()
}
