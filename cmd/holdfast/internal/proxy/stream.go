package proxy

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/relay"
)

// Times after the end of an ownership.
const (
	lastWords = 500 * time.Millisecond // for the earlier owner to end a stream itself
	stallMax  = 5 * time.Second        // for each further part of any other answer
	closeWait = 250 * time.Millisecond // for the caller to read a close frame, which a reset would discard
)

// closeRestart is the websocket status "service restart": the client may connect again.
const closeRestart = 1012

// errCut ends an answer that the proxy has broken off.
var errCut = errors.New("the chain no longer belongs to the owner that answers")

// follow makes an answer end when its owner no longer owns the chain. Websockets, event streams and those of
// gRPC would else stay with a process that has nothing more to say, or is frozen. These also end when the proxy stops.
func (p *Proxy) follow(resp *http.Response) error {
	q := requestOf(resp.Request)
	p.settle(q)
	if resp.ContentLength == 0 && resp.StatusCode != http.StatusSwitchingProtocols {
		return nil
	}
	// Closing the body would not end a Read at once: net/http first tries to drain it.
	s := &stream{from: resp.Body, abort: q.cancel}
	kind, _, _ := strings.Cut(resp.Header.Get("Content-Type"), ";")
	conn, upgraded := resp.Body.(io.ReadWriteCloser)
	switch {
	case upgraded:
		s.abort = func() { conn.Close() } // cancelling would end the caller's side before the close frame
		resp.Body = &tunnel{stream: s, to: conn, websocket: strings.EqualFold(resp.Header.Get("Upgrade"), "websocket")}
	case strings.EqualFold(strings.TrimSpace(kind), "text/event-stream"):
		s.end = io.EOF // clients discard an incomplete event, and connect again
		resp.Body = s
	default:
		s.end = errCut
		s.finite = !relay.IsGRPC(resp.Request)
		resp.Body = s
	}
	sent := resp.Request.Header
	token, _ := strconv.ParseUint(sent.Get(api.HeaderOwnerToken), 10, 64) // route has set it
	s.ended = make(chan struct{})
	s.stopOwner = p.owners.AfterOwner(sent.Get(api.HeaderChain), token, func() { s.expire("the owner has changed") })
	if !s.finite {
		s.stopProxy = context.AfterFunc(p.stopping, func() { s.expire("the proxy stops") })
	}
	return nil
}

// stream is the body of an answer that the proxy may break off.
type stream struct {
	from   io.ReadCloser
	abort  func() // makes reads of from fail
	end    error  // what Read returns then
	finite bool   // it may go on while it makes progress

	stopOwner func()
	stopProxy func() bool
	ended     chan struct{} // closed by Close
	closing   sync.Once
	reads     atomic.Uint64          // calls of Read that have begun, and those that have returned: odd during one
	cut       atomic.Pointer[string] // why it was broken off
}

// expire breaks the stream off, unless it ends in time.
func (s *stream) expire(why string) {
	wait := lastWords
	if s.finite {
		wait = stallMax
	}
	for {
		before := s.reads.Load()
		select {
		case <-s.ended:
			return
		case <-time.After(wait):
		}
		if stalled := before%2 == 1 && s.reads.Load() == before; stalled || !s.finite {
			s.cut.Store(&why)
			s.abort()
			return
		}
	}
}

// Read implements io.Reader.
func (s *stream) Read(p []byte) (int, error) {
	s.reads.Add(1)
	defer s.reads.Add(1)
	n, err := s.from.Read(p)
	if err != nil && s.cut.Load() != nil && s.end != nil {
		err = s.end
	}
	return n, err
}

// Close implements io.Closer.
func (s *stream) Close() error {
	s.closing.Do(func() {
		close(s.ended)
		if s.stopOwner(); s.stopProxy != nil {
			s.stopProxy()
		}
	})
	return s.from.Close()
}

// tunnel is an upgraded connection to an owner. If it is a websocket and is broken off between two
// frames, the caller gets a close frame.
type tunnel struct {
	*stream
	to        io.Writer
	websocket bool
	frames    frames
	closed    bool // the close frame was read
}

// Read implements io.Reader.
func (t *tunnel) Read(p []byte) (int, error) {
	if t.closed {
		<-time.After(closeWait)
		return 0, errCut
	}
	n, err := t.stream.Read(p)
	if t.websocket {
		t.frames.pass(p[:n])
	}
	why := t.cut.Load()
	switch {
	case err == nil || why == nil:
		return n, err
	case n > 0:
		return n, nil
	case !t.websocket || !t.frames.mayClose():
		return 0, errCut
	}
	t.closed = true
	frame := binary.BigEndian.AppendUint16([]byte{finalFrame | closeFrame, byte(2 + len(*why))}, closeRestart)
	return copy(p, append(frame, *why...)), nil // io.Copy has room for it
}

// Write implements io.Writer. After the cut it discards, because an error would end Read, too.
func (t *tunnel) Write(p []byte) (int, error) {
	n, err := t.to.Write(p)
	if err != nil && t.cut.Load() != nil {
		return len(p), nil
	}
	return n, err
}

// CloseWrite passes on that the caller has nothing more to send.
func (t *tunnel) CloseWrite() error {
	if half, ok := t.to.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}

// Parts of the first byte of a websocket frame (RFC 6455, section 5.2).
const (
	finalFrame = 0x80
	opcodeMask = 0x0f
	closeFrame = 0x08
)

// frames follows the boundaries of the frames that a websocket server sends. These have no mask.
type frames struct {
	header  []byte // of the next frame, as far as it has passed
	payload uint64 // bytes of the present frame that have not passed
	closed  bool   // there was a close frame
}

func (f *frames) pass(data []byte) {
	for len(data) > 0 {
		if f.payload > 0 {
			n := min(f.payload, uint64(len(data)))
			f.payload, data = f.payload-n, data[n:]
			continue
		}
		f.header, data = append(f.header, data[0]), data[1:]
		switch h := f.header; {
		case len(h) == 2 && h[1] < 126:
			f.payload = uint64(h[1])
		case len(h) == 4 && h[1] == 126:
			f.payload = uint64(binary.BigEndian.Uint16(h[2:]))
		case len(h) == 10:
			f.payload = binary.BigEndian.Uint64(h[2:])
		default:
			continue
		}
		f.closed = f.closed || f.header[0]&opcodeMask == closeFrame
		f.header = f.header[:0]
	}
}

// mayClose reports whether a close frame may follow.
func (f *frames) mayClose() bool { return len(f.header) == 0 && f.payload == 0 && !f.closed }
