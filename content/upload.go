package content

import (
	"context"
	"net/http/httptrace"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/holder/filestore"
	"github.com/holdfast-cluster/holdfast/internal/sys/chans"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// upload sends the content to one disk. Its goroutine sets stored and err; the other fields belong
// to the PUT.
type upload struct {
	node    placement.NodeID
	address string
	epoch   placement.Epoch
	spare   bool // it goes to an outdated copy, and the PUT succeeds without it
	late    bool // the PUT no longer relies on it
	wanted  bool // what it has stored stays when the PUT is over
	limits  limits
	began   time.Time
	body    *cursor
	cancel  context.CancelFunc
	begun   chan struct{} // closed when the node has accepted
	done    chan struct{} // closed when stored and err are set
	gone    chan struct{} // closed when its goroutine ends
	stored  filestore.Stored
	err     error
}

// begin starts an upload. Its goroutine may outlive the PUT, because a call to this node's disk
// cannot be interrupted.
func (p *put) begin(u *upload) {
	p.uploads, p.all = append(p.uploads, u), append(p.all, u)
	ctx, cancel := context.WithCancel(p.ctx)
	u.cancel, u.began, u.limits = cancel, time.Now(), p.speeds.limitsFor(u.node, p.self)
	u.begun, u.done, u.gone = make(chan struct{}), make(chan struct{}), make(chan struct{})
	u.body = &cursor{ctx: ctx, put: p, perChunk: u.limits.chunk, since: u.began}
	p.running.Go(func() {
		defer close(u.gone)
		u.stored, u.err = p.send(ctx, u)
		u.body.pause()
		close(u.done)
		p.wake()
		if <-p.over; u.err == nil && !u.wanted {
			p.abandon(u)
		}
	})
}

// send stores the content on the node of an upload.
func (p *put) send(ctx context.Context, u *upload) (filestore.Stored, error) {
	what := filestore.Upload{Chain: p.write.Chain, Epoch: u.epoch, Base: p.base, Size: p.write.Size}
	accept := sync.OnceFunc(func() { close(u.begun); p.wake() })
	if u.node != p.self {
		// The transport may start to read the body while it waits for an answer, so only the
		// answer counts.
		ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{Got100Continue: accept})
		return p.remote.Store(transport.ForNode(ctx, string(u.node)), u.address, what, u.body)
	}
	fs, err := p.store.Filestore()
	if err != nil {
		return filestore.Stored{}, err
	}
	u.body.begin = accept
	return fs.Receive(ctx, what, u.body)
}

// abandon tells the disk of an upload that its data will not be committed. A disk that misses this
// keeps the data until the chain has other content.
func (p *put) abandon(u *upload) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(p.ctx), abandonTimeout)
	defer cancel()
	if u.node != p.self {
		_ = p.remote.Abandon(transport.ForNode(ctx, string(u.node)), u.address, p.write.Chain, u.stored)
	} else if fs, err := p.store.Filestore(); err == nil {
		_ = fs.Abandon(ctx, p.write.Chain, u.stored.Epoch, u.stored.SHA256, u.stored.Ticket)
	}
}

// accepted reports whether the node has accepted the upload. Empty content is stored without a read.
func (u *upload) accepted() bool { return chans.Closed(u.begun) || u.succeeded() }

// succeeded reports whether the node has stored the content.
func (u *upload) succeeded() bool { return chans.Closed(u.done) && u.err == nil }

// overdue reports whether the upload has fallen too far behind.
func (u *upload) overdue(size int64) bool {
	allowed := u.limits.latency
	if u.accepted() {
		allowed = u.limits.allowance(size)
	}
	if u.spare {
		allowed += spareWait
	}
	return u.body.progress().behind >= allowed
}
