package shard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/leasectx"
	"github.com/holdfast-cluster/holdfast/placement"
)

// primary is a copy that leads under one token.
type primary struct {
	store   Store
	gate    *holder.Gate
	senders *sync.WaitGroup
	token   placement.Token
	dir     string // of the store
	history history
	life    context.Context // ends with the role
	end     context.CancelFunc
	clients *admission // nil while they are locked out; only steps use it

	mu       sync.Mutex
	changed  chan struct{} // closed and replaced when a field below changes
	offset   uint64        // of the last write
	users    int           // calls of Use that may touch the store
	acks     int
	replicas map[placement.NodeID]*attachment
}

// attachment is what a primary knows about an attached replica.
type attachment struct {
	offset   uint64 // that it has under this token; 0 = none
	open     int    // its requests
	seen     time.Time
	sound    bool // its volume takes writes promptly
	needsAll bool // the store has failed to send it the changes since an earlier token
}

func (r *attachment) isConnected() bool {
	return r.offset > 0 && (r.open > 0 || time.Since(r.seen) < fetchWait)
}

// admission is a period in which the gate is open.
type admission struct {
	primary *primary
	ctx     context.Context
	cancel  context.CancelFunc
	yield   chan struct{}
	drained chan struct{}
}

func newPrimary(c *localCopy, tokens history, at placement.Position) *primary {
	p := &primary{
		store: c.store, gate: &c.set.gate, senders: &c.senders, dir: filepath.Join(c.dir, storeDir),
		token: at.Token, history: tokens, offset: at.Offset, changed: make(chan struct{}),
	}
	p.life, p.end = context.WithCancel(context.Background())
	return p
}

// update changes the guarded fields, and wakes all who await them.
func (p *primary) update(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change()
	close(p.changed)
	p.changed = make(chan struct{})
}

// await reports whether a condition on the guarded fields holds before ctx ends.
func (p *primary) await(ctx context.Context, holds func() bool) bool {
	for {
		p.mu.Lock()
		ok, changed := holds(), p.changed
		p.mu.Unlock()
		if ok {
			return true
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}

// steer attaches the replicas of a step, and lets clients in or locks them out.
func (p *primary) steer(ctx context.Context, step holder.Step) error {
	p.update(func() {
		before := p.replicas
		p.acks = step.Acks
		p.replicas = map[placement.NodeID]*attachment{}
		for _, node := range step.Attach {
			p.replicas[node] = cmp.Or(before[node], new(attachment))
		}
	})
	if !step.Serve {
		deadline, _ := ctx.Deadline()
		return p.lockOut(ctx, time.Until(deadline)/2)
	}
	if p.clients == nil {
		p.admit(ctx, step.Chain)
	}
	return nil
}

// admit opens the gate. The requests inherit the check of the lease from the context of the step.
func (p *primary) admit(ctx context.Context, chain placement.ChainID) {
	serving, cancel := context.WithCancel(context.WithoutCancel(ctx))
	a := &admission{primary: p, ctx: serving, cancel: cancel, yield: make(chan struct{}), drained: make(chan struct{})}
	p.clients = a
	go func() {
		defer close(a.drained)
		ownership := holder.Ownership{Chain: chain, Token: p.token, Yield: a.yield}
		_ = p.gate.Serve(context.WithValue(serving, admissionKey{}, a), ownership) // lockOut waits in either case
	}()
}

// lockOut closes the gate, and cancels the requests that are still open after a grace. It returns nil once none
// can touch the store.
func (p *primary) lockOut(ctx context.Context, grace time.Duration) error {
	if a := p.clients; a != nil {
		p.clients = nil
		close(a.yield)
		select {
		case <-a.drained:
		case <-time.After(grace):
		case <-ctx.Done():
		}
		a.cancel()
	}
	if !p.await(ctx, func() bool { return p.users == 0 }) {
		return fmt.Errorf("a call of shard.Use has not returned: %w", ctx.Err())
	}
	return nil
}

func (p *primary) stop(ctx context.Context) error {
	p.update(func() { p.replicas = nil })
	p.end()
	return p.lockOut(ctx, 0)
}

// use is [Use].
func (a *admission) use(ctx context.Context, f func() error) error {
	p := a.primary
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(a.ctx, cancel)() // also if the caller has detached ctx from its request

	// The count comes before the check, so a lock-out either waits for this call, or has ended a.ctx already.
	var at placement.Position
	p.update(func() { p.users++ })
	release := sync.OnceFunc(func() {
		p.update(func() {
			p.users--
			p.offset = max(p.offset, at.Offset)
		})
	})
	defer release() // f may panic
	if !leasectx.Valid(a.ctx) {
		return errNotPrimary
	}
	result := f()
	at, err := p.store.Position()
	release()
	if err == nil && at.Token != p.token { // it has deleted its damaged files, and any replica has offset 0
		err = errors.New("the store has lost its data")
	}

	confirmed := err == nil && p.await(ctx, func() bool { return p.replicasAt(at.Offset) >= p.acks })
	if !leasectx.Valid(a.ctx) {
		return fmt.Errorf("%w: %w", ErrUnconfirmed, errNotPrimary)
	}
	if !confirmed {
		return fmt.Errorf("%w: %w", ErrUnconfirmed, cmp.Or(err, ctx.Err()))
	}
	return result
}

func (p *primary) replicasAt(offset uint64) (count int) {
	for _, r := range p.replicas {
		if r.offset >= offset {
			count++
		}
	}
	return count
}

// confirmed returns the offsets of the connected replicas.
func (p *primary) confirmed() map[placement.NodeID]uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	offsets := map[placement.NodeID]uint64{}
	for node, r := range p.replicas {
		if r.isConnected() {
			offsets[node] = r.offset
		}
	}
	return offsets
}

// isReplaceable reports whether the replicas would do better than a primary whose volume takes no writes. If not,
// that primary at least serves reads.
func (p *primary) isReplaceable() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	var connected, sound int
	for _, r := range p.replicas {
		if !r.isConnected() {
			continue
		}
		connected++
		if r.sound && (p.acks > 0 || r.offset >= p.offset) { // with acks 0, a failover loses what it lacks
			sound++
		}
	}
	canSeal := p.acks == 0 || connected > len(p.replicas)-p.acks // docs/internals/rules.md#r2
	return canSeal && sound > p.acks                             // one leads, and the others confirm its writes
}
