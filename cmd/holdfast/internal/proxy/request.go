package proxy

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/relay"
	"github.com/holdfast-cluster/holdfast/route"
)

// Reasons to refuse a request.
var (
	errLoop = errors.New("the request has come back to the proxy: the address of its owner leads here")
	errFull = errors.New("the requests that wait for an answer have used up --memory")
)

// request is what the proxy keeps of a request, in its context.
type request struct {
	key       string
	pseudonym string
	body      *body // nil without one
	cancel    context.CancelFunc

	size   int64
	memory *budget       // from which size is taken; nil once it is given back
	ofKey  *atomic.Int32 // in Proxy.perKey
}

type requestKey struct{}

func requestOf(r *http.Request) *request {
	q, _ := r.Context().Value(requestKey{}).(*request)
	return q
}

func (p *Proxy) serve(w http.ResponseWriter, r *http.Request) {
	p.open.Add(1)
	defer p.open.Done()
	defer p.metrics.count(w)()
	if p.stopping.Err() != nil && r.Header.Get("Upgrade") == "" {
		w.Header().Set("Connection", "close")
	}
	if r.Method == http.MethodConnect {
		p.refuse(w, r, http.StatusMethodNotAllowed, "this is no forward proxy: CONNECT is not allowed")
		return
	}
	if hops, ok := hopsLeft(r); ok && hops == 0 {
		p.refuse(w, r, http.StatusNotImplemented, "Max-Forwards is 0, and the proxy only forwards")
		return
	}
	if strings.ContainsFunc(r.Header.Get("Upgrade"), func(c rune) bool { return c < ' ' || c > '~' }) {
		p.refuse(w, r, http.StatusBadRequest, "the header Upgrade is not printable ASCII")
		return
	}
	key, err := p.cfg.Key.of(r)
	if err != nil {
		p.refuse(w, r, http.StatusBadRequest, err.Error())
		return
	}
	q := &request{key: key, pseudonym: p.pseudonym(key), size: sizeOf(r)}
	if hasPassed(r, q.pseudonym) {
		p.fail(w, r, errLoop)
		return
	}
	if !p.admit(q) {
		p.fail(w, r, errFull)
		return
	}
	defer p.settle(q)
	ctx, cancel := context.WithCancel(context.WithValue(r.Context(), requestKey{}, q))
	defer cancel()
	q.cancel = cancel
	r = r.WithContext(ctx)
	q.body = p.keepBody(r)
	if q.body != nil {
		defer q.body.end()
		if r.Body, err = r.GetBody(); err != nil {
			p.fail(w, r, err)
			return
		}
	}
	p.relay.ServeHTTP(w, r)
}

// settle frees the memory of a request that no longer waits for an answer.
func (p *Proxy) settle(q *request) {
	if q.memory != nil {
		q.memory.give(q.size)
		q.memory = nil
		q.ofKey.Add(-1)
	}
	if q.body != nil {
		q.body.forget()
	}
}

// fail answers a request that no owner has answered. Only the log names addresses.
func (p *Proxy) fail(w http.ResponseWriter, r *http.Request, err error) {
	status, text := explain(err)
	if r.Context().Err() != nil { // the caller is gone, or has only ended its side of the connection
		relay.Error(w, r, status, text)
		return
	}
	if status >= http.StatusInternalServerError {
		p.cfg.Logger.Warn("a request has failed", "status", status, "method", r.Method, "path", r.URL.Path, "error", err)
	}
	if status == http.StatusServiceUnavailable {
		w.Header().Set("Retry-After", "1")
	}
	p.refuse(w, r, status, text)
}

// refuse answers in place of an owner.
func (p *Proxy) refuse(w http.ResponseWriter, r *http.Request, status int, text string) {
	p.metrics.noteOwn(status)
	relay.Error(w, r, status, text)
}

// explain returns the status and the text for an error.
func explain(err error) (status int, text string) {
	problem := new(api.Problem)
	errors.As(err, &problem)
	switch {
	case errors.Is(err, errIncomplete):
		return http.StatusBadRequest, errIncomplete.Error()
	case errors.Is(err, errLoop):
		return http.StatusLoopDetected, errLoop.Error()
	case errors.Is(err, errFull):
		return http.StatusServiceUnavailable, "too many requests wait for an answer: try again"
	case errors.Is(err, route.ErrOutcomeUnknown):
		return http.StatusBadGateway, "the outcome is unknown: the owner did not answer, and may have processed the request"
	case problem.Code == api.CannotStart: // the chain has never worked
		return http.StatusBadGateway, "the service for this key cannot start: check the key; the workers' logs say why"
	case errors.Is(err, route.ErrCannotStart):
		return http.StatusServiceUnavailable, "the service for this key cannot start; the workers' logs say why"
	case errors.Is(err, route.ErrNoAddress):
		return http.StatusServiceUnavailable, "the worker that owns this key has no address: start the workers with one"
	case errors.Is(err, errNotKept):
		return http.StatusServiceUnavailable, "the owner has changed, and the body is too large to be kept: send it again"
	case problem.Code == api.Invalid:
		return http.StatusBadRequest, "the key is invalid: " + strings.TrimPrefix(problem.Detail, "key: ")
	case problem.Code == api.UnknownChain, problem.Code == api.UnknownPool, problem.Code == api.NoOwner:
		return http.StatusNotFound, problem.Detail
	case problem.Code == api.PoolFull:
		return http.StatusServiceUnavailable, "the pool has as many chains as its chains_max allows: try again later"
	}
	return http.StatusServiceUnavailable, "this key has no owner that answers: try again"
}
