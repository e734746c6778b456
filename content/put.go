package content

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/server"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/sys/chans"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Sizes and timeouts of uploads.
const (
	chunkBytes     = 256 << 10
	earlyBytes     = 16 << 10             // minimum to forward without a whole chunk, so that a slow client, not the disks, runs into a timeout
	holderRetryMin = 5 * time.Millisecond // before a node that refused is asked again; mostly its state is one entry behind
	holderRetryMax = 50 * time.Millisecond
	checkEvery     = 10 * time.Millisecond // whether an upload is late
	stallTimeout   = 30 * time.Second      // for a disk to accept a chunk or to sync all of them; for a source to send a chunk
	abandonTimeout = 5 * time.Second
)

// put is a PUT in progress. Its fields belong to the goroutine of Put.
type put struct {
	*Service
	ctx      context.Context // context of the uploads
	cancel   context.CancelFunc
	write    server.ContentWrite
	base     placement.Revision
	lineage  string // lineage of the state that base refers to; "" while older servers do not support it
	began    time.Time
	deadline time.Time // for finding enough holders
	enough   time.Time // since when enough disks have the content; zero before

	window window
	room   []byte    // for the next chunks
	hash   hash.Hash // of the bytes read so far
	sum    string    // of the content; "" until all of it is read

	uploads []*upload     // those that run or have succeeded
	all     []*upload     // also those that have failed or were canceled
	changed chan struct{} // receives a value when an upload is accepted, advances or ends
	over    chan struct{} // closed when it is known which uploads are wanted

	refusals       map[placement.NodeID]refusal // the last of each node
	retry          time.Duration                // pause after a refusal; it grows with each
	holdersAwaited bool                         // holders that wait for the content have been requested
}

// refusal is why a node has not stored the content.
type refusal struct {
	err   error
	final bool      // it is not asked again
	until time.Time // otherwise, not before this
}

func newPut(ctx context.Context, c *Service, w server.ContentWrite, base placement.Revision) *put {
	p := &put{
		Service: c, write: w, base: base, began: time.Now(), deadline: time.Now().Add(w.Timeout), hash: c.store.newHash(),
		changed: make(chan struct{}, 1), over: make(chan struct{}), refusals: map[placement.NodeID]refusal{},
	}
	p.window.changed = make(chan struct{})
	if view := c.node.View(); view.FeatureLevel >= feature.Uploads {
		p.lineage = view.Lineage
	}
	p.ctx, p.cancel = context.WithCancel(ctx)
	return p
}

// run sends body to holders until enough of them have stored it. It asks as many as it needs, and
// one more for each that is late or fails. A new chain may get its holders only in the meantime.
func (p *put) run(body io.Reader) error {
	for p.ctx.Err() == nil {
		view := p.node.View()
		c := view.Chain(p.write.Chain)
		if c == nil {
			return api.NewProblem(api.UnknownChain, "chain %s does not exist", p.write.Chain)
		}
		if p.sum == "" && p.window.end == p.write.Size {
			p.sum = hex.EncodeToString(p.hash.Sum(nil))
		}
		p.removeFailed(view, c)
		want := view.Config.WriteCopiesFor(c.Spec)
		if p.shareStored() >= want && !p.awaitsOutdated(view, c) {
			return nil
		}
		if err := p.recruit(view, c, want); err != nil {
			return err
		}
		if !p.mayRead(view, c, want) {
			p.pause(view)
		} else if err := p.read(body); err != nil {
			return err
		}
	}
	return p.ctx.Err()
}

// count returns the number of uploads for which is returns true.
func (p *put) count(is func(*upload) bool) (n int) {
	for _, u := range p.uploads {
		if is(u) {
			n++
		}
	}
	return n
}

// started reports whether some of the client's bytes have been read.
func (p *put) started() bool { return p.window.end > 0 }

// removeFailed removes the uploads that have failed, cancels those whose node may no longer store
// the content, and marks those that are late.
func (p *put) removeFailed(view *fsm.View, c *placement.Chain) {
	p.uploads = slices.DeleteFunc(p.uploads, func(u *upload) bool {
		h, ended := c.Holder(u.node), chans.Closed(u.done)
		holds := h != nil && h.Epoch == u.epoch && h.Phase != placement.Dropping && !h.Lost
		var r refusal
		switch {
		case ended && u.err != nil:
			// A node gives up on an upload that has fallen out of the window and sends nothing.
			r = refusal{err: u.err, final: holds && p.started() && u.accepted() && u.body.progress().offset >= p.window.start}
		case !holds, !reachable(view, c, h) && !(p.started() && u.accepted()):
			r.err = errors.New("it is no longer a reachable holder")
		case ended && u.stored.SHA256 != p.sum:
			r = refusal{err: fmt.Errorf("it stored different data (sha256 %.16s, not %.16s)", u.stored.SHA256, p.sum), final: true}
		case u.accepted() && !ended && u.body.progress().silent >= stallTimeout:
			r = refusal{err: fmt.Errorf("its disk or link has made no progress for %v", stallTimeout), final: true}
		default:
			u.late = !ended && (u.late || u.overdue(p.write.Size))
			return false
		}
		u.cancel()
		p.retry = min(p.retry+holderRetryMin, holderRetryMax)
		r.until = time.Now().Add(p.retry)
		p.refusals[u.node] = r
		return true
	})
}

