package transport_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/transport"
)

func targetOf(name string, at *node) transport.Target {
	return transport.Target{Instance: identity(name).Instance, Address: at.AdvertiseAddr()}
}

// A stream of any kind must reach only the instance that it is meant for. The other node must refuse
// it, too, so that its listener never sees it. A target without an instance reaches nobody.
func TestDialTarget(t *testing.T) {
	everywhere(t, func(t *testing.T, p place) {
		a, b := start(t, p, identity("a"), nil), start(t, p, identity("b"), nil)
		for kind := transport.KindRaft; kind <= transport.KindPull; kind++ {
			serveEcho(t, a.Accept(kind))
			serveEcho(t, b.Accept(kind))
			for name, to := range map[string]transport.Target{"another": targetOf("c", b), "itself": targetOf("b", a), "none": {Address: b.AdvertiseAddr()}} {
				if _, err := a.DialTarget(t.Context(), kind, to); !errors.Is(err, transport.ErrWrongInstance) {
					t.Errorf("%s stream, %s: %v", kind, name, err)
				}
			}
			conn, err := a.DialTarget(t.Context(), kind, targetOf("b", b))
			if err != nil {
				t.Fatal(err)
			}
			conn.Close()
		}
		if a.Gone(t.Context(), targetOf("b", b)) || !a.Gone(t.Context(), targetOf("c", b)) {
			t.Error("b must be there, and c must be gone")
		}
		b.stop() // waits for its handshakes
		if len(b.refusals()) == 0 {
			t.Error("b has refused nothing")
		}
		for _, err := range b.refusals() {
			wantRefused(t, err, transport.CodeWrongInstance)
		}
	})
}

// A valid certificate must not make a node pass for another.
func TestDialTargetWithTLS(t *testing.T) {
	f := startTarget(t, time.Minute)
	if _, err := f.friend.DialTarget(t.Context(), transport.KindRPC, targetOf("c", f.node)); !errors.Is(err, transport.ErrWrongInstance) {
		t.Errorf("another instance: %v", err)
	}
	conn, err := f.friend.DialTarget(t.Context(), transport.KindRPC, targetOf("a", f.node))
	if err != nil {
		t.Fatal(err)
	}
	conn.Close()
}

// If a copy of the dialer's data directory runs at the target's address, its refusal must not be
// taken for the target's: a node that the leader refuses as a duplicate ends.
func TestRefusalOfAnotherInstance(t *testing.T) {
	everywhere(t, func(t *testing.T, p place) {
		id := identity("a")
		id.Node = "copy"
		a, twin := start(t, p, identity("a"), nil), start(t, p, id, nil)
		_, err := a.DialTarget(t.Context(), transport.KindRPC, targetOf("leader", twin))
		if _, refused := errors.AsType[*transport.Refused](err); refused || !errors.Is(err, transport.ErrWrongInstance) {
			t.Errorf("got %v", err)
		}
	})
}

// A kept stream must not carry a call or a request for another instance at the same address.
func TestStreamsAreKeptByInstance(t *testing.T) {
	everywhere(t, func(t *testing.T, p place) {
		a, b := start(t, p, identity("a"), nil), start(t, p, identity("b"), nil)
		serveRPC(t, b, func(context.Context, transport.Identity, string, []byte) ([]byte, error) { return nil, nil })
		server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, r.Host) })}
		go server.Serve(b.Accept(transport.KindHTTP))
		defer server.Close()
		caller := transport.NewCaller(a.Mux)
		requests := a.NodeTransport(transport.KindHTTP, func(node, _ string) string {
			return map[string]string{"b": identity("b").Instance, "c": identity("c").Instance}[node]
		})
		defer requests.CloseIdleConnections()
		for i, name := range []string{"b", "c", "unknown", "b"} {
			var want error
			if name != "b" {
				want = transport.ErrWrongInstance
			}
			if _, err := caller.CallTarget(t.Context(), targetOf(name, b), "m", nil); !errors.Is(err, want) {
				t.Errorf("call %d, for %s: %v", i, name, err)
			}
			req, _ := http.NewRequestWithContext(transport.ForNode(t.Context(), name), http.MethodGet, "http://"+b.AdvertiseAddr(), http.NoBody)
			resp, err := requests.RoundTrip(req)
			if !errors.Is(err, want) {
				t.Errorf("request %d, for %s: %v", i, name, err)
			}
			if err == nil {
				if host, _ := io.ReadAll(resp.Body); string(host) != b.AdvertiseAddr() {
					t.Errorf("the request is for host %q", host)
				}
				resp.Body.Close()
			}
		}
	})
}
