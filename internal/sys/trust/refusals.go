package trust

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
)

// Patience is how long a client bears a refusal before it ends. Nodes reload their files well within that time.
const Patience = 10 * time.Second

// remindEvery is how often [Report] repeats a cause.
const remindEvery = time.Minute

// ErrDenied is in the error of a client whose token is refused. Only a restart gives it another token, while trouble
// with TLS can end as the client runs.
var ErrDenied = errors.New("the servers refuse this client")

// IsMismatch reports whether a server's certificate was rejected, or the server does not use TLS.
func IsMismatch(err error) bool {
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	return untrusted || errors.Is(err, http.ErrSchemeMismatch)
}

// Refusals follows what the configured servers say to a client's credentials. Create it with [NewRefusals].
//
// The client counts as refused if all servers have been tried since the last one accepted it, and at least half of
// them refuse. So a dead server does not hide a revoked token, and one with wrong files does not turn an outage of
// the others into a refusal. Its token counts as refused by the same rule, with a failure of TLS taken as silence.
type Refusals struct {
	servers int

	mu     sync.Mutex
	all    tally
	denied tally // only the refusals of the token
}

// tally counts refusals.
type tally struct {
	last  map[int]bool // by server: whether it has refused, as opposed to being silent
	err   error        // the last refusal
	since time.Time    // zero while the client does not count as refused
}

// NewRefusals returns the record for that many servers.
func NewRefusals(servers int) *Refusals { return &Refusals{servers: servers} }

// Accepted records an answer that is no refusal, from any server.
func (r *Refusals) Accepted() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all = tally{}
	r.denied = tally{}
}

// Denied records that the server with that index has refused the client's token.
func (r *Refusals) Denied(server int, refusal error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all.note(server, r.servers, refusal)
	r.denied.note(server, r.servers, refusal)
}

// Failed records that TLS has failed with the server with that index or, if cause is nil, that it has not answered.
func (r *Refusals) Failed(server int, cause error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all.note(server, r.servers, cause)
	r.denied.note(server, r.servers, nil)
}

func (t *tally) note(server, servers int, refusal error) {
	if t.last == nil {
		t.last = map[int]bool{}
	}
	t.last[server] = refusal != nil
	if refusal != nil {
		t.err = refusal
	}
	refusing := 0
	for _, refuses := range t.last {
		if refuses {
			refusing++
		}
	}
	switch {
	case len(t.last) < servers || 2*refusing < servers:
		t.since = time.Time{}
	case t.since.IsZero():
		t.since = time.Now()
	}
}

func (t *tally) hasLasted(d time.Duration) bool { return !t.since.IsZero() && time.Since(t.since) >= d }

// Err returns why the client is refused, if that has lasted for the given time, and else nil.
func (r *Refusals) Err(lasted time.Duration) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.denied.hasLasted(lasted):
		return fmt.Errorf("%w: %w", ErrDenied, r.denied.err)
	case !r.all.hasLasted(lasted):
		return nil
	case IsMismatch(r.all.err):
		return fmt.Errorf("this client trusts none of the servers: %w", r.all.err)
	}
	return fmt.Errorf("no server accepts this client: %w", r.all.err)
}

// Report follows a client that outlasts failures of TLS, until stop is called. It calls say with the cause when
// refused begins to return one, again every minute, and with nil when that is over. It leaves out a refused token,
// which the client's calls return.
func Report(ctx context.Context, refused func() error, say func(cause error)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var reporter sync.WaitGroup
	reporter.Go(func() {
		var said time.Time
		for sleep.For(ctx, time.Second) == nil {
			switch err := refused(); {
			case err == nil && !said.IsZero():
				said = time.Time{}
				say(nil)
			case err != nil && !errors.Is(err, ErrDenied) && time.Since(said) >= remindEvery:
				said = time.Now()
				say(err)
			}
		}
	})
	return func() {
		cancel()
		reporter.Wait()
	}
}
