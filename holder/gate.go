package holder

import (
	"context"
	"errors"
	"sync"

	"github.com/holdfast-cluster/holdfast/internal/leasectx"
	"github.com/holdfast-cluster/holdfast/internal/sys/chans"
	"github.com/holdfast-cluster/holdfast/placement"
)

var errOwnershipEnded = errors.New("this process no longer owns the chain")

// Gate keeps requests from outliving the ownership of their chain, in a node or a worker. Your [Own] calls
// [Gate.Serve], and each request calls [Gate.Enter]. For HTTP, route.Directory.Forward does the latter:
//
//	func own(ctx context.Context, o holder.Ownership) error {
//		room := load(o.Chain)
//		if err := gate.Serve(context.WithValue(ctx, roomKey{}, room), o); err != nil {
//			return err
//		}
//		return room.save(ctx) // no request runs any more
//	}
//
// A stream, such as a websocket, would hold up a hand-over for all of handover_timeout. So it should also wait for
// the Yield of [OwnershipOf], then tell its client to connect again, and return.
//
// The zero value is closed for all chains. A Gate is safe for concurrent use.
type Gate struct {
	mu   sync.RWMutex
	open map[placement.ChainID]*opening
}

// opening is a call of Serve.
type opening struct {
	Ownership
	ctx      context.Context
	values   context.Context // ctx without its end
	requests sync.WaitGroup
}

func (o *opening) admits() bool { return !chans.Closed(o.Yield) && leasectx.Valid(o.ctx) }

// Serve lets requests for a chain in, until o.Yield is closed or ctx ends. Then it waits until they have left.
// It returns nil if they did so before ctx ended, and otherwise the error of ctx.
//
// A service that has nothing to load or save can use Serve as its [Own].
func (g *Gate) Serve(ctx context.Context, o Ownership) error {
	values := context.WithValue(context.WithoutCancel(ctx), ownershipKey{}, o)
	this := &opening{Ownership: o, ctx: ctx, values: values}
	g.mu.Lock()
	if g.open == nil {
		g.open = map[placement.ChainID]*opening{}
	}
	if this.admits() { // a late call must not replace that of a later ownership
		g.open[o.Chain] = this
	}
	g.mu.Unlock()

	select {
	case <-o.Yield:
	case <-ctx.Done():
	}

	g.mu.Lock()
	if g.open[o.Chain] == this {
		delete(g.open, o.Chain)
	}
	g.mu.Unlock()
	this.requests.Wait()
	return ctx.Err()
}

// Enter lets a request in, if the gate is open for its chain. The request must then work with the returned context,
// and call leave when it is done. Further calls of leave do nothing.
//
// That context also ends with the ownership, and also has the values of the context that was passed to Serve.
// Its method Err reads the clock of the lease, so call it before you confirm a write.
func (g *Gate) Enter(ctx context.Context, chain placement.ChainID) (inside context.Context, leave func(), ok bool) {
	g.mu.RLock()
	defer g.mu.RUnlock()
	o := g.open[chain]
	if o == nil || !o.admits() {
		return nil, nil, false
	}
	o.requests.Add(1)
	ctx, cancel := context.WithCancelCause(ctx)
	r := &request{Context: ctx, opening: o, abort: func() { cancel(errOwnershipEnded) }}
	unbind := context.AfterFunc(o.ctx, r.abort)
	return r, sync.OnceFunc(func() {
		unbind()
		cancel(nil)
		o.requests.Done()
	}), true
}

type ownershipKey struct{}

// OwnershipOf returns the ownership under which [Gate.Enter] has let a request in, with its fencing token.
// For any other context, it returns the zero value.
func OwnershipOf(ctx context.Context) Ownership {
	o, _ := ctx.Value(ownershipKey{}).(Ownership)
	return o
}

// request is the context of a request inside a gate.
type request struct {
	context.Context
	opening *opening
	abort   func()
}

// Err implements context.Context.
func (r *request) Err() error {
	if !leasectx.Valid(r.opening.ctx) {
		r.abort()
	}
	return r.Context.Err()
}

// Value implements context.Context. The ownership's values come first, because the request may be inside the
// gate of another chain already.
func (r *request) Value(key any) any {
	if value := r.opening.values.Value(key); value != nil {
		return value
	}
	return r.Context.Value(key)
}
