package content

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http/httptrace"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/server"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/holder/filestore"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// Sizes and timeouts of uploads.
const (
	chunkBytes      = 256 << 10
	earlyBytes      = 16 << 10             // minimum to forward without a whole chunk, so that a slow client, not the disks, runs into a timeout
	chunksAhead     = 4                    // chunks that a disk may lag behind the fastest
	holderRetryMin  = 5 * time.Millisecond // before a node that refused is asked again; mostly its state is one entry behind
	holderRetryMax  = 50 * time.Millisecond
	acceptTimeout   = 300 * time.Millisecond // before another node is asked in addition to one that has not answered
	stallTimeout    = 30 * time.Second       // for a disk to accept a chunk or to sync all of them; for a source to send any data
	startTimeout    = 5 * time.Second        // for a source to start, before another is asked; a client waits 10 s
	abandonTimeout  = 5 * time.Second
	outdatedTimeout = time.Second     // for holders with outdated copies to accept
	delayMax        = 5 * time.Second // that outdated copies may add to a short PUT; a long one may take twice as long
)

// put is a PUT in progress. Its fields belong to the goroutine of Put.
type put struct {
	*Service
	ctx            context.Context // context of the uploads
	cancel         context.CancelFunc
	write          server.ContentWrite
	base           placement.Revision
	lineage        string // lineage of the state that base refers to; "" while older servers do not support it
	began          time.Time
	deadline       time.Time // for finding enough holders
	running        sync.WaitGroup
	uploads        []*upload                      // those that the PUT needs come first
	delayed        time.Duration                  // time spent waiting for those that it does not need
	unwanted       []*upload                      // what these have stored will not be committed
	changed        chan struct{}                  // receives a value when an upload is accepted or ends
	notUntil       map[placement.NodeID]time.Time // when nodes that refused may be asked again
	retry          time.Duration                  // pause after a refusal; it grows with each
	refusal        error                          // last refusal
	holdersAwaited bool                           // holders that wait for the content have been requested
}

// upload sends the content to one disk.
type upload struct {
	node     placement.NodeID
	address  string
	epoch    placement.Epoch
	outdated bool // see the function outdated
	spare    bool // the PUT succeeds without it
	began    time.Time
	cancel   context.CancelFunc
	chunks   chan []byte
	begun    chan struct{} // closed when the node has accepted
	done     chan struct{} // closed when stored and err are set
	stored   filestore.Stored
	err      error
}

func newPut(ctx context.Context, c *Service, w server.ContentWrite, base placement.Revision) *put {
	p := &put{
		Service: c, write: w, base: base, began: time.Now(), deadline: time.Now().Add(w.Timeout),
		changed: make(chan struct{}, 1), notUntil: map[placement.NodeID]time.Time{},
	}
	if view := c.node.View(); view.FeatureLevel >= 2 {
		p.lineage = view.Lineage
	}
	p.ctx, p.cancel = context.WithCancel(ctx)
	return p
}

// begin starts an upload. It gets no data before its node has accepted.
func (p *put) begin(u *upload) {
	p.uploads = append(p.uploads, u)
	ctx, cancel := context.WithCancel(p.ctx)
	u.cancel = cancel
	what := filestore.Upload{Chain: p.write.Chain, Epoch: u.epoch, Base: p.base, Size: p.write.Size}
	body := &chunkReader{ctx: ctx, chunks: u.chunks}
	accept := sync.OnceFunc(func() { close(u.begun); p.wake() })
	p.running.Go(func() {
		defer p.wake()
		defer close(u.done)
		if u.node != p.self {
			// The transport may start to read the body while it waits for an answer, so
			// only the answer counts.
			ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{Got100Continue: accept})
			u.stored, u.err = p.remote.Store(transport.ForNode(ctx, string(u.node)), u.address, what, body)
			return
		}
		body.begin = accept
		fs, err := p.store.Filestore()
		if err == nil {
			u.stored, err = fs.Receive(ctx, what, body)
		}
		u.err = err
	})
}

// wake makes recruit check the uploads again.
func (p *put) wake() {
	select {
	case p.changed <- struct{}{}:
	default:
	}
}

// accepted reports whether the node has accepted the upload.
func (u *upload) accepted() bool {
	select {
	case <-u.begun:
		return true
	case <-u.done: // empty content is stored without a read
		return u.err == nil
	default:
		return false
	}
}

// ended reports whether the upload has ended.
func (u *upload) ended() bool {
	select {
	case <-u.done:
		return true
	default:
		return false
	}
}

// failed reports whether the upload has ended with an error.
func (u *upload) failed() bool { return u.ended() && u.err != nil }

// stream sends body to all uploads, waits until their disks have stored it, and returns
// its hash.
func (p *put) stream(body io.Reader) (string, error) {
	sum := p.store.newHash()
	var room []byte
	for sent := int64(0); sent < p.write.Size; {
		if left := p.write.Size - sent; int64(len(room)) < min(earlyBytes, left) {
			room = make([]byte, min(chunkBytes, left))
		}
		n, err := io.ReadAtLeast(body, room, min(earlyBytes, len(room)))
		if sent += int64(n); err != nil {
			return "", incomplete(sent, p.write.Size, err)
		}
		chunk := room[:n]
		room = room[n:]
		sum.Write(chunk)
		for _, u := range p.uploads {
			if err := p.send(u, chunk); err != nil && !p.goOnWithout(u) {
				return "", err
			}
		}
	}
	for _, u := range p.uploads {
		close(u.chunks)
	}
	want := hex.EncodeToString(sum.Sum(nil))
	for _, u := range p.uploads {
		if err := p.finish(u, want); err != nil && !p.goOnWithout(u) {
			return "", err
		}
	}
	return want, nil
}

