package linger_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/sys/linger"
)

const limit = 5 * time.Second

// oneConn is a listener that has a single connection.
type oneConn chan net.Conn

func (l oneConn) Accept() (net.Conn, error) {
	if conn, ok := <-l; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}
func (l oneConn) Close() error   { return nil }
func (l oneConn) Addr() net.Addr { return &net.IPAddr{} }

// refused returns the connection of a sender that has got a refusal in place of 100 Continue.
// The server's requests end with ctx.
func refused(ctx context.Context, t *testing.T, header string) net.Conn {
	t.Helper()
	near, far := net.Pipe()
	t.Cleanup(func() { near.Close() })
	listener := make(oneConn, 1)
	listener <- far
	close(listener)
	server := &http.Server{
		BaseContext: func(net.Listener) context.Context { return ctx },
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			r, body := linger.Wrap(r)
			w.Header().Set("Content-Length", "0")
			w.WriteHeader(http.StatusForbidden)
			r.Body.Read(make([]byte, 1)) // like a transport that is late
			body.Discard(w, limit)
		}),
	}
	server.Serve(listener)
	fmt.Fprintf(near, "PUT / HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\n%s\r\n\r\n", header)
	resp, err := http.ReadResponse(bufio.NewReader(near), nil)
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	if resp.StatusCode != http.StatusForbidden || !resp.Close {
		t.Fatalf("got %s with Close %t, want 403 and true", resp.Status, resp.Close)
	}
	return near
}

// The connection ends with the body, at the limit, or when the server stops.
func TestUninvitedBody(t *testing.T) {
	large := strings.Repeat("x", 1<<20)
	for _, c := range []struct {
		name, header, body string
		stop, want         time.Duration
	}{
		{"length", "Content-Length: 1048576", large, time.Hour, 0},
		{"chunks", "Transfer-Encoding: chunked", "100000\r\n" + large + "\r\n0\r\n\r\n", time.Hour, 0},
		{"silence", "Content-Length: 2", "x", time.Hour, limit},
		{"stop", "Content-Length: 2", "x", time.Second, time.Second},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				ctx, cancel := context.WithTimeout(t.Context(), c.stop)
				defer cancel()
				conn := refused(ctx, t, c.header)
				if _, err := io.WriteString(conn, c.body); err != nil {
					t.Errorf("the connection was closed while the sender still wrote: %v", err)
				}
				io.Copy(io.Discard, conn)
				if took := time.Since(began); took != c.want {
					t.Errorf("the connection ended after %v, want %v", took, c.want)
				}
			})
		})
	}
}

// A transport may still hold the body when the rest is discarded. It must get an error: with io.EOF, it
// would pass on a part of the body as the whole.
func TestReadAfterDiscard(t *testing.T) {
	rest := strings.NewReader("content")
	r, body := linger.Wrap(httptest.NewRequest(http.MethodPut, "/", rest))
	body.Discard(httptest.NewRecorder(), limit)
	if rest.Len() > 0 {
		t.Errorf("%d bytes were not discarded", rest.Len())
	}
	if _, err := r.Body.Read(make([]byte, 1)); !errors.Is(err, http.ErrBodyReadAfterClose) {
		t.Errorf("got %v, want %v", err, http.ErrBodyReadAfterClose)
	}
}

// slowBody has one read that takes a while. It notices if another read overlaps that.
type slowBody struct {
	entered    chan struct{}
	reads      atomic.Int32
	overlapped chan struct{}
	over       atomic.Bool
}

func (b *slowBody) Read([]byte) (int, error) {
	if b.reads.Add(1) > 1 {
		if !b.over.Load() {
			close(b.overlapped)
		}
		return 0, io.EOF
	}
	close(b.entered)
	select { // in real time, because simulated time stands still while a goroutine waits for a mutex
	case <-b.overlapped:
	case <-time.After(100 * time.Millisecond):
	}
	b.over.Store(true)
	return 1, nil
}

// Discard waits for a read that is under way, because two readers of a connection crash net/http.
func TestDiscardDuringRead(t *testing.T) {
	slow := &slowBody{entered: make(chan struct{}), overlapped: make(chan struct{})}
	r, body := linger.Wrap(httptest.NewRequest(http.MethodPut, "/", slow))
	go r.Body.Read(make([]byte, 1))
	<-slow.entered
	body.Discard(httptest.NewRecorder(), limit)
	select {
	case <-slow.overlapped:
		t.Error("Discard read while another read was under way")
	default:
	}
}
