package relay

import (
	"bufio"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/limits"
	"github.com/holdfast-cluster/holdfast/internal/sys/linger"
)

// Times of the connections of callers.
const (
	headerMax = limits.RelayHeaderTimeout // to send the headers of a request
	// callerIdleMax is longer than that of common load balancers. A POST that meets a close has an unknown outcome.
	callerIdleMax = 15 * time.Minute
	lingerMax     = 5 * time.Second // to send the rest of a request that has been answered
)

// frameBytes is the largest frame of HTTP/2 that a peer may send. Go's client has a buffer of that size for each
// open upload.
const frameBytes = 16 << 10

// http2Limits returns limits under which a stream that is not read holds up no other: the window of a connection
// is the sum of those of its streams. Package net/http documents 4 MiB as the most, but takes up to 2 GiB.
func http2Limits() *http.HTTP2Config {
	return &http.HTTP2Config{
		MaxConcurrentStreams:          limits.Streams,
		MaxReceiveBufferPerStream:     limits.StreamBytes,
		MaxReceiveBufferPerConnection: limits.Streams * limits.StreamBytes,
		MaxReadFrameSize:              frameBytes,
	}
}

// NewServer returns a server for HTTP/1 and HTTP/2, with and without TLS. Its handler may read a request while it
// answers, and gets no Content-Type that it has not set.
func NewServer(handler http.Handler, log *slog.Logger) *http.Server {
	var protocols http.Protocols
	protocols.SetHTTP1(true)
	protocols.SetHTTP2(true)
	protocols.SetUnencryptedHTTP2(true)
	return &http.Server{
		Handler:             http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { serve(handler, w, r) }),
		Protocols:           &protocols,
		HTTP2:               http2Limits(),
		ReadHeaderTimeout:   headerMax,
		IdleTimeout:         callerIdleMax,
		MaxHeaderValueCount: http.DefaultMaxHeaderBytes, // so only their size is limited
		ErrorLog:            slog.NewLogLogger(log.Handler(), slog.LevelInfo),
	}
}

func serve(handler http.Handler, w http.ResponseWriter, r *http.Request) {
	a := &answer{ResponseWriter: w, informs: r.ProtoAtLeast(1, 1)}
	r, a.upload = linger.Wrap(r)
	if a.upload != nil {
		_ = http.NewResponseController(w).EnableFullDuplex() // it fails only for other writers
	}
	handler.ServeHTTP(a, r)
	if w.Header()["Content-Length"] != nil { // else the answer is not complete before the handler returns
		a.upload.Discard(w, lingerMax)
	}
}

// answer writes a response as the handler has given it.
type answer struct {
	http.ResponseWriter
	upload  *linger.Body // nil without a body, and with HTTP/2
	informs bool         // the caller knows the statuses 1xx

	status int // 0 until the final headers are written
}

// Status returns the status that a handler of [NewServer] has written, or 0.
func Status(w http.ResponseWriter) int {
	if a, ok := w.(*answer); ok {
		return a.status
	}
	return 0
}

// WriteHeader implements [http.ResponseWriter].
func (a *answer) WriteHeader(status int) {
	if status < http.StatusOK {
		if a.informs && status != http.StatusContinue { // the server sends that one when the body is read
			a.ResponseWriter.WriteHeader(status)
		}
		return
	}
	header := a.Header()
	if header["Content-Type"] == nil {
		header["Content-Type"] = nil // or the server would guess one
	}
	if a.upload.Pending() {
		header.Set("Connection", "close") // nobody may be left to read up to the next request
	}
	a.status = status
	a.ResponseWriter.WriteHeader(status)
}

// FlushError is for [http.ResponseController].
func (a *answer) FlushError() error {
	if a.Header()[grpcStatus] != nil {
		return nil // these headers are the trailers as well, so they must end the stream
	}
	return http.NewResponseController(a.ResponseWriter).Flush()
}

// Unwrap is for [http.ResponseController].
func (a *answer) Unwrap() http.ResponseWriter { return a.ResponseWriter }

// Hijack implements [http.Hijacker]. The connection includes what the server has read ahead.
func (a *answer) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buffered, err := http.NewResponseController(a.ResponseWriter).Hijack()
	if err != nil {
		return nil, nil, err
	}
	a.status = http.StatusSwitchingProtocols
	a.upload = nil
	if n := buffered.Reader.Buffered(); n > 0 {
		conn = &readAhead{Conn: conn, from: io.MultiReader(io.LimitReader(buffered, int64(n)), conn)}
	}
	return conn, buffered, nil
}

type readAhead struct {
	net.Conn
	from io.Reader
}

// Read implements [net.Conn].
func (c *readAhead) Read(p []byte) (int, error) { return c.from.Read(p) }

// CloseWrite passes on that the service has nothing more to send.
func (c *readAhead) CloseWrite() error { return closeWrite(c.Conn) }

// Error answers in place of a service, like [http.Error]. A gRPC call gets a status of gRPC, except for 421,
// which is meant for the proxy.
func Error(w http.ResponseWriter, r *http.Request, status int, text string) {
	if IsGRPC(r) && status != http.StatusMisdirectedRequest {
		failCall(w, status, text)
		return
	}
	header := w.Header()
	header.Set("Content-Type", "text/plain; charset=utf-8")
	header.Set("X-Content-Type-Options", "nosniff")
	header.Set("Content-Length", strconv.Itoa(len(text)+1))
	w.WriteHeader(status)
	_, _ = io.WriteString(w, text+"\n") // the caller may be gone
}
