package lease

import (
	"context"
	"math"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// endAll ends all contexts, and waits a moment for the service.
func (k *Keeper) endAll() {
	defer close(k.ended)
	for _, c := range k.calls {
		k.finish(c)
	}
	timer := time.NewTimer(endTimeout)
	defer timer.Stop()
	for left := len(k.calls); left > 0; left-- {
		select {
		case <-k.returned:
		case <-timer.C:
			k.cfg.Logger.Warn("the service ignores the end of its context", "chains", left)
			return
		}
	}
}

// Stop gives everything back while Run still runs. The leader is asked to choose the next owners
// first, so that they start with the release. Then the service has stopTimeout to yield. Stop
// returns once the leader knows and callers have had time to learn it, or when ctx ends. If no
// leader answers, it waits only for the service, and then releaseTimeout. Further calls wait for
// the first one.
func (k *Keeper) Stop(ctx context.Context) {
	// From now on, the leader does not choose this process. If it cannot be asked, the
	// process gives back what it gets.
	if k.stopping.Swap(true) {
		select {
		case <-k.stopped:
		case <-ctx.Done():
		}
		return
	}
	defer close(k.stopped)
	if !needsOwners(k.cfg.View()) {
		return
	}
	asking, cancel := context.WithTimeout(ctx, time.Second)
	answer, err := k.cfg.Renew(asking, k.request())
	cancel()
	if err == nil {
		choosing, cancel := context.WithTimeout(ctx, chooseTimeout)
		k.await(choosing, func(view *fsm.View) bool { return view.Index >= answer.Index && k.handsOver(view) })
		cancel()
	} else {
		k.cfg.Logger.Info("stopping, but no leader answers: trying to give back the owned chains", "for", releaseTimeout, "error", err)
	}
	select {
	case k.stops <- struct{}{}:
	case <-k.ended:
		return
	case <-ctx.Done():
		return
	}
	if !k.awaitRelease(ctx, answer.Index) {
		k.cfg.Logger.Warn("the owned chains were not given back: they get another owner when the lease has expired, or this node starts again")
		return
	}
	wait.Sleep(ctx, linger)
}

// awaitRelease waits until the state, at index or later, shows that this process owns nothing. Once
// the service has yielded, it gives up when no chain was given back for releaseTimeout: the process
// may end then, because nothing acts for the chains any more.
func (k *Keeper) awaitRelease(ctx context.Context, index uint64) (released bool) {
	ticker := time.NewTicker(checkEvery)
	defer ticker.Stop()
	least := math.MaxInt
	for left := releaseTimeout; left > 0; {
		view := k.cfg.View()
		owned := k.owned(view)
		if view.Index >= index && owned == 0 {
			return true
		}
		if owned < least {
			least, left = owned, releaseTimeout
		}
		select {
		case <-view.Next():
		case <-ticker.C:
			if !k.acts() {
				left -= checkEvery
			}
		case <-ctx.Done():
			return false
		}
	}
	return false
}

// acts reports whether the service may still act for any chain.
func (k *Keeper) acts() bool {
	k.mu.RLock()
	defer k.mu.RUnlock()
	for _, c := range k.calls {
		if c.live {
			return true
		}
	}
	return false
}

// handsOver reports whether this process has been asked for everything that it owns.
func (k *Keeper) handsOver(view *fsm.View) bool {
	all, process := true, k.cfg.Incarnation()
	view.OwnedOn(k.cfg.Node).Ascend("", func(chain placement.ChainID, _ struct{}) bool {
		o := view.Owner(chain)
		all = o.Incarnation != process || o.Yielding != ""
		return all
	})
	return all
}

// await waits until the local state is as wanted, or ctx ends.
func (k *Keeper) await(ctx context.Context, wanted func(*fsm.View) bool) {
	for view := k.cfg.View(); !wanted(view); view = k.cfg.View() {
		select {
		case <-view.Next():
		case <-ctx.Done():
			return
		}
	}
}

// owned returns how many chains of this process the state still lists.
func (k *Keeper) owned(view *fsm.View) int {
	if view.Leases == nil {
		return 0
	}
	lease, _ := view.Leases.Get(k.cfg.Incarnation())
	return lease.Chains
}
