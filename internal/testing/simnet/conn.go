package simnet

import (
	"io"
	"net"
	"os"
	"slices"
	"time"
)

// bufferMax is how many bytes one direction of a stream holds, in transit or unread, before
// writes block.
const bufferMax = 1 << 20

// chunkKind is the kind of a chunk.
type chunkKind uint8

const (
	chunkData chunkKind = iota
	chunkFin            // the peer closed the stream; stays at the head of the queue
	chunkRst            // the peer reset the stream; stays at the head of the queue
)

// chunk is data or an end that was sent but not read yet.
type chunk struct {
	kind    chunkKind
	data    []byte
	at      time.Time // when it arrives
	stalled bool      // the link is cut: the chunk arrives after the link heals
}

func (c *chunk) arrived(now time.Time) bool { return !c.stalled && !c.at.After(now) }

// conn is one end of a stream. Its fields are guarded by net.mu.
type conn struct {
	net           *Net
	host          *host
	peer          *conn
	local, remote *net.TCPAddr

	in            []chunk // sent by the peer
	inBytes       int
	closed        bool // by this end
	killed        bool // its host was killed
	readDeadline  time.Time
	writeDeadline time.Time
	sig           signal // signals any change of the fields above or of the peer's queue
}

// pair creates a stream from a to b.
func (n *Net) pair(a, b *host, local, remote *net.TCPAddr) (*conn, *conn) {
	x := &conn{net: n, host: a, local: local, remote: remote}
	y := &conn{net: n, host: b, local: remote, remote: local}
	x.peer, y.peer = y, x
	n.conns = append(n.conns, x, y)
	return x, y
}

// send queues a chunk at the peer, unless the peer no longer reads.
func (c *conn) send(k chunkKind, data []byte) {
	p, n := c.peer, c.net
	if p.closed || p.killed {
		return
	}
	ch := chunk{kind: k, data: data, at: time.Now().Add(n.delayOf(c.host, p.host)), stalled: n.isCut(c.host, p.host)}
	ch.at = ch.at.Add(n.flawDelay(c.host, p.host, len(data)))
	ch.at = ch.at.Add(n.limits[link{c.host.name, p.host.name}].reserve(len(data)))
	if len(p.in) > 0 {
		last := p.in[len(p.in)-1]
		if last.kind != chunkData {
			return
		}
		if last.at.After(ch.at) { // the link became faster: keep the order
			ch.at = last.at
		}
	}
	p.in = append(p.in, ch)
	p.inBytes += len(data)
	if len(p.in) == 1 {
		p.sig.wakeAt(ch.at) // otherwise the reader waits for an earlier chunk
	}
}

// end returns the chunk that ends the stream, if the peer has sent one.
func (c *conn) end() (chunk, bool) {
	if len(c.in) == 0 {
		return chunk{}, false
	}
	last := c.in[len(c.in)-1]
	return last, last.kind != chunkData
}

// Read returns data that has arrived, and blocks if there is none.
func (c *conn) Read(b []byte) (int, error) {
	n := c.net
	n.mu.Lock()
	defer n.mu.Unlock()
	for {
		now := time.Now()
		if err := c.broken(c.readDeadline, now); err != nil {
			return 0, opError("read", "tcp", c.local, c.remote, err)
		}
		if len(b) == 0 {
			return 0, nil
		}
		var until time.Time
		if len(c.in) > 0 {
			head := &c.in[0]
			if head.arrived(now) {
				return c.take(b, now)
			}
			if !head.stalled {
				until = head.at
			}
		}
		n.wait(&c.sig, earlier(until, c.readDeadline), nil)
	}
}

// take reads chunks that have arrived. There must be at least one.
func (c *conn) take(b []byte, now time.Time) (int, error) {
	switch c.in[0].kind {
	case chunkFin:
		return 0, io.EOF
	case chunkRst:
		return 0, opError("read", "tcp", c.local, c.remote, errReset)
	case chunkData:
	}
	got := 0
	for got < len(b) && len(c.in) > 0 && c.in[0].kind == chunkData && c.in[0].arrived(now) {
		k := copy(b[got:], c.in[0].data)
		got += k
		if c.in[0].data = c.in[0].data[k:]; len(c.in[0].data) == 0 {
			c.in[0] = chunk{}
			if len(c.in) == 1 {
				c.in = c.in[:0] // keep the memory
			} else {
				c.in = c.in[1:]
			}
		}
	}
	if c.inBytes >= bufferMax {
		c.peer.sig.wake() // it may be waiting for space
	}
	c.inBytes -= got
	return got, nil
}

