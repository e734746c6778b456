package links

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/holdfast-cluster/holdfast/internal/sys/beat"
	"github.com/holdfast-cluster/holdfast/placement"
)

const (
	pingsPerCheckMax = 16 // peers in one check
	namesShownMax    = 3
)

// WatchGossip checks that gossip's packets get through, until ctx ends. memberlist hides their loss,
// because it falls back to TCP. One peer is pinged at a time, and more only if that fails.
func (c *Checker) WatchGossip(ctx context.Context) error {
	var packets uint64 // the count of received packets when the current series of failures began
	for turn := 0; beat.Wait(ctx, Every(c.cfg.State().Nodes)); turn++ {
		s, peers, was := c.cfg.State(), c.cfg.Alive(), c.gossipFault.reason()
		failedBefore := c.gossipFault.failuresInARow > 0
		if len(peers) == 0 || (!failedBefore && c.ping(ctx, peers[turn%len(peers)])) {
			c.gossipFault.clear()
			c.reportIfChanged(placement.ConditionGossip, was, "")
			continue
		}
		if c.gossipFault.failuresInARow%failedChecksMin == 0 {
			packets = c.cfg.Gossip.Packets()
		}
		switch silent := c.findSilentMajority(ctx, peers); {
		case silent == nil:
			c.gossipFault.clear()
		case s.Leader != "" && !s.Waiting: // otherwise this node does not know who is alive
			c.gossipFault.update(true, failedChecksMin, c.whyNoGossip(s, silent, c.cfg.Gossip.Packets() > packets))
		}
		c.reportIfChanged(placement.ConditionGossip, was, c.gossipFault.reason())
	}
	return nil
}

func (c *Checker) ping(ctx context.Context, p Peer) bool {
	return c.cfg.Gossip.Ping(ctx, string(p.Node), p.Address)
}

// findSilentMajority pings a sample of the peers, and returns those that do not answer. It returns nil if at
// least half of them answer, because then the fault lies with the silent peers.
func (c *Checker) findSilentMajority(ctx context.Context, peers []Peer) (silent []Peer) {
	answered := make([]bool, min(len(peers), pingsPerCheckMax))
	sample := func(i int) Peer { return peers[i*len(peers)/len(answered)] }
	var pings sync.WaitGroup
	for i := range answered {
		pings.Go(func() { answered[i] = c.ping(ctx, sample(i)) })
	}
	pings.Wait()
	for i, ok := range answered {
		if !ok {
			silent = append(silent, sample(i))
		}
	}
	if 2*len(silent) <= len(answered) {
		return nil
	}
	return silent
}

// whyNoGossip describes in which direction gossip fails. The parameter receives says that some packets
// have arrived, whether or not they could be decrypted.
func (c *Checker) whyNoGossip(s State, silent []Peer, receives bool) string {
	var names []string
	for _, p := range silent[:min(len(silent), namesShownMax)] {
		names = append(names, p.name())
	}
	who := strings.Join(names, ", ")
	if len(silent) > namesShownMax {
		who += " and others"
	}
	heard := slices.ContainsFunc(silent, func(p Peer) bool { return c.cfg.Gossip.Hears(string(p.Node)) })
	switch {
	case !heard && c.Faults().Calls == "":
		key := "it has no gossip key, and they probably have one"
		if c.cfg.Keyed {
			key = "its gossip key probably differs from theirs"
		}
		return "its gossip with " + who + " fails in both directions, over UDP and TCP: " + key
	case receives:
		return "its outbound gossip packets (UDP) to " + who + " get no answer at " + s.Address +
			", although other packets reach it"
	}
	return "no inbound gossip packets (UDP) reach it at " + s.Address + ", not even answers from " + who
}
