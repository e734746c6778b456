package route

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/internal/sys/chans"
	"github.com/holdfast-cluster/holdfast/internal/sys/resolve"
	"github.com/holdfast-cluster/holdfast/internal/sys/sendonce"
	"github.com/holdfast-cluster/holdfast/internal/sys/trust"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Options configures a [Directory]. The zero value follows all chains.
type Options struct {
	// Prefix selects the chains whose id starts with it.
	Prefix string
	// Zone is the caller's own zone. Its copies come first in [Directory.Holders].
	Zone string
	// Enter lets a request in if this process serves its chain now, and binds it to that ownership. Use the method
	// Enter of a holder.Gate or a shard.Set. [Directory.Forward] requires it, or Owned.
	Enter func(ctx context.Context, chain placement.ChainID) (inside context.Context, leave func(), ok bool)
	// Owned reports whether this process serves a chain now, like the method Owned of an agent or a worker. It is
	// asked only when a request arrives. So without Enter, a request may still run beside the next owner.
	Owned func(chain placement.ChainID) (token uint64, ok bool)
	// Wait limits how long a request waits for an owner if its context lasts longer. Default: a
	// minute, in which the cluster replaces any owner.
	Wait time.Duration
	// Base sends the requests to the nodes. It must limit the time to connect. Default: an
	// [http.Transport] with 3 s for that and 64 idle connections per node. While a name does not
	// resolve, it uses the address that it last had. Unlike the default, an http.Transport of your own
	// repeats a GET by itself whenever a connection that it has used before breaks.
	Base http.RoundTripper
	// Logger receives a warning when the directory cannot follow the chains, and an error every
	// minute while the TLS check of the nodes fails. Default: [slog.Default].
	Logger *slog.Logger
	// Pool selects the chains of one pool, in place of Prefix. Requests then name keys, which
	// belong to chains as the pool says. A token with the role worker is enough. The directory
	// reports a worker to which it keeps failing to connect; that becomes a finding, and moves nothing.
	Pool string
	// Headers adds [api.HeaderChain], [api.HeaderKey] and [api.HeaderOwnerToken] to each request that
	// is sent, and to the Request of its response.
	Headers bool
}

// exact reports whether requests go only to owners that the cluster has named. The owner that a
// service names in a refusal has no token.
func (o *Options) exact() bool { return o.Pool != "" || o.Headers }

// Times of a directory.
const (
	defaultWait = time.Minute
	heartbeat   = 3 * time.Second  // a silent node is left after twice that
	staleAfter  = 10 * time.Second // the age from which the map is not trusted alone
	retryEvery  = 5 * time.Second  // after the cluster has refused the watch
)

// Directory knows the owner and the copies of each chain. Create it with [Open].
type Directory struct {
	cfg    Options
	client *client.Client
	seed   maphash.Seed // for the order of copies

	keys     atomic.Pointer[mapping]
	uses     sync.Map      // key → *use, while it is under way
	revision atomic.Uint64 // up to which chains has all changes
	endings  endings

	chains  atomic.Pointer[table]
	listing *table                   // being filled after a reset; belongs to follow
	nodes   map[string]api.NodeState // belongs to follow
	opened  time.Time
	asOf    atomic.Int64 // time of the map, in nanoseconds after opened
	behind  atomic.Bool  // more changes are waiting than fit one answer of the cluster
	silent  suspects
	failing sync.Map // has the addresses of the services that fail their health check
	signs   sync.Map // address → *sign, while an earlier owner is asked for one

	chainPace, addressPace pacer // of requests that have waited

	unreachable unreachable
	reporter    sync.WaitGroup

	mu   sync.Mutex    // also for changes of keys
	next chan struct{} // closed at the next change

	life   context.Context // ends with Close
	cancel context.CancelCauseFunc
	ready  chan struct{} // closed when the first map is complete
	done   chan struct{} // closed when follow has returned err
	err    error
}

// Open returns a directory once it knows all chains, or an error if ctx ends before that. Then it
// follows their changes until [Directory.Close]; ctx has no effect any more.
func Open(ctx context.Context, c *client.Client, o Options) (*Directory, error) {
	if o.Pool != "" && o.Prefix != "" {
		return nil, errors.New("both Pool and Prefix are set: use one of them")
	}
	if o.Wait == 0 {
		o.Wait = defaultWait
	}
	if o.Logger == nil {
		o.Logger = slog.Default()
	}
	if o.Base == nil {
		o.Base = sendonce.New(&http.Transport{
			DialContext:         resolve.Dialer(3 * time.Second),
			TLSHandshakeTimeout: 3 * time.Second,
			MaxIdleConnsPerHost: 64,
			IdleConnTimeout:     90 * time.Second,
			ForceAttemptHTTP2:   true,
		})
	}
	following, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	d := &Directory{
		cfg: o, client: c, seed: maphash.MakeSeed(), opened: time.Now(), next: make(chan struct{}),
		life: following, cancel: cancel, ready: make(chan struct{}), done: make(chan struct{}),
		endings: endings{byChain: map[string]map[*ending]struct{}{}},

		unreachable: unreachable{byWorker: map[string]*outage{}, wake: make(chan struct{}, 1)},
	}
	d.keys.Store(new(mapping))
	d.chains.Store(new(table))
	go d.follow(following)
	select {
	case <-d.ready:
		if o.Pool != "" {
			d.reporter.Go(func() { d.report(following) })
		}
		return d, nil
	case <-d.done:
	case <-ctx.Done():
		cancel(context.Cause(ctx))
		<-d.done
	}
	return nil, fmt.Errorf("read the owners of chains: %w", d.err)
}

