package proxy

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"sync/atomic"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/relay"
)

// toOwners sends requests to the owners. The authorities of a transport are fixed, so it makes a new one when they
// change. Requests that are under way keep the old one, whose idle connections expire by themselves.
type toOwners struct {
	cfg     *Config
	present atomic.Pointer[trusting]
}

// trusting is a transport, and the authorities with which it was made.
type trusting struct {
	*relay.Transport
	roots *x509.CertPool // nil: those of the system
}

func (t *toOwners) transport() *relay.Transport {
	var roots *x509.CertPool
	if t.cfg.Authorities != nil {
		roots = t.cfg.Authorities.Pool()
	}
	present := t.present.Load()
	if present == nil || present.roots != roots {
		next := relay.NewTransport(t.cfg.Dial, &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots})
		next.AlwaysTLS = t.cfg.OwnerTLS
		t.present.CompareAndSwap(present, &trusting{next, roots})
		present = t.present.Load()
	}
	return present.Transport
}

// RoundTrip implements [http.RoundTripper].
func (t *toOwners) RoundTrip(r *http.Request) (*http.Response, error) {
	return t.transport().RoundTrip(r)
}

// CloseIdleConnections closes the connections that are not in use.
func (t *toOwners) CloseIdleConnections() { t.transport().CloseIdleConnections() }
