// Package sendonce keeps an HTTP transport from repeating requests by itself.
//
// When a reused connection breaks, net/http sends a GET again, on each idle connection in turn. So one request
// that makes its handler crash can run it hundreds of times, and the caller cannot count them.
package sendonce

import (
	"context"
	"errors"
	"net/http"
	"net/url"
)

var errBroken = errors.New("the connection broke before the answer")

// Transport sends a request to a server at most once. Create it with [New].
type Transport struct{ base *http.Transport }

// tried is the context key of a *bool, which is true from the first try on.
type tried struct{}

// New takes over a transport that has no Proxy.
func New(base *http.Transport) *Transport {
	base.Proxy = refuseRepeat // it is asked before each try, and its error ends the request
	return &Transport{base}
}

func refuseRepeat(r *http.Request) (*url.URL, error) {
	before, ok := r.Context().Value(tried{}).(*bool)
	if !ok {
		return nil, nil //nolint:nilnil // no proxy
	}
	if *before {
		return nil, errBroken
	}
	*before = true
	return nil, nil //nolint:nilnil // no proxy
}

// RoundTrip implements [http.RoundTripper].
func (t *Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if replayable(r) {
		r = r.WithContext(context.WithValue(r.Context(), tried{}, new(bool)))
	}
	return t.base.RoundTrip(r)
}

// CloseIdleConnections closes the connections that are not in use.
func (t *Transport) CloseIdleConnections() { t.base.CloseIdleConnections() }

// replayable is the rule of net/http. It tries other requests again only if the server has not got them.
func replayable(r *http.Request) bool {
	switch r.Method {
	case "", http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace:
		return true
	}
	return r.Header["Idempotency-Key"] != nil || r.Header["X-Idempotency-Key"] != nil
}
