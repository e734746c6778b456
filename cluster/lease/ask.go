package lease

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// renew renews the lease until ctx ends, while any chain of the cluster needs an owner.
func (k *Keeper) renew(ctx context.Context) {
	for ctx.Err() == nil {
		view := k.cfg.View()
		if !k.isAnnounced(view) {
			wait.Sleep(ctx, askRetry)
			continue
		}
		if !needsOwners(view) {
			select {
			case <-ctx.Done():
			case <-view.Next():
				wait.Sleep(ctx, askRetry/5) // a busy log must not keep this goroutine busy
			}
			continue
		}
		every := view.LeaseTTL() / renewParts
		asked := k.cfg.Awake()
		answer, err := k.askLeader(ctx, every)
		if err != nil {
			k.cfg.Logger.Debug("the lease was not renewed", "error", err)
			retry := time.NewTimer(askRetry)
			select {
			case <-retry.C:
			case <-k.hurry:
			case <-ctx.Done():
			}
			retry.Stop()
			continue
		}
		select {
		case k.renewals <- renewal{answer, asked}:
		case <-ctx.Done():
			return
		}
		select { // do not ask again before the answer counts: a state that lags must not be overtaken
		case <-k.counted:
		case <-ctx.Done():
			return
		}
		next := time.NewTimer(every - (k.cfg.Awake() - asked))
		select {
		case <-next.C:
		case <-k.hurry:
		case <-ctx.Done():
		}
		next.Stop()
	}
}

// renewNow ends the wait for the next renewal.
func (k *Keeper) renewNow() {
	select {
	case k.hurry <- struct{}{}:
	default:
	}
}

// isAnnounced reports whether the local state has this process. Until then, raft is replaying its log,
// which may take long. With a lease, the process would get chains for which it cannot act yet.
func (k *Keeper) isAnnounced(view *fsm.View) bool {
	n, process := view.Node(k.cfg.Node), k.cfg.Incarnation()
	return n != nil && process != 0 && n.Incarnation >= process
}

// needsOwners reports whether any chain has or needs an owner.
func needsOwners(view *fsm.View) bool { return view.Owners != nil && view.Owners.Len() > 0 }

// askLeader checks that this process can work, then asks the leader.
func (k *Keeper) askLeader(ctx context.Context, timeout time.Duration) (rpc.LeaseAnswer, error) {
	ctx, cancel := context.WithTimeout(ctx, max(timeout, time.Second))
	defer cancel()
	if err := k.cfg.Check(ctx); err != nil {
		return rpc.LeaseAnswer{}, err
	}
	return k.cfg.Renew(ctx, k.request())
}

func (k *Keeper) request() rpc.LeaseRequest {
	return rpc.LeaseRequest{
		Node: k.cfg.Node, Incarnation: k.cfg.Incarnation(), Stopping: k.stopping.Load(),
		Down: k.cfg.Down != nil && k.cfg.Down(), Stuck: k.stuck(endTimeout),
		Retiring: k.cfg.Retiring != nil && k.cfg.Retiring(), Check: k.cfg.ServiceCheck,
	}
}

// releaseMax is how many chains are given back in one call: with the longest ids, they fit.
const releaseMax = 2048

// outbox has the chains that were given back and that the state still lists.
type outbox struct {
	mu     sync.Mutex
	items  map[placement.ChainID]fsm.Release
	unsent map[placement.ChainID]fsm.Release // those of items that are to be sent now
	added  chan struct{}                     // size 1
}

func newOutbox() outbox {
	return outbox{items: map[placement.ChainID]fsm.Release{}, unsent: map[placement.ChainID]fsm.Release{}, added: make(chan struct{}, 1)}
}

func (o *outbox) add(r fsm.Release) {
	o.mu.Lock()
	o.items[r.Chain], o.unsent[r.Chain] = r, r
	o.mu.Unlock()
	select {
	case o.added <- struct{}{}:
	default:
	}
}

// chains returns the chains that were given back and that the state still listed.
func (o *outbox) chains() []placement.ChainID {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Collect(maps.Keys(o.items))
}

// settle removes a chain whose state shows that it was given back.
func (o *outbox) settle(chain placement.ChainID, owner *placement.Owner) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if r, ok := o.items[chain]; ok && (owner.Vacant() || owner.Token != r.Token) {
		delete(o.items, chain)
		delete(o.unsent, chain)
	}
}

// take returns releases for the next call.
func (o *outbox) take() []fsm.Release {
	o.mu.Lock()
	defer o.mu.Unlock()
	var list []fsm.Release
	for chain, r := range o.unsent {
		delete(o.unsent, chain)
		if list = append(list, r); len(list) == releaseMax {
			break
		}
	}
	return list
}

// repeat makes take return everything again that the state still lists.
func (o *outbox) repeat() {
	o.mu.Lock()
	defer o.mu.Unlock()
	maps.Copy(o.unsent, o.items)
}

// send gives chains back until ctx ends. It repeats this until the state shows it.
func (k *Keeper) send(ctx context.Context) {
	retry := time.NewTicker(retryEvery)
	defer retry.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-k.outbox.added:
		case <-retry.C:
			k.outbox.repeat()
		}
		for list := k.outbox.take(); len(list) > 0 && ctx.Err() == nil; list = k.outbox.take() {
			asking, cancel := context.WithTimeout(ctx, askTimeout)
			err := k.cfg.Release(asking, list)
			cancel()
			if err != nil {
				k.cfg.Logger.Debug("cannot give chains back yet", "chains", len(list), "error", err)
				wait.Sleep(ctx, askRetry)
				k.outbox.repeat()
			}
		}
	}
}
