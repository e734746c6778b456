package membership

// This file lets a node discover servers that run release 0.5.0 or older. Newer nodes find each other by
// gossip, but an older node neither starts nor accepts gossip before it is a member.
//
// So each pledge request and answer also lists the servers that its sender has heard from. A node of this release
// passes such lists on, too, because it may be the only link between two older ones.

import (
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/pledge"
)

// recordReportedServers records the servers that a peer has listed in a pledge request or answer.
func (b *bootstrapper) recordReportedServers(known []pledge.Server) {
	if !b.lobby.NoFallback {
		b.discovered.addReported(known)
	}
}

// addReported records the servers that a peer has heard from.
func (d *discoveredServers) addReported(known []pledge.Server) {
	now := time.Now()
	for _, s := range known[:min(len(known), pledgeCallsMax)] {
		d.record(d.reportedByPeers, s, now)
	}
}

// recentContacts returns the servers that contacted this node recently, limited to what fits in
// one call.
func (d *discoveredServers) recentContacts(now time.Time) []pledge.Server {
	add := pruneAndListRecent(d.contacts, now)
	return add[:min(len(add), pledgeCallsMax)]
}

// allRecent returns the recent contacts, and the servers that were only reported.
func (d *discoveredServers) allRecent(now time.Time) []pledge.Server {
	all := pruneAndListRecent(d.contacts, now)
	for _, s := range pruneAndListRecent(d.reportedByPeers, now) {
		if _, ok := d.contacts[s.Instance]; !ok {
			all = append(all, s)
		}
	}
	return all
}
