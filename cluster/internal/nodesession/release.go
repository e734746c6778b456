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

// releasesPerCallMax is how many chains are released in one call. That many fit even with the longest ids.
const releasesPerCallMax = 2048

// Release implements [keeper.Session].
func (s *Session) Release(r keeper.Release) {
	ending := s.endingOf(r)
	if ending == fsm.EndingAborted && s.stopping.Load() {
		s.failedInStop.Store(true)
	}
	if r.Started && r.Lapsed {
		s.lostLease.Store(true)
	}
	s.outbox.add(fsm.Release{Chain: r.Chain, Token: r.Token, Failed: r.Failed, Ending: ending})
}

// HasSaved reports whether the service of a stopping node has given back all chains, and has failed no hand-over.
// A service that has lost its chains with the lease was never asked to save them.
func (s *Session) HasSaved() bool {
	return !s.Keeper.Busy() && !s.failedInStop.Load() && !s.lostLease.Load()
}

func (s *Session) endingOf(r keeper.Release) fsm.Ending {
	switch {
	case !r.Started || s.lastView.Load().FeatureLevel < feature.Unsaved:
		return ""
	case r.Interrupted && s.lastView.Load().FeatureLevel >= feature.GiveWay:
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
	retry := time.NewTicker(resendReleasesEvery)
	defer retry.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.outbox.added:
		case <-retry.C:
			s.outbox.markAllUnsent()
		}
		for list := s.outbox.take(s.isStillOwned); len(list) > 0 && ctx.Err() == nil; list = s.outbox.take(s.isStillOwned) {
			asking, cancel := context.WithTimeout(ctx, leaderCallTimeout)
			err := s.node.Release(asking, list)
			cancel()
			if err != nil {
				s.log.Debug("cannot give chains back yet", "chains", len(list), "error", err)
				wait.Sleep(ctx, callRetryDelay)
				s.outbox.markAllUnsent()
			}
		}
	}
}

// isStillOwned reports whether the replicated state still shows the released chain as owned under the same token.
func (s *Session) isStillOwned(r fsm.Release) bool {
	o := s.lastView.Load().Owner(r.Chain)
	return !o.Vacant() && o.Token == r.Token
}

// outbox holds the releases that the replicated state does not show yet.
type outbox struct {
	mu          sync.Mutex
	unconfirmed map[placement.ChainID]fsm.Release
	unsent      map[placement.ChainID]fsm.Release // the unconfirmed releases to send now
	added       chan struct{}                     // size 1
}

func newOutbox() outbox {
	return outbox{
		unconfirmed: map[placement.ChainID]fsm.Release{}, unsent: map[placement.ChainID]fsm.Release{},
		added: make(chan struct{}, 1),
	}
}

func (o *outbox) add(r fsm.Release) {
	o.mu.Lock()
	if r.Token > o.unconfirmed[r.Chain].Token { // keep the newest token: releases may arrive out of order
		o.unconfirmed[r.Chain], o.unsent[r.Chain] = r, r
	}
	o.mu.Unlock()
	chans.Signal(o.added)
}

// take returns releases for the next call, and drops those that the replicated state already shows.
func (o *outbox) take(listed func(fsm.Release) bool) []fsm.Release {
	o.mu.Lock()
	defer o.mu.Unlock()
	var list []fsm.Release
	for chain, r := range o.unsent {
		delete(o.unsent, chain)
		if !listed(r) {
			delete(o.unconfirmed, chain)
		} else if list = append(list, r); len(list) == releasesPerCallMax {
			break
		}
	}
	return list
}

// markAllUnsent queues all releases to be sent again.
func (o *outbox) markAllUnsent() {
	o.mu.Lock()
	defer o.mu.Unlock()
	maps.Copy(o.unsent, o.unconfirmed)
}
