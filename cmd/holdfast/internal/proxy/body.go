package proxy

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/relay"
)

const (
	// smallBody is always kept, because the request has counted for it.
	smallBody = 16 << 10
	// gatherMax is how long a request waits for the end of a small or chunked body. Then the body streams.
	gatherMax = 100 * time.Millisecond
	// refuseMax is how long an owner has to refuse a request, before it gets a part of the body that is not kept.
	// One that has just been chosen may not know that yet.
	refuseMax = 100 * time.Millisecond
)

var (
	// errNotKept ends a request that would have to be sent again.
	errNotKept = errors.New("the body is not kept, and a part of it was sent")
	// errIncomplete ends a request whose caller has failed.
	errIncomplete = errors.New("the body of the request is not complete")
)

// body passes the body of a request on as it arrives, and keeps it while there is room, so that the request can
// be sent again. It reads no more than was asked for: a request that waits for an owner waits in its socket.
type body struct {
	from   io.Reader
	limit  int64
	memory *budget
	atEnd  func() // is called by the attempt that reaches the end

	mu       sync.Mutex
	parts    [][]byte      // what was read and not yet dropped
	size     int64         // of all that was read
	taken    int64         // of memory
	keeping  bool          // else the parts are dropped once they are sent
	answered bool          // so no attempt follows
	dropped  bool          // so there can be no further attempt
	err      error         // of from; io.EOF at the end
	arriving chan struct{} // closed when the read that is under way has ended; nil without one
	newest   *attempt
	window   window
}

// more returns a channel that is closed when another read has ended. It requires mu.
func (b *body) more() <-chan struct{} {
	if b.arriving == nil {
		b.arriving = make(chan struct{})
		b.window.count(false) // a read lasts only while the window is empty
		go b.read()           // an attempt must be able to end while the caller is silent
	}
	return b.arriving
}

func (b *body) read() {
	buffer := relay.Buffers.Get()
	defer relay.Buffers.Put(buffer)
	n, err := b.from.Read(buffer)

	b.mu.Lock()
	defer b.mu.Unlock()
	if err != nil && !errors.Is(err, io.EOF) {
		err = fmt.Errorf("%w: %w", errIncomplete, err)
	}
	b.err = err
	b.window.count(err == nil)
	if n > 0 {
		b.parts = append(b.parts, bytes.Clone(buffer[:n]))
		b.size += int64(n)
		b.keeping = b.keeping && b.size <= b.limit && b.reserve(n)
	}
	close(b.arriving)
	b.arriving = nil
}

// reserve takes the memory for the newest part. It requires mu.
func (b *body) reserve(n int) bool {
	const partBytes = 32 // for its place in the list
	if b.size+partBytes*int64(len(b.parts)) <= smallBody {
		return true
	}
	if !b.memory.take(int64(n) + partBytes) {
		return false
	}
	b.taken += int64(n) + partBytes
	return true
}

// gather reads the body for a moment, and reports whether it is complete and kept.
func (b *body) gather() bool {
	limit := time.NewTimer(gatherMax)
	defer limit.Stop()
	b.mu.Lock()
	defer b.mu.Unlock()
	for b.err == nil && b.keeping {
		arrived := b.more()
		b.mu.Unlock()
		select {
		case <-arrived:
			b.mu.Lock()
		case <-limit.C:
			b.mu.Lock()
			return false
		}
	}
	return b.keeping && errors.Is(b.err, io.EOF)
}

// end stops counting the window, because the request is over.
func (b *body) end() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.window.count(false)
	b.window.memory = nil
}

// forget ends the keeping, because the request will not be sent again.
func (b *body) forget() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.keeping = false
	b.answered = true
	b.dropSent()
	b.memory.give(b.taken)
	b.taken = 0
}

// dropSent drops the parts if they are not to be kept, and have all been sent. It requires mu.
func (b *body) dropSent() {
	if b.keeping || b.newest == nil || len(b.parts) == 0 || b.newest.part < len(b.parts) {
		return
	}
	b.parts = nil
	b.newest.part = 0
	b.dropped = true
	b.memory.give(b.taken)
	b.taken = 0
}

// open returns the body for another attempt, and locks the earlier ones out. They may still be sending.
func (b *body) open() (io.ReadCloser, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.dropped:
		return nil, errNotKept
	case errors.Is(b.err, errIncomplete):
		return nil, b.err
	case b.err != nil && b.keeping && len(b.parts) == 1 && b.atEnd == nil:
		return io.NopCloser(bytes.NewReader(b.parts[0])), nil // net/http sends it together with the headers
	}
	b.newest = &attempt{body: b, closed: make(chan struct{})}
	return b.newest, nil
}

// attempt reads a body from its start.
type attempt struct {
	*body
	part, offset int       // of the next byte
	began        time.Time // of the first read
	closed       chan struct{}
	closing      sync.Once
}

// Read implements io.Reader.
func (a *attempt) Read(p []byte) (int, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.began.IsZero() {
		a.began = time.Now()
	}
	for a.newest == a && a.part == len(a.parts) && a.err == nil {
		if !await(a, a.more()) {
			return 0, http.ErrBodyReadAfterClose
		}
	}
	if left := refuseMax - time.Since(a.began); left > 0 && !a.keeping && !a.answered && !await(a, time.After(left)) {
		return 0, http.ErrBodyReadAfterClose
	}
	if a.newest != a {
		return 0, http.ErrBodyReadAfterClose
	}
	if a.part == len(a.parts) {
		if a.atEnd != nil && errors.Is(a.err, io.EOF) {
			a.atEnd()
		}
		return 0, a.err
	}
	n := copy(p, a.parts[a.part][a.offset:])
	a.offset += n
	if a.offset == len(a.parts[a.part]) {
		a.part++
		a.offset = 0
		a.dropSent()
	}
	return n, nil
}

// await waits for an event, and reports whether it came before the attempt was closed. It unlocks mu meanwhile.
func await[T any](a *attempt, event <-chan T) bool {
	a.mu.Unlock()
	defer a.mu.Lock()
	select {
	case <-event:
		return true
	case <-a.closed:
		return false
	}
}

// Close implements io.Closer.
func (a *attempt) Close() error {
	a.closing.Do(func() { close(a.closed) })
	return nil
}

// keepBody makes a copy of a request read its body through the result, which is nil if it has none.
func (p *Proxy) keepBody(r *http.Request) *body {
	if r.ContentLength == 0 {
		return nil
	}
	b := &body{from: r.Body, limit: p.cfg.BodyMax, memory: &p.bodies, keeping: true}
	if q := requestOf(r); r.ProtoMajor == 2 && (r.ContentLength < 0 || r.ContentLength > smallBody) {
		b.window = window{memory: q.memory, ofKey: q.ofKey}
		b.window.count(true)
	}
	if len(r.Trailer) > 0 {
		b.atEnd = p.passTrailers(r)
	}
	streams := relay.IsGRPC(r) || r.Header["Expect"] != nil || r.ContentLength > smallBody
	if !streams && b.gather() && b.atEnd == nil {
		r.ContentLength = b.size // not every server reads chunks
		r.TransferEncoding = nil
	}
	if relay.IsGRPC(r) {
		go b.gather() // so that the window of a small call does not count while it waits for an owner
	}
	r.GetBody = b.open
	return b
}
