// Package linger lets an HTTP server answer a request whose body is still on its way.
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
	"time"
)

// Expects reports whether the sender has asked for 100 Continue. It may send its body without one.
// [Discard] can read such a body only if the answer has "Connection: close".
func Expects(r *http.Request) bool {
	return r.ProtoMajor == 1 && r.ContentLength != 0 && r.Header.Get("Expect") != ""
}

// Discard sends the answer that has been written, which must have a Content-Length. Then it reads the
// body until it ends, the sender stops, or the limit has passed. The handler must not use w afterwards.
func Discard(w http.ResponseWriter, r *http.Request, limit time.Duration) {
	control := http.NewResponseController(w)
	if control.Flush() != nil {
		return
	}
	deadline := time.Now().Add(limit)
	_ = control.SetReadDeadline(deadline) // if a middleware hides deadlines, only the sender ends the reading
	_, err := io.Copy(io.Discard, r.Body)
	if !errors.Is(err, http.ErrBodyReadAfterClose) || !Expects(r) || w.Header().Get("Connection") != "close" {
		return
	}

	// The answer came in place of 100 Continue, so net/http has closed the body without reading it.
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