// Close ends the directory, and closes idle connections to the services. Requests that are under
// way continue with the last map.
func (d *Directory) Close() {
	d.cancel(errors.New("the directory is closed"))
	<-d.done
	d.reporter.Wait()
	if base, ok := d.cfg.Base.(interface{ CloseIdleConnections() }); ok {
		base.CloseIdleConnections()
	}
}

// Owner returns the node or worker that may act alone for a chain, and false if the chain has no owner
// with an address now, or is unknown. It takes tens of nanoseconds, and no network.
func (d *Directory) Owner(chain string) (Target, bool) {
	owner := d.find(chain).owner
	return owner, owner.Address != ""
}

// Holders returns the nodes with a live copy of a chain, those in the caller's zone first. Within a
// zone, the order differs from chain to chain and from program to program, so that all copies
// are used. Callers share the list and must not change it. Holders is as fast as Owner.
func (d *Directory) Holders(chain string) []Target { return d.find(chain).copies }

// Age returns how old the map is: for how long there may have been changes that the directory does
// not know. It is a few seconds as long as any node answers that hears from the leader.
func (d *Directory) Age() time.Duration {
	return time.Since(d.opened) - time.Duration(d.asOf.Load())
}

// follow keeps the map up to date until ctx ends. It gives up only before the first map is complete.
func (d *Directory) follow(ctx context.Context) {
	defer close(d.done)
	stop := trust.Report(ctx, d.client.Refused, d.logRefusal)
	defer stop()
	for {
		if d.err = d.watch(ctx); ctx.Err() != nil || !d.isReady() {
			return
		}
		d.cfg.Logger.Warn("cannot follow the owners of chains; the last map stays in use", "age", d.Age(), "error", d.err)
		select {
		case <-ctx.Done():
			return
		case <-time.After(retryEvery):
		}
	}
}

// logRefusal logs a failure of TLS, through which the watch keeps trying silently, or with nil its end.
func (d *Directory) logRefusal(cause error) {
	if cause == nil {
		d.cfg.Logger.Info("TLS with the servers no longer fails")
		return
	}
	d.cfg.Logger.Error("TLS with the servers fails: trying again; the last map of owners stays in use",
		"age", d.Age(), "error", cause)
}

func (d *Directory) watch(ctx context.Context) error {
	opts := []client.WatchOption{client.OnlyOwners(), client.Heartbeat(heartbeat), client.InPool(d.cfg.Pool)}
	for u, err := range d.client.Watch(ctx, d.cfg.Prefix, client.Position{}, opts...) {
		if err == nil {
			err = d.checkPool(ctx, &u)
		}
		if err != nil {
			return err
		}
		d.apply(&u)
	}
	return nil
}

// apply adds an update to the map. After a reset, the last map stays in use until the new one is
// complete.
func (d *Directory) apply(u *client.Update) {
	if u.Reset {
		d.listing, d.nodes = new(table), map[string]api.NodeState{}
	}
	to := d.listing
	if to == nil {
		to = d.chains.Load()
	}
	d.observe(to, u.Nodes)
	for i := range u.Owners {
		to.Store(u.Owners[i].Chain, d.newEntry(&u.Owners[i]))
	}
	for _, id := range u.Deleted {
		to.Delete(id)
	}
	if !u.Complete {
		return
	}
	reset := d.listing != nil
	if reset {
		d.revision.Store(0) // it may be that of another history
		d.chains.Store(d.listing)
		d.listing = nil
	}
	d.revision.Store(u.Position.Revision)
	d.callEndings(u, reset)
	d.silent.sweep()
	if !u.AsOf.IsZero() {
		d.asOf.Store(int64(u.AsOf.Sub(d.opened)))
	}
	d.behind.Store(isFull(u))
	if !d.isReady() {
		close(d.ready)
	}
	d.announce()
}

// isFull reports whether an update has as many changes as fit one answer, so that more may follow.
func isFull(u *client.Update) bool { return len(u.Owners)+len(u.Deleted) >= api.LimitMax }

func (d *Directory) isReady() bool {
	return chans.Closed(d.ready)
}

// changed returns a channel that is closed when the map changes, or a silent node answers again.
func (d *Directory) changed() <-chan struct{} {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.next
}

func (d *Directory) announce() {
	d.mu.Lock()
	defer d.mu.Unlock()
	close(d.next)
	d.next = make(chan struct{})
}
