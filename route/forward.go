package route

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httputil"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/limits"
)

// bodyMax is how large a request may be that is kept, so that it can be sent again.
const bodyMax = limits.ForwardBytes

// requestKey is the context key of what keyOf has returned for a forwarded request.
type requestKey struct{}

// Forward returns a handler for the service's own nodes, with which any of them accepts any request.
// local serves those for chains that this node owns, and those for which keyOf returns "". The others
// are sent to the owner, as by [Directory.Transport], and so are websockets. A node that gets such
// a request and does not own the chain either refuses it with [Directory.Refuse], and does not send
// it on. Forward requires [Options].Enter or Owned. With [Options].Pool, keyOf returns a key, and the
// status for an invalid one is 400.
//
// If no owner answers, the status is 503 for a request that may be sent again, and 502 for one that
// ended with [ErrOutcomeUnknown]. It is also 502 if the end of the ownership cancels a request, and local
// returns without an answer.
func (d *Directory) Forward(keyOf func(*http.Request) string, local http.Handler) http.Handler {
	if d.cfg.Enter == nil && d.cfg.Owned == nil {
		panic("route: Forward requires Options.Enter or Options.Owned")
	}
	proxy := &httputil.ReverseProxy{
		Transport: d.Transport(func(r *http.Request) string {
			key, _ := r.Context().Value(requestKey{}).(string)
			return key
		}),
		Rewrite: func(p *httputil.ProxyRequest) {
			p.SetXForwarded()
			p.Out.Host, p.Out.URL.RawQuery = p.In.Host, p.In.URL.RawQuery
			p.Out.Header.Set(api.HeaderForwarded, fmt.Sprint(p.In.Context().Value(http.LocalAddrContextKey)))
		},
		ErrorHandler: d.answerFailure,
		ErrorLog:     slog.NewLogLogger(d.cfg.Logger.Handler(), slog.LevelInfo),
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		key := keyOf(r)
		chain := key
		if d.cfg.Pool != "" {
			chain, _ = d.Chain(key) // the transport reports the error
		}
		if key != "" && d.serveOwned(w, r, chain, local) {
			return
		}
		switch {
		case key == "":
			local.ServeHTTP(w, r)
		case r.Header.Get(api.HeaderForwarded) != "":
			d.Refuse(w, chain)
		default:
			r = r.WithContext(context.WithValue(r.Context(), requestKey{}, key))
			if err := keepBody(r); err != nil {
				http.Error(w, "the request is not complete", http.StatusBadRequest)
				return
			}
			proxy.ServeHTTP(w, r)
		}
	})
}

// Refuse answers a request for a chain that this node does not own, with the owner that the
// directory knows. See [api.WriteNotOwner].
func (d *Directory) Refuse(w http.ResponseWriter, chain string) {
	e := d.find(chain)
	api.WriteNotOwner(w, e.owner.Address, e.revision)
}

// keepBody reads a small body, so that the request can be sent again.
func keepBody(r *http.Request) error {
	if r.ContentLength <= 0 || r.ContentLength > bodyMax {
		return nil
	}
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return err
	}
	r.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(body)), nil }
	r.Body, err = r.GetBody()
	return err
}

// answerFailure answers a request that no owner has answered. Its text is for the service's users,
// so it names no nodes.
func (d *Directory) answerFailure(w http.ResponseWriter, r *http.Request, err error) {
	if errors.Is(err, context.Canceled) {
		w.WriteHeader(http.StatusBadGateway) // nobody reads it
		return
	}
	d.cfg.Logger.Info("cannot forward a request", "method", r.Method, "path", r.URL.Path, "error", err)
	switch {
	case hasCode(err, api.UnknownChain), hasCode(err, api.UnknownPool):
		http.Error(w, "not found", http.StatusNotFound)
	case hasCode(err, api.Invalid) && d.cfg.Pool != "":
		http.Error(w, "the key of this request is invalid", http.StatusBadRequest)
	case errors.Is(err, ErrOutcomeUnknown):
		http.Error(w, "the node for this request did not answer, and may have processed it: the outcome is unknown", http.StatusBadGateway)
	default:
		http.Error(w, "the node for this request does not answer: try again", http.StatusServiceUnavailable)
	}
}
