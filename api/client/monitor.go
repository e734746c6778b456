package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
)

// How long a request may make no progress before its node is checked, and checked again.
const (
	quietCall   = 400 * time.Millisecond
	quietStream = 2 * time.Second // between the checks of a request that waits for changes
)

// largeBody is the size in bytes above which sending a body may take long.
const largeBody = 32 << 10

// errLeft is in the error of a request whose node was left for a better one.
var errLeft = errors.New("another node is preferred")

// monitor ends a request if its node is silent or has no leader, and another node is in better health. It ends
// none only because that is slow, so a slow cluster gets no request twice.
type monitor struct {
	begin    time.Time
	progress atomic.Int64 // when bytes last moved, in nanoseconds since begin
	stop     func()       // ends the checks
	cancel   context.CancelCauseFunc
	peer     func() string // see call.peer
	leaves   int           // see call.leaves
}

// monitor returns the context for a request to one address, and its monitor, which the caller must close.
func (c *Client) monitor(ctx context.Context, at int, k *call) (context.Context, *monitor) {
	ctx, cancel := context.WithCancelCause(ctx)
	ctx, k.peer = c.choice.Track(ctx)
	m := &monitor{begin: time.Now(), cancel: cancel, stop: func() {}, peer: k.peer, leaves: k.leaves}
	stays := len(c.addrs) == 1 && (k.once || k.ownNode || k.leaves == leavesMax)
	if c.checks == nil || k.steady || stays {
		return ctx, m
	}
	checking, stop := context.WithCancel(ctx)
	of := c.subjectOf(k, at)
	quiet := c.shorten(of, quietCall)
	timer := time.AfterFunc(quiet, func() { m.run(checking, c, of, k) }) // most requests need no goroutine
	m.stop = func() {
		timer.Stop()
		stop()
	}
	return ctx, m
}

// run checks the node while the request makes no progress, until ctx ends or it has ended the request.
func (m *monitor) run(ctx context.Context, c *Client, of subject, k *call) {
	if len(c.addrs) == 1 {
		m.runShared(ctx, c, k)
		return
	}
	at := of.at
	usual := quietCall
	if k.follows {
		usual = quietStream
	}
	doubted := false
	for quiet := usual; ; {
		progress := m.progress.Load()
		idle := time.Since(m.begin) - time.Duration(progress)
		wait := quiet - idle
		if progress == 0 || wait <= 0 {
			nodes := c.check(ctx, of, quiet/2)
			of.hurried = false // later checks take the usual time
			better := k.better(nodes, at)
			switch {
			case better == at || m.progress.Load() != progress:
				doubted = false
				quiet = usual
			case k.follows && nodes[at] == leaderless && !doubted: // the nodes notice an election at different times
				doubted = true
				quiet = quietCall
			default:
				m.cancel(c.leave(at, better, nodes[at]))
				return
			}
			wait = quiet
		}
		if sleep.For(ctx, wait) != nil {
			return
		}
	}
}

func (m *monitor) close() {
	m.stop()
	m.cancel(nil)
}

// better returns the node that is best for the call, which is at unless another one is in better health.
func (c *call) better(nodes []health, at int) int {
	anyNode := c.query.Get("consistency") == api.Stale && !c.wantsLeader
	if len(nodes) == 0 || (nodes[at] == leaderless && anyNode) {
		return at
	}
	best := at
	for i := range nodes {
		if nodes[i] > nodes[best] {
			best = i
		}
	}
	return best
}

// leave makes later calls start at a better address, and returns the error for the request that leaves.
func (c *Client) leave(at, better int, h health) error {
	c.first.Store(int64(better))
	if h == leaderless {
		return fmt.Errorf("%s knows no leader: %w", c.addrs[at].Host, errLeft)
	}
	return fmt.Errorf("%s does not answer: %w", c.addrs[at].Host, errLeft)
}

// monitoredBody tells a monitor of the progress of a body.
type monitoredBody struct {
	io.ReadCloser
	m      *monitor
	answer bool // closing it closes the monitor
}

// Read implements io.Reader.
func (b *monitoredBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.m.progress.Store(int64(time.Since(b.m.begin)))
	return n, err //nolint:wrapcheck // io.EOF must stay what it is
}

// Close implements io.Closer.
func (b *monitoredBody) Close() error {
	if b.answer {
		defer b.m.close()
	}
	return b.ReadCloser.Close() //nolint:wrapcheck // it is net/http's own
}
