package gossip

import (
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/holdfast-cluster/holdfast/transport"
)

// joinsPerRoundMax limits the join attempts in one round of rejoin. A single successful join merges the
// member lists of both sides, so a node need not dial every missing node.
const joinsPerRoundMax = 8

// liveLookupsMax is how many names of live members are looked up in one round. With all of them, the load on the name
// server would grow with the square of the cluster's size.
const liveLookupsMax = 8

// rejoin contacts some of the missing nodes every few seconds, because memberlist itself
// never contacts a dead member. A member that has moved is contacted as soon as its old
// address is dead.
func (g *Gossip) rejoin(ctx context.Context, list *memberlist.Memberlist, wire *portTransport) {
	for ctx.Err() == nil {
		missing := g.missingAddresses(ctx, wire.ownAddress.String())
		rand.Shuffle(len(missing), func(i, j int) { missing[i], missing[j] = missing[j], missing[i] })
		missing = append(g.takeMovedAddresses(), missing...)
		var tries sync.WaitGroup
		for _, address := range missing[:min(len(missing), joinsPerRoundMax)] {
			tries.Go(func() { g.join(ctx, list, address) })
		}
		tries.Wait()
		if g.discovered != nil {
			g.discovered.SetTried()
		}
		g.forgetDeadMembers(time.Now())
		pause := g.cfg.Timing.Rejoin + rand.N(g.cfg.Timing.Rejoin/2+1)
		if len(g.aliveAddresses()) < 2 {
			pause /= 4 // retry sooner while alone
		}
		select {
		case <-time.After(pause):
		case <-g.memberMoved:
		case <-ctx.Done():
		}
	}
}

func (g *Gossip) join(ctx context.Context, list *memberlist.Memberlist, address string) {
	if ctx.Err() != nil {
		return
	}
	_, err := list.Join([]string{address})
	switch {
	case ctx.Err() != nil:
	case err != nil && isOtherCluster(err.Error()):
		if g.shouldLog(address, "other cluster") {
			g.cfg.Logger.Warn("the address belongs to another cluster: check --cluster and --join", "address", address, "error", oneLine(err))
		}
	case err != nil && g.shouldLog(address, err.Error()):
		g.cfg.Logger.Info("cannot join yet, retrying", "address", address, "error", oneLine(err))
	case err == nil:
		g.shouldLog(address, "")
		g.cfg.Logger.Debug("joined", "address", address)
	}
}

// isOtherCluster reports whether a join failed because the address belongs to another
// cluster. memberlist only preserves the text of an error.
func isOtherCluster(text string) bool {
	return strings.Contains(text, "("+transport.CodeWrongClusterName+")") || strings.Contains(text, "("+transport.CodeWrongClusterID+")")
}

// oneLine returns the text of an error from memberlist, which may have several lines, as
// one line.
func oneLine(err error) string {
	many, ok := err.(interface{ WrappedErrors() []error })
	if !ok {
		return err.Error()
	}
	var texts []string
	for _, one := range many.WrappedErrors() {
		texts = append(texts, one.Error())
	}
	return strings.Join(texts, "; ")
}

// knownAddresses calls Config.Known, which need not be safe for concurrent use and may reuse its result.
func (g *Gossip) knownAddresses() []string {
	g.knownMu.Lock()
	defer g.knownMu.Unlock()
	return slices.Clone(g.cfg.Known())
}

// missingAddresses returns the addresses (ip:port) of seeds, known nodes and former members that
// do not belong to a live member.
func (g *Gossip) missingAddresses(ctx context.Context, own string) []string {
	wanted := append(slices.Clone(g.cfg.Seeds), g.knownAddresses()...)
	for _, m := range g.Members() {
		// In the lobby, dead nodes are not contacted again. An unrelated node may have the address by now, and
		// without a cluster id this node could not recognize it as a stranger.
		if !m.Alive && g.discovered == nil {
			wanted = append(wanted, m.Gossip)
		}
	}
	slices.Sort(wanted)
	living := g.aliveAddresses()
	var missing []string
	for _, name := range g.namesToResolve(slices.Compact(wanted), living) {
		addresses, err := g.cfg.Network.Resolve(ctx, name)
		g.resolvedNames[name] = addresses
		if err != nil {
			if ctx.Err() == nil && g.shouldLog(name, err.Error()) {
				g.cfg.Logger.Info("cannot resolve the address, retrying", "address", name, "error", err)
			}
			continue
		}
		for _, address := range addresses {
			if address != own && !living[address] && !isOwnAlias(name, address, g.cfg.Mux.AdvertiseAddr()) {
				missing = append(missing, address)
			}
		}
	}
	slices.Sort(missing)
	return slices.Compact(missing)
}

// namesToResolve chooses the host names to look up in this round. It returns every name that is not known
// to belong to a live member. It adds a random few names of live members, whose addresses may change too.
// It also drops the cached addresses of names that are no longer wanted.
func (g *Gossip) namesToResolve(wanted []string, living map[string]bool) []string {
	last := g.resolvedNames
	g.resolvedNames = make(map[string][]string, len(wanted))
	gossipOf := map[string]string{}
	for _, m := range g.Members() {
		gossipOf[m.Meta.Node] = m.Gossip
	}
	var due, live []string
	for _, name := range wanted {
		addresses := last[name]
		g.resolvedNames[name] = addresses
		address, isMember := gossipOf[name]
		if !isMember && len(addresses) == 1 {
			address = addresses[0] // a seed may be another name of a member
		}
		if living[address] && slices.Contains(addresses, address) {
			live = append(live, name)
		} else {
			due = append(due, name)
		}
	}
	rand.Shuffle(len(live), func(i, j int) { live[i], live[j] = live[j], live[i] })
	return append(due, live[:min(len(live), liveLookupsMax)]...)
}

// aliveAddresses returns the addresses of live members, including this node.
func (g *Gossip) aliveAddresses() map[string]bool {
	living := map[string]bool{}
	for _, m := range g.Members() {
		if m.Alive {
			living[m.Gossip] = true
		}
	}
	return living
}

// forgetDeadMembers removes members that have not been alive for deadMemberTTL.
func (g *Gossip) forgetDeadMembers(now time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for id, m := range g.members {
		if !m.Alive && now.Sub(m.Since) > deadMemberTTL {
			delete(g.members, id)
		}
	}
}