// shareStored returns how many disks have the content, and lets the other uploads read from them.
func (p *put) shareStored() int {
	var sources []placement.Source
	for _, u := range p.uploads {
		if p.has(u) {
			sources = append(sources, placement.Source{Node: u.node, Address: u.address})
		}
	}
	if old := p.window.stored; len(sources) > 0 && (old == nil || len(old.Sources) != len(sources)) {
		read := &server.ContentRead{Chain: p.write.Chain, Content: placement.Content{SHA256: p.sum, Size: p.write.Size}, Sources: sources}
		p.window.change(func() { p.window.stored = read })
	}
	return len(sources)
}

// has reports whether an upload has stored the right content.
func (p *put) has(u *upload) bool { return u.succeeded() && u.stored.SHA256 == p.sum }

// inWindow reports whether the window has the next bytes of an upload.
func (p *put) inWindow(u *upload) bool { return u.body.progress().offset >= p.window.start }

// mayRead reports whether to read the next chunk from the client. Nothing is read until enough nodes
// have accepted. Later, the window leaves late uploads behind if other holders can replace them,
// but never the last one that it can feed.
func (p *put) mayRead(view *fsm.View, c *placement.Chain, want int) bool {
	if p.window.end == p.write.Size || !p.started() && p.count((*upload).accepted) < want {
		return false
	}
	next := p.window.nextStart()
	blocks := func(u *upload) bool { return p.inWindow(u) && u.body.progress().offset < next }
	switch {
	case p.count(blocks) == 0:
		return true
	case p.count(func(u *upload) bool { return blocks(u) && !u.late }) > 0,
		p.count(func(u *upload) bool { return u.accepted() && u.body.progress().offset >= next }) == 0:
		return false
	}
	return p.count(func(u *upload) bool { return !blocks(u) })+len(p.candidates(view, c)) >= want
}

// read moves one chunk from the client to the window.
func (p *put) read(body io.Reader) error {
	if left := p.write.Size - p.window.end; int64(len(p.room)) < min(earlyBytes, left) {
		p.room = make([]byte, min(chunkBytes, left))
	}
	n, err := io.ReadAtLeast(body, p.room, min(earlyBytes, len(p.room)))
	if err != nil {
		return incomplete(p.window.end+int64(n), p.write.Size, err)
	}
	p.hash.Write(p.room[:n])
	p.window.add(p.room[:n])
	p.room = p.room[n:]
	return nil
}

// pause waits for a new state, for news of an upload, or until time may have changed something.
func (p *put) pause(view *fsm.View) {
	wait := checkEvery
	if p.retry > 0 {
		wait = min(wait, p.retry)
	}
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-view.Next():
	case <-p.changed:
	case <-timer.C:
	case <-p.ctx.Done():
	}
}

// wake ends a pause.
func (p *put) wake() {
	chans.Signal(p.changed)
}

// commitment returns the commit request, which lists the disks that have the content. It cancels
// the other uploads, whose nodes copy the content after the commit, and remembers how each node did.
func (p *put) commitment() api.ContentCommit {
	out := api.ContentCommit{Base: uint64(p.base), SHA256: p.sum, Size: p.write.Size, Lineage: p.lineage, Token: p.write.Token, Keep: p.write.Keep}
	view := p.node.View()
	var newest time.Time // the last start of an upload that counts
	for _, u := range p.uploads {
		if p.has(u) && !(u.spare && view.Node(u.node).Absent() && p.count(p.has) > p.want(view)) {
			out.Holders = append(out.Holders, api.StoredCopy{Node: string(u.node), Incarnation: uint64(u.stored.Incarnation), Epoch: uint64(u.stored.Epoch)})
			newest = u.began
		}
	}
	for _, u := range p.uploads {
		stored := p.has(u)
		p.speeds.measured(u.node, p.write.Size, u.body.progress().busy, stored)
		switch {
		case stored && !u.spare:
			p.speeds.avoid(u.node, 0)
		case !stored && u.late && !u.began.After(newest):
			p.speeds.avoid(u.node, avoidFor)
		}
		u.cancel()
	}
	return out
}

// want returns how many disks must store the content, or 0 if the chain is gone.
func (p *put) want(view *fsm.View) int {
	if c := view.Chain(p.write.Chain); c != nil {
		return view.Config.WriteCopiesFor(c.Spec)
	}
	return 0
}

// end cancels the uploads. Unless the content may have been committed, it waits until the disks that
// respond have removed it.
func (p *put) end(committed bool) {
	for _, u := range p.uploads {
		u.wanted = committed
	}
	p.cancel()
	close(p.over)
	if committed {
		return
	}
	timer := time.NewTimer(abandonTimeout)
	defer timer.Stop()
	for _, u := range p.all {
		if u.late && !chans.Closed(u.done) {
			continue
		}
		select {
		case <-u.gone:
		case <-timer.C:
			return
		}
	}
}
