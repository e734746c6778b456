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
	callerIdleTimeout = rpcReadTimeout / 2 // an idle stream is closed before the server stops waiting for a call
	// A stream is replaced once it has carried redialAfterCalls calls and is redialAfterAge old. Only a new dial reveals
	// that the peer no longer accepts connections, or has new certificates.
	redialAfterCalls = 10
	redialAfterAge   = time.Second
)

// Caller makes calls as [CallTarget] does, but keeps one stream to each target for reuse. If a reused stream
// fails, Caller repeats the call on a new stream, so calls must be idempotent.
type Caller struct {
	mux  *Mux
	mu   sync.Mutex
	kept map[Target]*keptStream // idle streams by target
}

type keptStream struct {
	conn   *Conn
	dialed time.Time
	calls  int         // calls made on this stream so far
	idle   *time.Timer // closes the stream
}

// NewCaller returns a Caller that dials through m. Its idle streams close by themselves.
func NewCaller(m *Mux) *Caller { return &Caller{mux: m, kept: map[Target]*keptStream{}} }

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
	if s := c.take(to); s != nil {
		answer, err := c.exchange(ctx, s, to, method, body)
		if _, answered := errors.AsType[*RPCError](err); err == nil || answered || ctx.Err() != nil {
			return answer, err
		}
	}
	conn, err := c.mux.DialTarget(ctx, KindRPC, to)
	if err != nil {
		return nil, err
	}
	return c.exchange(ctx, &keptStream{conn: conn, dialed: time.Now()}, to, method, body)
}

// exchange makes one call on a stream, and then keeps or closes it.
func (c *Caller) exchange(ctx context.Context, s *keptStream, to Target, method string, body []byte) ([]byte, error) {
	answer, err := exchange(ctx, s.conn, to.Address, method, body)
	s.calls++
	needsRedial := s.calls >= redialAfterCalls && time.Since(s.dialed) >= redialAfterAge
	if err != nil || ctx.Err() != nil || needsRedial {
		s.conn.Close()
		return answer, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.kept[to] != nil { // a concurrent call has already stored its stream
		s.conn.Close()
		return answer, nil
	}
	c.kept[to] = s
	s.idle = time.AfterFunc(callerIdleTimeout, func() { c.drop(to, s) })
	return answer, nil
}

// take returns the idle stream to a target for one call, or nil.
func (c *Caller) take(to Target) *keptStream {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.kept[to]
	if s != nil {
		s.idle.Stop() // if the timer has already fired, drop sees that the stream is no longer idle
		delete(c.kept, to)
	}
	return s
}

// drop closes a stream if it is still idle.
func (c *Caller) drop(to Target, s *keptStream) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.kept[to] == s {
		delete(c.kept, to)
		s.conn.Close()
	}
}
