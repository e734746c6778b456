// Package linger lets an HTTP/1 server answer a request whose body is still on its way.
//
// Closing a connection with unread data resets it. A sender that reads only when it has sent everything
// would see the reset in place of the answer (RFC 9112, section 9.6).
package linger

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httputil"
	"sync"
	"sync/atomic"
	"time"
)

// Body is the body of a request as its handler gets it. Create it with [Wrap].
type Body struct {
	request  *http.Request // with the server's own body
	closed   atomic.Bool
	complete atomic.Bool

	reading sync.Mutex // a read may outlast the handler, if that has passed the body to a transport
	began   bool       // a read has reached the connection
}

// Wrap returns a copy of a request that reads through the Body. Without a body, and with HTTP/2, it
// returns the request itself and nil.
func Wrap(r *http.Request) (*http.Request, *Body) {
	if r.ProtoMajor != 1 || r.ContentLength == 0 {
		return r, nil
	}
	b := &Body{request: r}
	r = r.WithContext(r.Context())
	r.Body = b
	return r, b
}

// Read implements [io.Reader].
func (b *Body) Read(p []byte) (int, error) {
	b.reading.Lock()
	defer b.reading.Unlock()
	if b.closed.Load() {
		return 0, http.ErrBodyReadAfterClose
	}
	n, err := b.request.Body.Read(p)
	if !errors.Is(err, http.ErrBodyReadAfterClose) {
		b.began = true
	}
	if errors.Is(err, io.EOF) {
		b.complete.Store(true)
	}
	return n, err
}

// Close makes further reads fail. It leaves the server's body open: closing that would wait for the sender,
// or keep [Body.Discard] from reading the rest.
func (b *Body) Close() error {
	b.closed.Store(true)
	return nil
}

// Pending reports whether there is a body that has not been read to its end.
func (b *Body) Pending() bool { return b != nil && !b.complete.Load() }

// Discard does nothing unless the body is pending. It sends the answer that has been written, which must have a
// Content-Length. Then it reads until the body ends, the sender stops, or the limit has passed. The limit needs
// a writer that supports deadlines. The handler must not use w afterwards.
func (b *Body) Discard(w http.ResponseWriter, limit time.Duration) {
	control := http.NewResponseController(w)
	if !b.Pending() || control.Flush() != nil {
		return
	}
	deadline := time.Now().Add(limit)
	control.SetReadDeadline(deadline)
	b.Close() // another reader would get the body with gaps
	b.reading.Lock()
	defer b.reading.Unlock()
	_, err := io.Copy(io.Discard, b.request.Body)
	expects := b.request.ProtoAtLeast(1, 1) && b.request.Header.Get("Expect") != ""
	if expects && !b.began && errors.Is(err, http.ErrBodyReadAfterClose) {
		discardUninvited(control, b.request, deadline)
	}
}

// discardUninvited reads a body from the connection itself. If an answer comes in place of 100 Continue,
// net/http closes the body and then the connection. But a sender need not wait for 100 Continue.
func discardUninvited(control *http.ResponseController, r *http.Request, deadline time.Time) {
	conn, buffered, err := control.Hijack()
	if err != nil {
		return
	}
	defer conn.Close()
	defer context.AfterFunc(r.Context(), func() { conn.Close() })()
	body := io.LimitReader(buffered, r.ContentLength)
	if r.ContentLength < 0 {
		body = httputil.NewChunkedReader(buffered)
	}
	conn.SetReadDeadline(deadline)
	_, _ = io.Copy(io.Discard, body) // fails when the sender stops
}
