package server

import (
	"context"
	"sync"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/server/internal/strictjson"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
)

// decode decodes the JSON body strictly: it refuses unknown fields, wrong types and trailing
// data, and names them. It first waits until the node has the memory for the result.
func (x *exchange) decode(into any, emptyAllowed bool) error {
	body, err := strictjson.Check(x.body, into, emptyAllowed, x.fields)
	if err != nil {
		return err
	}
	if p := x.reserveDecoded(body.Cost); p != nil {
		return p
	}
	return body.Decode(into, x.fields)
}

// decodedFree is the cost up to which a body needs no reservation: the number of requests is limited.
const decodedFree = 32 << 10

// decodedBudget limits the memory of the bodies that are being processed. Unlike at a [limit], requests
// wait, because their turn comes soon. A body that exceeds the whole budget is processed alone.
type decodedBudget struct {
	max int64

	mu    sync.Mutex
	used  int64
	freed chan struct{} // closed at the next release; nil: nobody waits
}

// acquire adds n when there is room for it. It returns false if the context ends first.
func (b *decodedBudget) acquire(ctx context.Context, n int64) bool {
	for {
		freed := b.try(n)
		if freed == nil {
			return true
		}
		select {
		case <-freed:
		case <-ctx.Done():
			return false
		}
	}
}

// try adds n, or returns a channel that is closed when there is more room.
func (b *decodedBudget) try(n int64) <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.used == 0 || b.used+n <= b.max {
		b.used += n
		return nil
	}
	if b.freed == nil {
		b.freed = make(chan struct{})
	}
	return b.freed
}

func (b *decodedBudget) release(n int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.used -= n; b.freed != nil {
		close(b.freed)
		b.freed = nil
	}
}

// decodedBudget returns the budget of a request. The node's own program has one for itself, so that its
// reports and leases never wait for a client's batch.
func (x *exchange) decodedBudget() *decodedBudget {
	if x.route.kind == local && x.route.path != syncPath && x.route.path != writesPath {
		return &x.server.decodedOwn
	}
	return &x.server.decoded
}

// reserveDecoded reserves the memory of the decoded body until release, in place of that of an earlier attempt.
func (x *exchange) reserveDecoded(cost int64) *api.Problem {
	x.releaseDecoded()
	if cost <= decodedFree {
		return nil
	}
	ctx, cancel := context.WithTimeout(x.r.Context(), x.timeout/3) // a forwarding node waits for half
	defer cancel()
	budget := x.decodedBudget()
	if !budget.acquire(ctx, cost) {
		x.bodies.refused.Inc()
		return api.NewProblem(api.Overloaded,
			"this node has reached its limit of %s for the bodies that it processes at once: retry in a moment",
			units.FormatSize(budget.max))
	}
	x.decoded = cost
	return nil
}

func (x *exchange) releaseDecoded() {
	if x.decoded > 0 {
		x.decodedBudget().release(x.decoded)
		x.decoded = 0
	}
}
