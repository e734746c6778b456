package membership

// This file has the discovery of the releases up to 0.5.0. It is only a fallback for them: new nodes find each other by
// gossip, but an older node neither starts nor accepts gossip before it is a member.
//
// So each pledge request and answer also lists the servers that its sender has heard from. A node of this release
// passes such lists on, too, because it may be the only link between two older ones.

import (
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/pledge"
)

// recordReported records the servers that a peer has listed in a pledge request or answer.
func (b *bootstrapper) recordReported(known []pledge.Server) {
	if !b.lobby.NoFallback {
		b.seen.addReported(known)
	}
}

// addReported records the servers that a peer has heard from.
func (d *discovered) addReported(known []pledge.Server) {
	now := time.Now()
	for _, s := range known[:min(len(known), callsMax)] {
		d.record(d.reported, s, now)
	}
}

// recentContacts returns the servers that contacted this node recently, limited to what fits in
// one call.
func (d *discovered) recentContacts(now time.Time) []pledge.Server {
	add := recent(d.contacts, now)
	return add[:min(len(add), callsMax)]
}

// all returns the recent contacts, and the servers that were only reported.
func (d *discovered) all(now time.Time) []pledge.Server {
	all := recent(d.contacts, now)
	for _, s := range recent(d.reported, now) {
		if _, ok := d.contacts[s.Instance]; !ok {
			all = append(all, s)
		}
	}
	return all
}
