package route

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"syscall"
	"time"
)

// Times of a request that waits for an answer.
const (
	ownerCheck = 500 * time.Millisecond  // how often it looks for a newer owner
	signMax    = 1500 * time.Millisecond // for a sign of life of the earlier owner; one packet may be lost
)

// ErrOutcomeUnknown is in the error of a request that was sent, got no answer, and must not be
// repeated, or not once more. It may have had its effect: find that out before you send it again.
var ErrOutcomeUnknown = errors.New("the outcome is unknown")

// Errors that end an attempt, because the chain has another owner.
var (
	errMoved       = errors.New("the chain got another owner before the answer")
	errMovedUnsent = fmt.Errorf("no connection: %w", errMoved)
)

// outcomeUnknown is an error with [ErrOutcomeUnknown].
type outcomeUnknown struct {
	address string
	cause   error
}

// Error implements error.
func (e *outcomeUnknown) Error() string {
	return fmt.Sprintf("%v, because %s may have processed the request: %v", ErrOutcomeUnknown, e.address, e.cause)
}

// Unwrap returns [ErrOutcomeUnknown] and what ended the attempt.
func (e *outcomeUnknown) Unwrap() []error { return []error{ErrOutcomeUnknown, e.cause} }

// Timeout makes [net/url.Error.Timeout] work.
func (e *outcomeUnknown) Timeout() bool { return isTimeout(e.cause) }

func isTimeout(err error) bool {
	e, ok := errors.AsType[net.Error](err)
	return ok && e.Timeout()
}

// unsent reports whether an attempt failed before any of the request was sent.
func unsent(err error) bool {
	// net/http does not export this error. The connection had ended before the request got to it.
	const closedIdle = "http: server closed idle connection"
	return notConnected(err) || errors.Is(err, errMovedUnsent) || err.Error() == closedIdle
}

// notConnected reports whether an error is that of making a connection.
func notConnected(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	_, plain := errors.AsType[tls.RecordHeaderError](err)
	return ok && op.Op == "dial" || untrusted || plain
}

// attempt is a request on its way to one node.
type attempt struct {
	d          *Directory
	chain      string
	to         string // address of the node
	owner      string // address of the owner when the node was chosen
	token      uint64 // of that owner
	repeatable bool   // if this attempt gets lost
	cancel     context.CancelCauseFunc

	settled   atomic.Bool // there is an answer, or the attempt was given up
	dialing   atomic.Bool // Options.Base reports on its connections, and needs one
	connected atomic.Bool
}

// send sends a request to one node. It gives up with errMoved if the chain gets another owner, and no
// answer is to be expected or needed from this node.
func (d *Directory) send(r *http.Request, chain string, to Target, repeatable bool) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(r.Context())
	a := &attempt{
		d: d, chain: chain, to: to.Address, owner: to.Address, token: to.Token, repeatable: repeatable, cancel: cancel,
	}
	if to.Token == 0 { // it may be another holder, which is asked for the owner
		a.owner = d.find(chain).owner.Address
	}
	timer := time.AfterFunc(ownerCheck, func() { a.watch(ctx) })
	resp, err := d.cfg.Base.RoundTrip(addressed(r, a.traced(ctx), to))
	timer.Stop()
	switch givenUp := a.settled.Swap(true); {
	case givenUp && err == nil:
		resp.Body.Close()
		return nil, errMoved
	case givenUp && a.dialing.Load() && !a.connected.Load():
		return nil, errMovedUnsent
	case givenUp:
		return nil, errMoved
	case err != nil || resp.StatusCode == http.StatusSwitchingProtocols: // then the connection is the caller's
		cancel(nil)
		return resp, err
	}
	resp.Body = &endingBody{resp.Body, func() { cancel(nil) }}
	return resp, nil
}

// traced returns a context that records whether the request got a connection. That also shows that a node no
// longer refuses them.
func (a *attempt) traced(ctx context.Context) context.Context {
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) { a.dialing.Store(true) },
		GotConn: func(httptrace.GotConnInfo) {
			a.connected.Store(true)
			if refuses, _ := a.d.silent.state(a.to); refuses {
				a.d.trust(a.to)
			}
		},
	})
}

// watch gives the attempt up once the chain has another owner, or returns when it is settled. A
// request that cannot be repeated waits while the node may still finish it, as after a hand-over.
func (a *attempt) watch(ctx context.Context) {
	for moved := false; !a.settled.Load(); {
		_, fails := a.d.failing.Load(a.to)
		before, now := moved, a.d.find(a.chain).owner.Address
		other := now != "" && now != a.owner && now != a.to
		ended := a.d.cfg.exact() && a.d.ended(a.chain, a.token) // perhaps without a successor
		moved = moved || other && (ended || !a.d.cfg.exact())   // after a lookup, the map may be behind
		if moved && (a.repeatable || before && fails) || (moved || ended) && !a.d.lives(ctx, a.chain, a.to) {
			if !a.settled.Swap(true) {
				a.cancel(errMoved)
			}
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(ownerCheck):
		}
	}
}

// sign is one probe of an earlier owner, for all requests that wait for it.
type sign struct {
	done  chan struct{}
	lives bool
}

// lives reports whether a node may still answer the requests that it has. One that refuses or closes
// a connection does: it is shutting down. If its process had ended, their connections would be closed.
func (d *Directory) lives(ctx context.Context, chain, address string) bool {
	own := &sign{done: make(chan struct{})}
	found, _ := d.signs.LoadOrStore(address, own)
	if other, ok := found.(*sign); ok && other != own {
		<-other.done
		return other.lives
	}
	defer close(own.done)
	defer d.signs.Delete(address)
	// Not derived from ctx: the request's deadline and trace are not those of the probe.
	asking, cancel := context.WithTimeout(context.Background(), signMax)
	defer cancel()
	defer context.AfterFunc(ctx, cancel)()
	resp, err := d.cfg.Base.RoundTrip(addressed(probeRequest(asking, chain), asking, Target{Address: address}))
	if err == nil {
		resp.Body.Close()
	}
	_, nameless := errors.AsType[*net.DNSError](err)
	own.lives = !isTimeout(err) && !nameless && !errors.Is(err, syscall.EHOSTUNREACH) && !errors.Is(err, syscall.ENETUNREACH)
	if !own.lives {
		d.silent.add(address, timedOut)
	}
	return own.lives
}

// endingBody ends the context of its request when it is closed.
type endingBody struct {
	io.ReadCloser
	end func()
}

// Close implements io.Closer.
func (b *endingBody) Close() error {
	defer b.end()
	return b.ReadCloser.Close()
}
