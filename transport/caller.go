package transport

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// Limits of the streams that a Caller keeps.
const (
	callerIdleTimeout = rpcReadTimeout / 2 // close an idle stream before the server times it out
	// A stream is replaced once it has carried redialAfterCalls calls and is redialAfterAge old. Only a new dial reveals
	// that the peer no longer accepts connections, or has new certificates.
	redialAfterCalls = 10
	redialAfterAge   = time.Second
)

// Caller makes calls as [CallTarget] does, but keeps one stream to each target for reuse. If a reused stream
// fails, Caller repeats the call on a new stream, so calls must be idempotent.
type Caller struct {
	mux         *Mux
	mu          sync.Mutex
	idleStreams map[Target]*reusableStream // idle streams by target
}

type reusableStream struct {
	conn      *Conn
	dialedAt  time.Time
	callCount int         // calls made on this stream so far
	idleTimer *time.Timer // closes the stream
}

// NewCaller returns a Caller that dials through m. Its idle streams close by themselves.
func NewCaller(m *Mux) *Caller { return &Caller{mux: m, idleStreams: map[Target]*reusableStream{}} }

// Call is like CallTarget, for whichever node answers at addr.
func (c *Caller) Call(ctx context.Context, addr, method string, body []byte) ([]byte, error) {
	return c.CallTarget(ctx, Anyone(addr), method, body)
}

// CallTarget calls a method of the target and returns the answer.
func (c *Caller) CallTarget(ctx context.Context, to Target, method string, body []byte) ([]byte, error) {
	answer, err := c.call(ctx, to, method, body)
	if err != nil {
		return nil, fmt.Errorf("rpc %s: %w", method, err)
	}
	return answer, nil
}

func (c *Caller) call(ctx context.Context, to Target, method string, body []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, RPCTimeoutMax)
	defer cancel()
	if s := c.takeIdleStream(to); s != nil {
		answer, err := c.callAndKeep(ctx, s, to, method, body)
		if _, answered := errors.AsType[*RPCError](err); err == nil || answered || ctx.Err() != nil {
			return answer, err
		}
	}
	conn, err := c.mux.DialTarget(ctx, KindRPC, to)
	if err != nil {
		return nil, err
	}
	return c.callAndKeep(ctx, &reusableStream{conn: conn, dialedAt: time.Now()}, to, method, body)
}

// callAndKeep makes one call on a stream, and then keeps or closes it.
func (c *Caller) callAndKeep(
	ctx context.Context, s *reusableStream, to Target, method string, body []byte,
) ([]byte, error) {
	answer, err := callOnStream(ctx, s.conn, to.Address, method, body)
	s.callCount++
	needsRedial := s.callCount >= redialAfterCalls && time.Since(s.dialedAt) >= redialAfterAge
	if err != nil || ctx.Err() != nil || needsRedial {
		s.conn.Close()
		return answer, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.idleStreams[to] != nil { // a concurrent call has already stored its stream
		s.conn.Close()
		return answer, nil
	}
	c.idleStreams[to] = s
	s.idleTimer = time.AfterFunc(callerIdleTimeout, func() { c.closeIfIdle(to, s) })
	return answer, nil
}

// takeIdleStream returns the idle stream to a target for one call, or nil.
func (c *Caller) takeIdleStream(to Target) *reusableStream {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.idleStreams[to]
	if s != nil {
		s.idleTimer.Stop() // if the timer has already fired, closeIfIdle sees that the stream is no longer idle
		delete(c.idleStreams, to)
	}
	return s
}

// closeIfIdle closes a stream if it is still idle.
func (c *Caller) closeIfIdle(to Target, s *reusableStream) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.idleStreams[to] == s {
		delete(c.idleStreams, to)
		s.conn.Close()
	}
}
