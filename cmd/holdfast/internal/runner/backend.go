package runner

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/relay"
	"github.com/holdfast-cluster/holdfast/internal/sys/chans"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
)

// Times of the wait for a process to listen. The pause between two probes is an eighth of the time so far.
const (
	probePauseMin = 5 * time.Millisecond
	probePauseMax = 250 * time.Millisecond
	probeTimeout  = time.Second
)

// portTries limits the search for a port that no other worker has given to a process.
const portTries = 100

var (
	errNoConnection = errors.New("cannot connect to the process of the chain")
	errNotListening = errors.New("it does not listen")
)

// exchangeKey is the key of a request's *exchange in its context.
type exchangeKey struct{}

// backend is the way to one process. Any program can take its port, before the process does and afterwards. So
// each new connection is checked before it is used, and none is used for another process.
type backend struct {
	port      int
	claim     io.Closer
	transport *relay.Transport
	relay     http.Handler
	found     atomic.Pointer[endpoint] // the last one
	traffic   traffic
}

// endpoint is a socket on which a process listens.
type endpoint struct {
	address string
	queue   *listenQueue
	held    func() bool   // reports whether the process still has that socket
	lost    chan struct{} // closed when a connection has shown that it does not
	lose    func()
}

// newBackend chooses a port for a process.
func newBackend(log *journal) (*backend, error) {
	port, claim, err := claimPort()
	if err != nil {
		return nil, fmt.Errorf("no free port: %w", err)
	}
	b := &backend{port: port, claim: claim, traffic: traffic{seed: maphash.MakeSeed()}}
	b.transport = relay.NewTransport(b.dial, nil)
	host := net.JoinHostPort("localhost", strconv.Itoa(port))
	b.relay = relay.New(relay.Config{
		Transport: b.transport,
		Rewrite: func(out, _ *http.Request) {
			out.URL.Scheme = "http"
			out.URL.Host = host
		},
		Answer: func(resp *http.Response) error {
			x := exchangeOf(resp.Request)
			x.noteAnswer(resp)
			b.traffic.noteAnswer(x, resp.Request)
			if resp.StatusCode == http.StatusMisdirectedRequest && resp.Header[api.HeaderOwner] == nil {
				resp.Header.Set(api.HeaderRelay, api.RelayPassed) // a stock server means something else by it
			}
			return nil
		},
		Fail:   b.fail,
		Logger: slog.New(handler{journal: log}),
	})
	return b, nil
}

// claimPort returns a port that is free now. No worker in this network namespace chooses it again until the claim
// is closed. That is an abstract socket: one on the port itself would be in the way of the process.
func claimPort() (port int, claim io.Closer, err error) {
	for range portTries {
		var free *net.TCPListener
		free, err = net.ListenTCP("tcp", nil)
		if err != nil {
			break
		}
		port = portOf(free)
		claim, err = net.ListenUnixgram("unixgram", &net.UnixAddr{Name: fmt.Sprintf("@holdfast-port-%d", port)})
		free.Close()
		if !errors.Is(err, syscall.EADDRINUSE) {
			break
		}
	}
	return port, claim, err
}

func portOf(listener net.Listener) int {
	_, text, _ := net.SplitHostPort(listener.Addr().String())
	port, _ := strconv.Atoi(text)
	return port
}

// close is called when the process has ended. Its answers may still be on their way.
func (b *backend) close() {
	b.transport.CloseIdleConnections()
	b.claim.Close()
}

func exchangeOf(r *http.Request) *exchange {
	x, _ := r.Context().Value(exchangeKey{}).(*exchange)
	return x
}

// fail handles a request without an answer. The transport never dials for one that it has sent before.
func (b *backend) fail(w http.ResponseWriter, r *http.Request, err error) {
	b.traffic.noteFailure(exchangeOf(r), r)
	if errors.Is(err, errNoConnection) {
		exchangeOf(r).unsent = err
		return
	}
	w.Header().Set(api.HeaderRelay, api.RelayLost)
	relay.Error(w, r, http.StatusBadGateway,
		"the process of the chain did not answer, and may have processed the request: "+err.Error())
}

// await waits until the process listens, and returns a channel that is closed when it no longer does.
func (b *backend) await(ctx context.Context, first report, limit time.Duration) (lost <-chan struct{}, err error) {
	began := time.Now()
	cause := ""
	for ctx.Err() == nil {
		err := b.probe(ctx, first)
		if err == nil {
			return b.found.Load().lost, nil
		}
		if !errors.Is(err, errNotListening) {
			cause = ": " + err.Error()
		}
		waited := time.Since(began)
		if waited >= limit {
			return nil, fmt.Errorf("it did not listen on $PORT (%d) within %v%s", b.port, limit, cause)
		}
		_ = sleep.For(ctx, min(max(waited/8, probePauseMin), probePauseMax)) // the loop checks ctx
	}
	return nil, fmt.Errorf("it never listened on $PORT (%d)%s", b.port, cause)
}

// probe looks for the socket of the process. It connects first, because that is much cheaper than a search.
func (b *backend) probe(ctx context.Context, first report) error {
	dialer := net.Dialer{Timeout: probeTimeout}
	for _, host := range []string{"127.0.0.1", "::1"} {
		address := net.JoinHostPort(host, strconv.Itoa(b.port))
		conn, err := dialer.DialContext(ctx, "tcp", address)
		if err != nil {
			continue
		}
		conn.Close()
		held, err := findListener(b.port, first)
		if err != nil {
			return err
		}
		lost := make(chan struct{})
		b.found.Store(&endpoint{
			address: address, queue: newListenQueue(netip.MustParseAddrPort(address)),
			held: held, lost: lost, lose: sync.OnceFunc(func() { close(lost) }),
		})
		return nil
	}
	return errNotListening
}

func (b *backend) listens() bool { return !chans.Closed(b.found.Load().lost) }

// dial connects to the process. If that has its socket before and after, nobody else had the port meanwhile.
func (b *backend) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	to := b.found.Load()
	x, _ := ctx.Value(exchangeKey{}).(*exchange) // ctx has the values of the request, but does not end with it
	if err := to.queue.enter(ctx, x.over); err != nil {
		return nil, fmt.Errorf("%w: %w", errNoConnection, err)
	}
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", to.address)
	to.queue.dialed()
	refused := errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, syscall.ECONNRESET)
	switch {
	case err == nil && to.held():
		return conn, nil
	case err == nil:
		conn.Close()
	case !refused:
		return nil, fmt.Errorf("%w: %w", errNoConnection, err)
	}
	to.lose()
	return nil, fmt.Errorf("%w: %w", errNoConnection, errNotListening)
}
