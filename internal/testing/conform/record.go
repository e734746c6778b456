package conform

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
)

// Limits of what is recorded of a body. Tests that send more measure time or memory.
const (
	sentMax     = 256 << 10
	answeredMax = 4 << 20
)

// recording is the beginning of a body.
type recording struct {
	mu    sync.Mutex
	data  []byte
	limit int
	cut   bool // data lacks the end
}

func (r *recording) add(p []byte, failed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.cut = r.cut || len(r.data)+len(p) > r.limit; !r.cut {
		r.data = append(r.data, p...)
	}
	r.cut = r.cut || failed
}

func (r *recording) reset() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.data, r.cut = nil, false
}

func (r *recording) bytes() (data []byte, whole bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.data, !r.cut
}

// begin returns the exchange of a request, and a copy of the request whose body is recorded.
func begin(test string, r *http.Request) (*exchange, *http.Request) {
	x := &exchange{test: test, request: r, sent: &recording{limit: sentMax}, answered: &recording{}}
	out := r.WithContext(r.Context())
	if r.Body != nil && r.Body != http.NoBody {
		out.Body = &reader{ReadCloser: r.Body, to: x.sent}
	}
	return x, out
}

// head records the status and the headers of the answer.
func (x *exchange) head(status int, h http.Header) {
	x.status, x.header = status, h.Clone()
	x.answered.limit = 1 // enough to see that there is a body
	if kind := h.Get("Content-Type"); isJSON(kind) || strings.HasPrefix(kind, "text/") || kind == "" {
		x.answered.limit = answeredMax
	}
}

// reader records what is read.
type reader struct {
	io.ReadCloser
	to *recording
}

// Read implements io.Reader.
func (r *reader) Read(p []byte) (int, error) {
	n, err := r.ReadCloser.Read(p)
	r.to.add(p[:n], err != nil && !errors.Is(err, io.EOF))
	return n, err
}

// Handler returns a handler that checks what h reads and writes. test names it in violations.
func (c *Checker) Handler(test string, h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		x, r := begin(test, r)
		out := &writer{w, x}
		h.ServeHTTP(out, r)
		if x.status == 0 {
			if r.Context().Err() != nil {
				return // the client is gone
			}
			x.head(http.StatusOK, w.Header())
		}
		x.answered.add(nil, r.Context().Err() != nil && !finished(x))
		c.check(x)
	})
}

// finished reports whether a JSON answer has its final line break.
func finished(x *exchange) bool {
	body, _ := x.answered.bytes()
	return len(body) > 0 && body[len(body)-1] == '\n'
}

// writer records an answer.
type writer struct {
	http.ResponseWriter
	x *exchange
}

// WriteHeader implements http.ResponseWriter.
func (w *writer) WriteHeader(status int) {
	if w.x.status == 0 {
		w.x.head(status, w.Header())
	}
	w.ResponseWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (w *writer) Write(p []byte) (int, error) {
	if w.x.status == 0 {
		w.x.head(http.StatusOK, w.Header())
	}
	n, err := w.ResponseWriter.Write(p)
	w.x.answered.add(p, err != nil)
	return n, err
}

// Unwrap returns the underlying writer, for http.ResponseController.
func (w *writer) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// Transport returns a transport that checks each answer of t when its body is closed. test names it
// in violations.
func (c *Checker) Transport(test string, t http.RoundTripper) http.RoundTripper {
	return &transport{c, test, t}
}

type transport struct {
	checker *Checker
	test    string
	next    http.RoundTripper
}

// RoundTrip implements http.RoundTripper.
func (t *transport) RoundTrip(r *http.Request) (*http.Response, error) {
	x, r := begin(t.test, r)
	if again := r.GetBody; again != nil { // net/http sends the body anew if a connection was closed
		r.GetBody = func() (io.ReadCloser, error) {
			body, err := again()
			x.sent.reset()
			return &reader{body, x.sent}, err
		}
	}
	resp, err := t.next.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	x.head(resp.StatusCode, resp.Header)
	resp.Body = &answerBody{reader{resp.Body, x.answered}, sync.OnceFunc(func() {
		x.answered.add(nil, !finished(x))
		t.checker.check(x)
	})}
	return resp, nil
}

type answerBody struct {
	reader
	closed func()
}

// Close implements io.Closer.
func (b *answerBody) Close() error {
	b.closed()
	return b.reader.Close()
}
