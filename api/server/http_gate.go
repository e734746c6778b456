package server

import (
	"context"
	"hash/crc32"
	"net"
	"net/http"
	"runtime"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/pools/pace"
)

// gateHoldMax is after how long a request loses its place in the gate. It probably waits for something.
const gateHoldMax = 100 * time.Millisecond

// gate keeps a flood of requests from delaying renewals and heartbeats (docs/internals/rules.md#w20). Go runs
// all goroutines in turn, so a thousand that compute would delay each step of the others by seconds.
//
// Lists and events always pass the gate, and other requests while renewals are late. Clients take turns, because
// each has only so many requests in the common queue.
type gate struct {
	late    func() time.Duration
	places  chan struct{}
	clients [64]chan struct{}
}

func newGate(late func() time.Duration) *gate {
	if late == nil {
		late = func() time.Duration { return 0 }
	}
	width := max(runtime.GOMAXPROCS(0)/2, 1)
	g := &gate{late: late, places: make(chan struct{}, width)}
	for i := range g.clients {
		g.clients[i] = make(chan struct{}, width)
	}
	return g
}

func (g *gate) gauge() prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "holdfast_worker_lateness_seconds",
		Help: "How late the renewals of workers are on average, as this node last heard from the leader.",
	}, func() float64 { return g.late().Seconds() })
}

// slows reports whether renewals are so late that all clients must wait.
func (g *gate) slows() bool { return pace.Pause(g.late(), 0) > 0 }

// enter waits for a place, and returns the function that gives it back, or nil if ctx ends first.
func (g *gate) enter(ctx context.Context, x *exchange) (leave func()) {
	host, _, _ := net.SplitHostPort(x.r.RemoteAddr)
	client := g.clients[crc32.ChecksumIEEE([]byte(host+" "+x.caller.Name))%uint32(len(g.clients))]
	if !take(ctx, client) {
		return nil
	}
	if !take(ctx, g.places) {
		<-client
		return nil
	}
	began := time.Now()
	free := func() {
		<-g.places
		<-client
	}
	end := sync.OnceFunc(func() {
		if pause := pace.Pause(g.late(), time.Since(began)); pause > 0 {
			time.AfterFunc(pause, free)
		} else {
			free()
		}
	})
	limit := time.AfterFunc(gateHoldMax, end)
	return func() {
		limit.Stop()
		end()
	}
}

func take(ctx context.Context, places chan struct{}) bool {
	select {
	case places <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

// passGate waits for a place in the gate, which the request keeps until its answer begins.
func (x *exchange) passGate(ctx context.Context) *api.Problem {
	x.out.leaveGate()
	if ctx.Err() != nil { // a blocking read is still answered when the node stops
		ctx = context.WithoutCancel(ctx)
	}
	waiting, cancel := context.WithTimeout(ctx, max(x.timeout/3, attemptMin)) // a forwarding node waits for half
	defer cancel()
	x.out.leave = x.server.gate.enter(waiting, x)
	if x.out.leave != nil {
		return nil
	}
	x.server.limitsOf(x.r).requests.refused.Inc()
	return api.NewProblem(api.Overloaded,
		"this node is busy with other requests, and renews leases first: retry in a moment, or send fewer at once")
}

// isList reports whether a route answers with pages.
func (r *route) isList() bool { return r.method == http.MethodGet && r.query["limit"] }

// yieldToRenewals makes an ordinary request wait while renewals are late. What an operator needs to find and
// remove the cause does not.
func (x *exchange) yieldToRenewals() *api.Problem {
	rt := x.route
	if !x.server.gate.slows() || rt.kind == local || rt.isList() {
		return nil
	}
	switch rt.path {
	case "/v1/status", "/v1/overview", "/v1/config":
		return nil
	}
	defer x.out.leaveGate()
	return x.passGate(x.r.Context())
}
