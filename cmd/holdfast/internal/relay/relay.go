// Package relay passes HTTP requests and their answers on, and changes only what concerns one connection.
// `holdfast proxy` and `holdfast run --listen` are built on it.
//
// It is [httputil.ReverseProxy] without the changes that net/http makes on the way. What remains of those is
// listed in the comment of package proxy.
package relay

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"time"
)

// flushEvery is for answers of a known length. All others are flushed at once.
const flushEvery = 20 * time.Millisecond

// Config describes a relay. Only Answer may be nil.
type Config struct {
	Transport http.RoundTripper
	// Rewrite says where a request goes. It must not change in.
	Rewrite func(out, in *http.Request)
	// Answer may change an answer before it is passed on. If it fails, Fail is called.
	Answer func(*http.Response) error
	// Fail answers a request that has got no answer.
	Fail   func(http.ResponseWriter, *http.Request, error)
	Logger *slog.Logger
}

// New returns a handler that passes requests on. Serve it with [NewServer].
func New(cfg Config) http.Handler {
	return &httputil.ReverseProxy{
		Transport: cfg.Transport,
		Rewrite: func(r *httputil.ProxyRequest) {
			restore(r.Out, r.In)
			cfg.Rewrite(r.Out, r.In)
		},
		ModifyResponse: func(resp *http.Response) error {
			if cfg.Answer != nil {
				if err := cfg.Answer(resp); err != nil {
					return err
				}
			}
			endWithStatus(resp)
			return nil
		},
		ErrorHandler:  cfg.Fail,
		FlushInterval: flushEvery,
		BufferPool:    Buffers,
		ErrorLog:      slog.NewLogLogger(cfg.Logger.Handler(), slog.LevelInfo),
	}
}

// restore undoes what ReverseProxy has done to a request, and prevents what the transport would do.
func restore(out, in *http.Request) {
	for _, name := range [...]string{"Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto"} {
		if values := in.Header[name]; values != nil {
			out.Header[name] = values
		}
	}
	out.URL.RawQuery = in.URL.RawQuery
	keepPath(out.URL)
	if len(in.Trailer) > 0 {
		out.Trailer = in.Trailer // it gets its values at the end of the body
		out.ContentLength = -1
	}
	// After this upgrade, further requests would pass unseen. The service may ignore it, and so may we.
	if strings.Contains(strings.ToLower(out.Header.Get("Upgrade")), "h2c") {
		out.Header.Del("Upgrade")
		out.Header.Del("Connection")
	}
}

// keepPath makes a URL go out with the path as it came. If that has a character such as "|", package url would
// encode the decoded path anew, and so turn %2F into a slash.
func keepPath(u *url.URL) {
	if u.RawPath == "" || u.EscapedPath() == u.RawPath {
		return
	}
	if !strings.HasPrefix(u.RawPath, "//") {
		u.Opaque = u.RawPath
		return
	}
	// As Opaque, it would be taken for a host. So encode those characters, and nothing else.
	var escaped []byte
	for _, b := range []byte(u.RawPath) {
		if b > '~' || strings.IndexByte("\"#<>\\^`{|}", b) >= 0 {
			escaped = fmt.Appendf(escaped, "%%%02X", b)
		} else {
			escaped = append(escaped, b)
		}
	}
	u.RawPath = string(escaped)
}

// Buffers are for copying bodies.
var Buffers httputil.BufferPool = new(buffers) //nolint:gochecknoglobals // one pool for all relays of a process

const bufferSize = 32 << 10

type buffers struct{ free sync.Pool }

// Get implements [httputil.BufferPool].
func (b *buffers) Get() []byte {
	if buffer, ok := b.free.Get().(*[bufferSize]byte); ok {
		return buffer[:]
	}
	return make([]byte, bufferSize)
}

// Put implements [httputil.BufferPool].
func (b *buffers) Put(buffer []byte) { b.free.Put((*[bufferSize]byte)(buffer)) }