// Write queues b. It blocks while the queue is full.
func (c *conn) Write(b []byte) (int, error) {
	n := c.net
	n.mu.Lock()
	defer n.mu.Unlock()
	sent := 0
	for {
		now := time.Now()
		err := c.broken(c.writeDeadline, now)
		end, ended := c.end()
		if err == nil && ended && end.arrived(now) {
			if err = errPipe; end.kind == chunkRst {
				err = errReset
			}
		}
		if err != nil {
			return sent, opError("write", "tcp", c.local, c.remote, err)
		}
		if room := bufferMax - c.peer.inBytes; room > 0 {
			k := min(room, len(b)-sent)
			c.sendData(b[sent : sent+k])
			sent += k
		}
		if sent == len(b) {
			return sent, nil
		}
		until := c.writeDeadline
		if ended && !end.stalled {
			until = earlier(until, end.at)
		}
		n.wait(&c.sig, until, nil)
	}
}

// broken returns the error of a read or write at this end, if it can no longer succeed.
func (c *conn) broken(deadline, now time.Time) error {
	switch {
	case c.closed:
		return net.ErrClosed
	case c.killed:
		return errReset
	case passed(deadline, now):
		return os.ErrDeadlineExceeded
	}
	return nil
}

// Close closes this end.
func (c *conn) Close() error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	if c.closed {
		return opError("close", "tcp", c.local, c.remote, net.ErrClosed)
	}
	c.close()
	return nil
}

func (c *conn) close() {
	if c.closed {
		return
	}
	if !c.killed {
		if c.net.isCut(c.host, c.peer.host) {
			c.abort() // stalled data is lost
		} else {
			c.send(chunkFin, nil)
		}
	}
	c.closed = true
	c.drop()
}

// abort resets the peer as soon as the link allows, and discards data that has not arrived
// there.
func (c *conn) abort() {
	p, now := c.peer, time.Now()
	p.in = slices.DeleteFunc(p.in, func(ch chunk) bool { return !ch.arrived(now) })
	p.inBytes = 0
	for i := range p.in {
		p.inBytes += len(p.in[i].data)
	}
	c.send(chunkRst, nil)
}

// kill closes this end because its host was killed.
func (c *conn) kill() {
	if c.closed || c.killed {
		return
	}
	c.abort()
	if end, ended := c.peer.end(); ended && end.kind == chunkRst && !end.stalled {
		c.peer.in[len(c.peer.in)-1].at = time.Now() // immediately
	}
	c.killed = true
	c.drop()
}

// drop discards the queue of this end and removes the end from the network.
func (c *conn) drop() {
	c.in, c.inBytes = nil, 0
	c.sig.wake()
	c.peer.sig.wake()
	c.net.conns = slices.DeleteFunc(c.net.conns, func(o *conn) bool { return o == c })
}

func (c *conn) LocalAddr() net.Addr { return c.local }

func (c *conn) RemoteAddr() net.Addr { return c.remote }

func (c *conn) SetDeadline(t time.Time) error { return c.setDeadlines(&t, &t) }

// SetReadDeadline sets the read deadline; zero means none.
func (c *conn) SetReadDeadline(t time.Time) error { return c.setDeadlines(&t, nil) }

// SetWriteDeadline sets the write deadline; zero means none.
func (c *conn) SetWriteDeadline(t time.Time) error { return c.setDeadlines(nil, &t) }

func (c *conn) setDeadlines(read, write *time.Time) error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	if c.closed {
		return opError("set", "tcp", c.local, c.remote, net.ErrClosed)
	}
	if read != nil {
		c.readDeadline = *read
	}
	if write != nil {
		c.writeDeadline = *write
	}
	c.sig.wake()
	return nil
}