// send passes one chunk to an upload.
func (p *put) send(u *upload, chunk []byte) error {
	select {
	case u.chunks <- chunk:
		return nil
	default:
	}
	timer, stop := p.patience(u)
	defer stop()
	select {
	case u.chunks <- chunk:
		return nil
	case <-u.done:
		err := u.err
		if err == nil {
			err = errors.New("it stopped before all data was sent")
		}
		return interrupted(u.node, err)
	case <-timer:
		return interrupted(u.node, errors.New("its disk accepts no more data"))
	case <-p.ctx.Done():
		return p.ctx.Err()
	}
}

// finish waits until the disk of an upload has stored the content with the given hash.
func (p *put) finish(u *upload, want string) error {
	timer, stop := p.patience(u)
	defer stop()
	select {
	case <-u.done:
	case <-timer:
		if !u.ended() { // there may have been no time left to wait
			return interrupted(u.node, errors.New("its disk has not finished in time"))
		}
	case <-p.ctx.Done():
		return p.ctx.Err()
	}
	switch {
	case u.err != nil:
		return interrupted(u.node, u.err)
	case u.spare && p.node.View().Node(u.node).Absent():
		return errors.New("its node is in maintenance and may stop")
	case u.stored.SHA256 != want:
		return interrupted(u.node, fmt.Errorf("it stored different data (sha256 %.16s, not %.16s)", u.stored.SHA256, want))
	}
	return nil
}

// patience starts a timer that fires when the PUT has waited too long for an upload. The
// caller calls stop when it no longer waits.
func (p *put) patience(u *upload) (timer <-chan time.Time, stop func()) {
	began, most := time.Now(), stallTimeout
	if u.spare {
		most = min(delayMax, max(delayMax, time.Since(p.began)/2)-p.delayed) // the other disks must not time out meanwhile
	}
	t := time.NewTimer(most)
	return t.C, func() {
		t.Stop()
		if u.spare {
			p.delayed += time.Since(began)
		}
	}
}

// goOnWithout removes an upload that has failed, and reports whether the PUT can succeed
// without it.
func (p *put) goOnWithout(u *upload) bool {
	if !u.spare {
		return false
	}
	p.discard(u)
	p.uploads = slices.DeleteFunc(slices.Clone(p.uploads), func(other *upload) bool { return other == u }) // the caller iterates over the old slice
	return true
}

// interrupted returns the error for a node that failed while storing the content.
func interrupted(node placement.NodeID, err error) error {
	code := api.TooFewHolders
	if errors.Is(err, holder.ErrNoSpace) {
		code = api.NoSpace
	}
	return api.NewProblem(code, "node %s could not store the content: %v; nothing was changed, send it again", node, err)
}

// commitment returns the commit request, which lists the disks that have the content.
func (p *put) commitment(sum string) api.ContentCommit {
	out := api.ContentCommit{Base: uint64(p.base), SHA256: sum, Size: p.write.Size, Lineage: p.lineage, Token: p.write.Token, Keep: p.write.Keep}
	for _, u := range p.uploads {
		out.Holders = append(out.Holders, api.StoredCopy{Node: string(u.node), Incarnation: uint64(u.stored.Incarnation), Epoch: uint64(u.stored.Epoch)})
	}
	return out
}

// discard cancels uploads that will not be committed.
func (p *put) discard(uploads ...*upload) {
	for _, u := range uploads {
		u.cancel()
	}
	p.unwanted = append(p.unwanted, uploads...)
}

// end cancels running uploads, waits for them, and tells the disks of discarded uploads
// that their data will not be committed. A disk that misses this keeps the data until the
// chain has other content.
func (p *put) end() {
	p.cancel()
	p.running.Wait()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(p.ctx), abandonTimeout)
	defer cancel()
	var all sync.WaitGroup
	for _, u := range p.unwanted {
		if u.err != nil {
			continue
		}
		all.Go(func() {
			// Best effort.
			if u.node != p.self {
				_ = p.remote.Abandon(transport.ForNode(ctx, string(u.node)), u.address, p.write.Chain, u.stored)
				return
			}
			if fs, err := p.store.Filestore(); err == nil {
				_ = fs.Abandon(ctx, p.write.Chain, u.stored.Epoch, u.stored.SHA256, u.stored.Ticket)
			}
		})
	}
	all.Wait()
}

// chunkReader reads the chunks of an upload.
type chunkReader struct {
	ctx    context.Context
	chunks <-chan []byte
	begin  func() // if set, called at each read
	rest   []byte
}

// Read implements io.Reader.
func (r *chunkReader) Read(b []byte) (int, error) {
	if r.begin != nil {
		r.begin()
	}
	if len(r.rest) == 0 {
		select {
		case chunk, ok := <-r.chunks:
			if !ok {
				return 0, io.EOF
			}
			r.rest = chunk
		case <-r.ctx.Done():
			return 0, r.ctx.Err()
		}
	}
	n := copy(b, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}
