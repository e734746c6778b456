package transport

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"
)

// Limits of RPCs.
const (
	RPCBodyMax    = 4 << 20         // bytes of a request's or an answer's body
	RPCTimeoutMax = 5 * time.Minute // limit of a call's duration, and its default timeout

	rpcBufferBytes     = 512              // size of the read buffer; a request's header always fits
	rpcReadTimeout     = 10 * time.Second // to read a request
	rpcSendTimeout     = 10 * time.Second // to write an answer
	rpcShutdownTimeout = time.Second      // to read or write, once the server's context has ended
)

// Codes of an RPCError from this package. Handlers define their own.
const (
	RPCCodeFailed   = "failed"    // the handler returned an error without a code
	RPCCodeTooLarge = "too-large" // request or answer above RPCBodyMax
	RPCCodeInvalid  = "invalid"   // the request could not be read
)

// RPCError is an error returned by the handler. After any other error from Call, the
// outcome is unknown.
type RPCError struct {
	Code   string // at most 255 bytes
	Detail string // at most 4096 bytes
}

// Error returns detail and code in one line.
func (e *RPCError) Error() string { return fmt.Sprintf("%s (%s)", e.Detail, e.Code) }

// RPCHandler handles one call. Its context ends at the caller's deadline or with the
// server's context. An error that wraps an *RPCError is sent unchanged, any other error
// with the code "failed".
type RPCHandler func(ctx context.Context, peer Identity, method string, body []byte) ([]byte, error)

// Call is like CallTarget, for whichever node answers at addr.
func Call(ctx context.Context, m *Mux, addr, method string, body []byte) ([]byte, error) {
	return CallTarget(ctx, m, Anyone(addr), method, body)
}

// CallTarget calls a method of the target and returns the answer. It opens a stream for
// each call and waits until ctx ends, but not longer than RPCTimeoutMax. The error wraps
// a *Refused if the stream was refused, and an *RPCError if the handler failed.
func CallTarget(ctx context.Context, m *Mux, to Target, method string, body []byte) ([]byte, error) {
	answer, err := dialAndCall(ctx, m, to, method, body)
	if err != nil {
		return nil, fmt.Errorf("rpc %s: %w", method, err)
	}
	return answer, nil
}

func dialAndCall(ctx context.Context, m *Mux, to Target, method string, body []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, RPCTimeoutMax)
	defer cancel()
	conn, err := m.DialTarget(ctx, KindRPC, to)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return callOnStream(ctx, conn, to.Address, method, body)
}

// callOnStream makes one call on a stream to addr. ctx must have a deadline.
func callOnStream(ctx context.Context, conn *Conn, addr, method string, body []byte) ([]byte, error) {
	deadline, _ := ctx.Deadline()
	req, err := rpcRequest{method: method, timeout: time.Until(deadline), body: body}.encode()
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { conn.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	_, err = conn.Write(req)
	var answer []byte
	if err == nil {
		answer, err = readRPCAnswer(conn)
	}
	if _, answered := errors.AsType[*RPCError](err); err != nil && !answered {
		if ctx.Err() != nil {
			err = ctx.Err()
		}
		return nil, fmt.Errorf("no answer from %s: %w", addr, err)
	}
	return answer, err
}

// ServeRPC handles the calls from l until ctx ends. Then it closes l, waits for the
// running handlers, whose contexts have ended, and returns nil. It returns an error if l
// fails earlier. At most 256 handlers run concurrently for one method and one peer.
// An idle stream does not count.
func ServeRPC(ctx context.Context, l net.Listener, handler RPCHandler) error {
	ctx, cancel := context.WithCancel(ctx)
	var handlers sync.WaitGroup
	defer handlers.Wait()
	defer cancel()
	defer context.AfterFunc(ctx, func() { l.Close() })()
	slots := &callSlots{classes: map[callClass]*classSlots{}}
	members := &streamLimiter{max: memberStreamsMax}
	strangers := &streamLimiter{max: nonMemberStreamsMax}
	for {
		conn, err := l.Accept()
		if err != nil {
			if ctx.Err() != nil {
				return nil
			}
			return fmt.Errorf("rpc: %w", err)
		}
		stream := rpcStream{
			Conn: conn, reader: bufio.NewReaderSize(conn, rpcBufferBytes), peerInstance: memberInstanceOf(conn),
		}
		open := members
		if stream.peerInstance == "" {
			open = strangers
		}
		serving, end := context.WithCancel(ctx)
		remove := open.add(func() {
			end()
			handlers.Go(func() { conn.Close() }) // in a goroutine, because closing a TLS connection may block
		})
		handlers.Go(func() {
			defer remove()
			defer end()
			defer conn.Close()
			for more := true; more; {
				more = serveCall(serving, stream, slots, handler) && awaitCall(serving, stream)
			}
		})
	}
}

// rpcStream is an accepted stream of calls.
type rpcStream struct {
	net.Conn
	reader       *bufio.Reader
	peerInstance string // the peer's instance, or "" if the peer lacks this cluster's id
}

// awaitCall waits for another call on the stream, and reports whether one comes.
func awaitCall(ctx context.Context, conn rpcStream) bool {
	_ = conn.SetDeadline(time.Now().Add(rpcReadTimeout))
	stop := context.AfterFunc(ctx, func() { conn.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	_, err := conn.reader.Peek(1)
	return err == nil
}

// serveCall reads one request, runs the handler and sends the answer. It ignores
// connection errors, because the caller sees them, too. It reports whether another request
// may follow.
func serveCall(ctx context.Context, conn rpcStream, slots *callSlots, handler RPCHandler) (more bool) {
	_ = conn.SetReadDeadline(time.Now().Add(rpcReadTimeout))
	stop := context.AfterFunc(ctx, func() { conn.SetDeadline(time.Now().Add(rpcShutdownTimeout)) })
	defer stop()
	class, timeout, err := peekCall(conn.reader, conn.peerInstance)
	if err != nil {
		_ = conn.SetReadDeadline(time.Unix(1, 0)) // make the read below fail: the call has no concurrency slot
	} else {
		release := slots.acquire(ctx, class, timeout)
		if release == nil {
			return false // the caller has given up, or the server ends
		}
		defer release()
		_ = conn.SetReadDeadline(time.Now().Add(rpcReadTimeout))
		if ctx.Err() != nil {
			_ = conn.SetReadDeadline(time.Now().Add(rpcShutdownTimeout))
		}
	}
	req, err := readRPCRequest(conn.reader)
	var answer []byte
	if more = err == nil; more {
		answer, err = runHandler(ctx, conn.Conn, handler, req)
	}
	limit := rpcSendTimeout
	if ctx.Err() != nil {
		limit = rpcShutdownTimeout
	}
	_ = conn.SetWriteDeadline(time.Now().Add(limit))
	_, _ = conn.Write(encodeRPCAnswer(answer, err))
	return more && ctx.Err() == nil
}

func runHandler(ctx context.Context, conn net.Conn, handler RPCHandler, req rpcRequest) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, req.timeout)
	defer cancel()
	peer, _ := PeerOf(conn)
	return handler(ctx, peer, req.method, req.body)
}
