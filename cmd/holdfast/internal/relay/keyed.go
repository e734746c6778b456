package relay

import (
	"io"
	"net/http"
	"sync"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/limits"
	"github.com/holdfast-cluster/holdfast/internal/sys/sendonce"
)

// keyedTransport sends the gRPC calls of different keys over different connections. Many servers have one window
// for a whole connection, so an upload that they do not read would stop all other calls on it.
//
// A key has its transport only while it has open calls. The next key takes it over with its connections, so there
// are no more of those than keys with calls at one time.
type keyedTransport struct {
	create func() *sendonce.Transport

	mu         sync.Mutex
	transports []*sendonce.Transport
	hosts      map[string]*assignment // only those with open calls
}

// assignment says which transports the keys of one host use.
type assignment struct {
	byKey map[string]*keyUse
	free  []*sendonce.Transport // that were given back
	next  int                   // how many were taken from keyedTransport.transports
}

// keyUse is a key with open calls.
type keyUse struct {
	transport *sendonce.Transport
	calls     int
}

// RoundTrip implements [http.RoundTripper].
func (t *keyedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	host := r.URL.Host
	key := r.Header.Get(api.HeaderKey)
	resp, err := t.acquire(host, key).RoundTrip(r)
	if err != nil {
		t.release(host, key)
		return nil, err
	}
	resp.Body = &releasingBody{ReadCloser: resp.Body, release: func() { t.release(host, key) }}
	return resp, nil
}

func (t *keyedTransport) acquire(host, key string) *sendonce.Transport {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.hosts[host]
	if a == nil {
		a = &assignment{byKey: map[string]*keyUse{}}
		t.hosts[host] = a
	}
	use := a.byKey[key]
	if use == nil {
		use = &keyUse{transport: t.take(a)}
		a.byKey[key] = use
	}
	use.calls++
	return use.transport
}

// take returns a transport that no key of a host uses, or past the limit a shared one. The caller must hold t.mu.
func (t *keyedTransport) take(a *assignment) *sendonce.Transport {
	if last := len(a.free) - 1; last >= 0 {
		transport := a.free[last]
		a.free = a.free[:last]
		return transport
	}
	i := a.next % limits.KeysApart
	a.next++
	if i == len(t.transports) {
		t.transports = append(t.transports, t.create())
	}
	return t.transports[i]
}

func (t *keyedTransport) release(host, key string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.hosts[host]
	use := a.byKey[key]
	use.calls--
	if use.calls > 0 {
		return
	}
	delete(a.byKey, key)
	a.free = append(a.free, use.transport)
	if len(a.byKey) == 0 {
		delete(t.hosts, host)
	}
}

// CloseIdleConnections closes the connections that are not in use.
func (t *keyedTransport) CloseIdleConnections() {
	t.mu.Lock()
	transports := t.transports // the list only grows
	t.mu.Unlock()
	for _, transport := range transports {
		transport.CloseIdleConnections()
	}
}

// releasingBody is the answer to a call, which is open until this is closed.
type releasingBody struct {
	io.ReadCloser
	release func()
	closing sync.Once
}

// Close implements [io.Closer].
func (b *releasingBody) Close() error {
	defer b.closing.Do(b.release)
	return b.ReadCloser.Close()
}
