package keeper

import (
	"context"
	"math"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/sys/chans"
)

// Stop gives everything back while Run still runs. The cluster is asked to choose the next owners
// first, so that they start with the release. Then the service has Config.StopTimeout to yield. Stop
// returns once the cluster knows and callers have had time to learn it, or when ctx ends. If no leader answers,
// it waits only for the service, and then releaseTimeout. Further calls wait for the first one.
func (k *Keeper) Stop(ctx context.Context) {
	k.mu.Lock()
	again := k.stopping
	k.stopping = true // from now on, it gives back what it gets
	k.mu.Unlock()
	if again {
		select {
		case <-k.stopped:
		case <-ctx.Done():
		}
		return
	}
	defer close(k.stopped)
	if !k.cfg.Session.Stop(ctx) || ctx.Err() != nil {
		return
	}
	k.askAll()
	if !k.awaitLeft(ctx) || !k.cfg.Linger {
		return
	}
	select {
	case <-time.After(linger):
	case <-ctx.Done():
	}
}

func (k *Keeper) askAll() {
	timeout := DefaultStopTimeout
	if k.cfg.StopTimeout != nil {
		timeout = k.cfg.StopTimeout()
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for p := range k.waits {
		k.release(p, Release{})
	}
	for _, p := range k.calls {
		if p.live {
			p.stopped = !p.asked
			k.ask(p, timeout)
		}
	}
}

// awaitLeft waits until the cluster lists nothing for the process. Once the service has yielded, it
// gives up when no chain was given back for releaseTimeout: the process may end then, because nothing
// acts for the chains any more.
func (k *Keeper) awaitLeft(ctx context.Context) bool {
	ticker := time.NewTicker(checkEvery)
	defer ticker.Stop()
	least := math.MaxInt
	for patience := releaseTimeout; patience > 0; {
		select {
		case <-k.left:
			return true
		case <-k.aborted:
			return false
		case <-ctx.Done():
			patience = 0
		case <-ticker.C:
			k.mu.RLock()
			listed, acts := len(k.listed), len(k.calls) > len(k.over)
			k.mu.RUnlock()
			if listed < least || acts {
				least, patience = listed, releaseTimeout
			}
			patience -= checkEvery
		}
	}
	if !chans.Closed(k.aborted) {
		k.cfg.Logger.Warn("the owned chains were not given back: they get another owner when the lease has expired")
	}
	return false
}

// Abort ends the contexts of all calls. From then on, the keeper starts nothing and gives nothing back.
func (k *Keeper) Abort() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if chans.Closed(k.aborted) {
		return
	}
	close(k.aborted)
	if k.timer != nil {
		k.timer.Stop()
	}
	clear(k.waits)
	for _, p := range k.calls {
		if p.live {
			k.finish(p)
		}
	}
	k.noteQuiet()
}

func (k *Keeper) noteQuiet() {
	if len(k.calls) == 0 {
		close(k.quiet)
	}
}

// awaitCalls waits a moment for the service, after Abort.
func (k *Keeper) awaitCalls() {
	select {
	case <-k.quiet:
	case <-time.After(endTimeout):
		k.cfg.Logger.Warn("the service ignores the end of its context", "chains", k.Stuck())
	}
}
