package shard

import (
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
	"github.com/holdfast-cluster/holdfast/internal/sys/volume"
	"github.com/holdfast-cluster/holdfast/placement"
)

// measureEvery is how often a copy measures its size and its volume.
const measureEvery = 5 * time.Second

// localCopy carries out the steps of one copy, which come one at a time. It is sealed while it has neither a
// primary nor a replica.
type localCopy struct {
	holder.Replica
	cfg  *Config
	gate *holder.Gate
	dir  string

	store   Store       // nil until it is opened
	fresh   atomic.Bool // freshFile exists
	primary atomic.Pointer[primary]
	replica *replica
	senders sync.WaitGroup // calls of Send, which may outlast their primary
	failure error          // of the last fetch before the last seal

	// progress is the most bytes that a fetch has read since one succeeded. So an attempt that starts over counts
	// only once it has come further than the last one.
	progress atomic.Uint64
	health   holder.Health
	measured time.Time
}

func (c *localCopy) do(ctx context.Context, step holder.Step) (holder.CopyState, error) {
	state := holder.CopyState{Role: holder.RoleSealed, Address: c.cfg.Address, Health: c.measure()}
	if err := c.open(); err != nil {
		return state, fmt.Errorf("open the store in %s: %w", c.dir, err)
	}
	err := c.takeRole(ctx, step)
	switch p := c.primary.Load(); {
	case err != nil:
	case p != nil:
		state.Role = holder.RolePrimary
		err = p.steer(ctx, step)
		state.Confirmed = p.confirmed()
	case c.replica != nil:
		state.Role = holder.RoleReplica
		err = c.replica.check(ctx, &state.Health)
	}
	if err == nil {
		state.Position, err = c.position(step.Member)
	}
	return state, err
}

func (c *localCopy) open() error {
	if c.store != nil {
		return nil
	}
	dir := filepath.Join(c.dir, storeDir)
	if err := errors.Join(makeDir(c.dir), makeDir(dir)); err != nil {
		return err
	}
	store, err := c.cfg.Open(dir)
	if err != nil {
		return err
	}
	c.store = store
	c.fresh.Store(exists(filepath.Join(c.dir, freshFile)))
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
		return c.promote(step)
	}
	return nil
}

// seal ends the role of the copy. Once it has succeeded, the position stands still (docs/internals/rules.md#r2).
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
		c.failure = c.replica.failure
		c.replica = nil
	}
	return nil
}

// promote makes the copy lead, with the token as its first write (docs/internals/rules.md#r3). A copy that no
// longer has the position for which it was chosen stays sealed.
func (c *localCopy) promote(step holder.Step) error {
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
	at, err := c.checkWrite("Lead", step.Token, from.Offset)
	if err == nil {
		c.primary.Store(newPrimary(c, from, at))
	}
	return err
}

// checkWrite returns the position after a method of the store has written under a token.
func (c *localCopy) checkWrite(method string, token placement.Token, before uint64) (placement.Position, error) {
	at, err := c.read()
	if err == nil && (at.Token != token || at.Offset <= before) {
		err = fmt.Errorf("after %s, the store has token %d and offset %d: want token %d and an offset above %d",
			method, at.Token, at.Offset, token, before)
	}
	return at, err
}

// position returns the position of the copy, or nil if it has lost its data (docs/internals/rules.md#r6).
//
// A store loses all or nothing, and gets all of a primary's data at once. So only an empty one is in doubt. It has
// lost nothing if it was empty before it became a member, and has never had data since.
func (c *localCopy) position(member bool) (*placement.Position, error) {
	fresh := c.fresh.Load()
	at, err := c.read()
	switch {
	case err != nil:
		return nil, err
	case at != placement.Position{} || fresh:
		return &at, nil
	case member:
		return nil, nil
	}
	return &at, c.setFresh(true)
}

// read returns the position of the store. Before anyone learns that the store has data, the copy ceases to be fresh.
func (c *localCopy) read() (placement.Position, error) {
	at, err := c.store.Position()
	if err == nil && at != (placement.Position{}) && c.fresh.Load() {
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
	c.fresh.Store(fresh)
	return nil
}

func (c *localCopy) measure() holder.Health {
	if time.Since(c.measured) >= measureEvery {
		c.measured = time.Now()
		c.health.SizeBytes = new(sizeOf(filepath.Join(c.dir, storeDir)))
		if free, _, err := volume.Size(c.cfg.Dir); err == nil {
			c.health.FreeBytes = new(uint64(free))
		}
	}
	return c.health
}

func (c *localCopy) close(ctx context.Context) error {
	if err := c.seal(ctx); err != nil || c.store == nil {
		return err
	}
	c.senders.Wait()
	store := c.store
	c.store = nil
	return store.Close()
}
