package nodesession

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/keeper"
	"github.com/holdfast-cluster/holdfast/internal/sys/chans"
	"github.com/holdfast-cluster/holdfast/placement"
)

// releaseMax is how many chains are released in one call. That many fit even with the longest ids.
const releaseMax = 2048

// Release implements [keeper.Session].
func (s *Session) Release(r keeper.Release) {
	s.outbox.add(fsm.Release{Chain: r.Chain, Token: r.Token, Failed: r.Failed, Ending: s.ending(r)})
}

func (s *Session) ending(r keeper.Release) fsm.Ending {
	switch {
	case !r.Started || s.seen.Load().FeatureLevel < feature.Unsaved:
		return ""
	case r.Interrupted && s.seen.Load().FeatureLevel >= feature.GiveWay:
		return fsm.EndingInterrupted
	case !r.Finished:
		return fsm.EndingAborted
	case r.Stopped:
		return fsm.EndingStopped
	}
	return fsm.EndingYielded
}

// sendReleases sends released chains to the leader until ctx ends. It repeats each release until the
// replicated state shows it.
func (s *Session) sendReleases(ctx context.Context) {
	retry := time.NewTicker(retryEvery)
	defer retry.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.outbox.added:
		case <-retry.C:
			s.outbox.markAllUnsent()
		}
		for list := s.outbox.take(s.isListed); len(list) > 0 && ctx.Err() == nil; list = s.outbox.take(s.isListed) {
			asking, cancel := context.WithTimeout(ctx, askTimeout)
			err := s.node.Release(asking, list)
			cancel()
			if err != nil {
				s.log.Debug("cannot give chains back yet", "chains", len(list), "error", err)
				wait.Sleep(ctx, askRetry)
				s.outbox.markAllUnsent()
			}
		}
	}
}

// isListed reports whether the replicated state still shows the released chain as owned under the same token.
func (s *Session) isListed(r fsm.Release) bool {
	o := s.seen.Load().Owner(r.Chain)
	return !o.Vacant() && o.Token == r.Token
}

// outbox holds the releases that the replicated state does not show yet.
type outbox struct {
	mu     sync.Mutex
	items  map[placement.ChainID]fsm.Release
	unsent map[placement.ChainID]fsm.Release // the subset of items to send now
	added  chan struct{}                     // size 1
}

func newOutbox() outbox {
	return outbox{
		items: map[placement.ChainID]fsm.Release{}, unsent: map[placement.ChainID]fsm.Release{},
		added: make(chan struct{}, 1),
	}
}

func (o *outbox) add(r fsm.Release) {
	o.mu.Lock()
	if r.Token > o.items[r.Chain].Token { // an earlier call of Own may return last
		o.items[r.Chain], o.unsent[r.Chain] = r, r
	}
	o.mu.Unlock()
	chans.Signal(o.added)
}

// take returns releases for the next call, and drops those that are no longer listed.
func (o *outbox) take(listed func(fsm.Release) bool) []fsm.Release {
	o.mu.Lock()
	defer o.mu.Unlock()
	var list []fsm.Release
	for chain, r := range o.unsent {
		delete(o.unsent, chain)
		if !listed(r) {
			delete(o.items, chain)
		} else if list = append(list, r); len(list) == releaseMax {
			break
		}
	}
	return list
}

// markAllUnsent queues all releases to be sent again.
func (o *outbox) markAllUnsent() {
	o.mu.Lock()
	defer o.mu.Unlock()
	maps.Copy(o.unsent, o.items)
}
