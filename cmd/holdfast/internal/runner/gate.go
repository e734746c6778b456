package runner

import (
	"context"
	"io"
	"mime"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/sys/chans"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
)

const (
	pollEvery = 20 * time.Millisecond // while a process stops
	// streamGrace is how long a hand-over waits for an answer of unknown length. It may be endless.
	streamGrace = 5 * time.Second
)

// gate has the requests of one ownership. It holds them while no process listens.
type gate struct {
	holder.Ownership
	idle   time.Duration // after which the chain is stopped; 0 = never
	wanted chan struct{} // size 1: a request has come
	failed atomic.Bool   // the chain is given back because its process cannot start

	mu      sync.Mutex
	backend *backend      // nil while no process listens
	shut    bool          // the chain is being given back
	changed chan struct{} // closed and replaced when one of those two changes
	open    map[*exchange]struct{}
	used    time.Time // when the last request has ended, or a process began to listen
	count   int       // of requests, since the last call of takeCount
}

// exchange is a request and its answer.
type exchange struct {
	gate   *gate
	cut    context.CancelFunc
	over   <-chan struct{} // closed when it has ended, or its caller has left
	sent   time.Time       // when the last try has begun; zero once that has an answer, or has failed
	unsent error           // why the last try has found no connection

	// sending says that a gRPC call has not ended its request. Until it has, it may be a stream.
	sending atomic.Bool

	// gate.mu guards these.
	stream  time.Time // when an answer of unknown length has begun
	endless bool      // that answer does not end by itself
}

// callBody is the request of a gRPC call.
type callBody struct {
	io.ReadCloser
	of *exchange
}

// Read implements [io.Reader].
func (b callBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err != nil {
		b.of.sending.Store(false)
	}
	return n, err
}

// change changes the backend, or shuts the gate. The caller must hold g.mu.
func (g *gate) change(to *backend, shut bool) {
	g.backend = to
	g.shut = g.shut || shut
	close(g.changed)
	g.changed = make(chan struct{})
}

// enter registers a request. It is use of the chain until it leaves.
func (g *gate) enter(cut context.CancelFunc) *exchange {
	x := &exchange{gate: g, cut: cut}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.open[x] = struct{}{}
	g.count++
	chans.Signal(g.wanted)
	return x
}

func (g *gate) leave(x *exchange) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.open, x)
	g.used = time.Now()
}

// await waits for a process that listens. It returns nil if the chain is given back first, or ctx ends.
func (g *gate) await(ctx context.Context) *backend {
	for {
		g.mu.Lock()
		b := g.backend
		shut := g.shut
		changed := g.changed
		g.mu.Unlock()
		if shut || chans.Closed(g.Yield) || ctx.Err() != nil {
			return nil
		}
		if b != nil && b.listens() {
			return b
		}
		select {
		case <-changed:
		case <-g.Yield:
		case <-ctx.Done():
		}
	}
}

// admit lets requests through to a backend until it is lost, ctx ends, or the chain is unused. It reports the last.
func (g *gate) admit(ctx context.Context, b *backend, lost <-chan struct{}) (unused bool) {
	g.mu.Lock()
	g.used = time.Now()
	g.change(b, false)
	g.mu.Unlock()
	for over := false; !over && !unused; {
		var due <-chan time.Time
		if g.idle > 0 {
			due = time.After(max(g.idle-time.Since(g.lastUse()), pollEvery))
		}
		select {
		case <-due:
		case <-lost:
			over = true
		case <-ctx.Done():
			over = true
		}
		g.mu.Lock()
		unused = !over && g.unusedFor(g.idle)
		if over || unused {
			g.change(nil, false)
		}
		g.mu.Unlock()
	}
	return unused
}

// unusedFor reports whether no request has been open for so long. The caller must hold g.mu.
func (g *gate) unusedFor(d time.Duration) bool { return len(g.open) == 0 && time.Since(g.used) >= d }

// shutIfUnused refuses all further requests if none has been open for so long, and reports whether it does.
func (g *gate) shutIfUnused(d time.Duration) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.unusedFor(d) {
		g.change(nil, true)
	}
	return g.shut
}

// close refuses the requests that wait, and all further ones.
func (g *gate) close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.change(nil, true)
}

func (g *gate) lastUse() time.Time {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.open) > 0 {
		return time.Now()
	}
	return g.used
}

func (g *gate) takeCount() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	count := g.count
	g.count = 0
	return count
}

// noteAnswer records whether an answer is a stream. Events that answer a POST usually end.
func (x *exchange) noteAnswer(resp *http.Response) {
	if resp.StatusCode == http.StatusSwitchingProtocols {
		x.noteStream(true)
	} else if resp.ContentLength < 0 {
		kind, _, _ := mime.ParseMediaType(resp.Header.Get("Content-Type"))
		x.noteStream(kind == "text/event-stream" && resp.Request.Method == http.MethodGet)
	}
}

func (x *exchange) noteStream(endless bool) {
	x.gate.mu.Lock()
	defer x.gate.mu.Unlock()
	x.stream = time.Now()
	x.endless = endless
}

// isStream reports whether an exchange has no announced end. The caller must hold gate.mu.
func (x *exchange) isStream() bool { return !x.stream.IsZero() || x.sending.Load() }

// drain waits for the open requests after the yield, for at most limit. It returns how many it still waits for.
func (g *gate) drain(ctx context.Context, limit time.Duration) int {
	began := time.Now()
	for {
		open := g.unfinished(began)
		if open == 0 || time.Since(began) >= limit || sleep.For(ctx, pollEvery) != nil {
			return open
		}
	}
}

// unfinished counts the requests that a hand-over waits for.
func (g *gate) unfinished(began time.Time) (count int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for x := range g.open {
		inGrace := min(time.Since(began), time.Since(x.stream)) < streamGrace
		if !x.isStream() || (inGrace && !x.endless) {
			count++
		}
	}
	return count
}

func (g *gate) cutStreams() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for x := range g.open {
		if x.isStream() {
			x.cut()
		}
	}
}
