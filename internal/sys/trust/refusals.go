package trust

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"
)

// Patience is how long a client bears a refusal before it ends. Nodes reload their files well within that time.
const Patience = 10 * time.Second

// IsMismatch reports whether a server's certificate was rejected, or the server does not use TLS.
func IsMismatch(err error) bool {
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	return untrusted || errors.Is(err, http.ErrSchemeMismatch)
}

// Refusals follows what the configured servers say to a client's credentials. Create it with [NewRefusals].
//
// The client counts as refused if all servers have been tried since the last one accepted it, and at least half of
// them refuse. So a dead server does not hide a revoked token, and one with wrong files does not turn an outage of
// the others into a refusal.
type Refusals struct {
	servers int

	mu    sync.Mutex
	last  map[int]bool // by server: whether it has refused, as opposed to being silent
	err   error        // the last refusal
	since time.Time    // zero while the client does not count as refused
}

// NewRefusals returns the record for that many servers.
func NewRefusals(servers int) *Refusals { return &Refusals{servers: servers, last: map[int]bool{}} }

// Accepted records an answer that is no refusal, from any server.
func (r *Refusals) Accepted() {
	r.mu.Lock()
	defer r.mu.Unlock()
	clear(r.last)
	r.since = time.Time{}
}

// Failed records that the server with that index has refused the client or, if refusal is nil, has not answered.
func (r *Refusals) Failed(server int, refusal error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.last[server] = refusal != nil
	if refusal != nil {
		r.err = refusal
	}
	refusing := 0
	for _, refuses := range r.last {
		if refuses {
			refusing++
		}
	}
	switch {
	case len(r.last) < r.servers || 2*refusing < r.servers:
		r.since = time.Time{}
	case r.since.IsZero():
		r.since = time.Now()
	}
}

// Err returns why the client is refused, if that has lasted for the given time, and else nil.
func (r *Refusals) Err(lasted time.Duration) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.since.IsZero() || time.Since(r.since) < lasted:
		return nil
	case IsMismatch(r.err):
		return fmt.Errorf("this client trusts none of the servers: %w", r.err)
	}
	return fmt.Errorf("the servers refuse this client: %w", r.err)
}
