package gossip

import (
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/holdfast-cluster/holdfast/internal/sys/chans"
)

// delegates implements the callbacks of memberlist, which usually holds its lock during
// the call.
type delegates struct{ g *Gossip }

// NodeMeta returns what this node announces about itself.
func (d delegates) NodeMeta(int) []byte {
	d.g.mu.Lock()
	defer d.g.mu.Unlock()
	return d.g.meta
}

// NotifyMsg handles a broadcast message.
func (d delegates) NotifyMsg(message []byte) { d.g.cfg.Piggyback.Receive(message) }

// GetBroadcasts returns messages that fit into the free space of a packet. For an otherwise empty packet
// it usually returns none. memberlist then skips the packet, and the messages travel with later probes.
func (d delegates) GetBroadcasts(overhead, limit int) [][]byte {
	if !d.g.shouldAddBroadcasts(limit, d.g.broadcasts.NumQueued()) {
		return nil
	}
	return d.g.broadcasts.GetBroadcasts(overhead, limit)
}

// LocalState returns this node's data for a push/pull exchange.
func (d delegates) LocalState(bool) []byte { return d.g.cfg.Piggyback.State() }

// MergeRemoteState handles the other node's data from a push/pull exchange.
func (d delegates) MergeRemoteState(state []byte, _ bool) {
	d.g.cfg.Piggyback.MergeState(state)
}

// AckPayload returns the payload of the answer to a probe.
func (d delegates) AckPayload() []byte { return d.g.cfg.Piggyback.PingPayload() }

// NotifyPingComplete handles the payload of the answer to a probe.
func (d delegates) NotifyPingComplete(n *memberlist.Node, rtt time.Duration, payload []byte) {
	d.g.cfg.Piggyback.PingDone(n.Name, rtt, payload)
}

// NotifyJoin records a new member.
func (d delegates) NotifyJoin(n *memberlist.Node) { d.recordMember(n, true) }

// NotifyUpdate records a member's new metadata.
func (d delegates) NotifyUpdate(n *memberlist.Node) { d.recordMember(n, true) }

// NotifyLeave records that a member failed or left.
func (d delegates) NotifyLeave(n *memberlist.Node) { d.recordMember(n, false) }

// NotifyAlive refuses nodes of another cluster.
func (d delegates) NotifyAlive(n *memberlist.Node) error {
	if n.Name == d.g.cfg.NodeID {
		return nil
	}
	return d.checkSameCluster(n)
}

// NotifyMerge refuses to join a node that knows nodes of another cluster.
func (d delegates) NotifyMerge(peers []*memberlist.Node) error {
	for _, n := range peers {
		if err := d.checkSameCluster(n); err != nil {
			return err
		}
	}
	return nil
}

// NotifyConflict warns that two nodes use one name. memberlist keeps the first
// while it is alive.
func (d delegates) NotifyConflict(existing, other *memberlist.Node) {
	if d.g.recordAddressClaim(existing, other) {
		return
	}
	d.warnOnce(other.Name, fmt.Sprintf("node id %s is used by two nodes: %s and %s; the second is refused: give each node its own id", existing.Name, hostPort(existing), hostPort(other)))
}

func (d delegates) checkSameCluster(n *memberlist.Node) error {
	_, hash, err := decodeMeta(n.Meta)
	if err == nil {
		d.g.mu.Lock()
		own := d.g.clusterHash
		d.g.mu.Unlock()
		if hash == own || hash == (ClusterHash{}) || own == (ClusterHash{}) {
			return nil
		}
		err = fmt.Errorf("gossip: node %s at %s belongs to another cluster with the same name: check --join", n.Name, hostPort(n))
	}
	d.warnOnce(n.Name, err.Error())
	return err
}

// warnOnce logs a warning that would otherwise be repeated with every packet.
func (d delegates) warnOnce(about, text string) {
	if d.g.shouldLog(about, text) {
		d.g.cfg.Logger.Warn(text, "node", about)
	}
}

// loggedWarningsMax limits the map of logged warnings.
const loggedWarningsMax = 1024

// shouldLog reports whether a warning should be logged: it differs from the last one about
// the subject, and the log budget allows it.
func (g *Gossip) shouldLog(about, text string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.lastWarnings[about] == text {
		return false
	}
	if text != "" {
		if ok, _ := g.logBudget.allowWarning(); !ok {
			return false
		}
	}
	if len(g.lastWarnings) >= loggedWarningsMax {
		clear(g.lastWarnings)
	}
	g.lastWarnings[about] = text
	return true
}

// recordMember copies memberlist's data about a node, because the pointer must not be kept after the callback.
func (d delegates) recordMember(n *memberlist.Node, alive bool) {
	meta, hash, err := decodeMeta(n.Meta)
	if err != nil {
		return // checkSameCluster has already refused this node
	}
	m := Member{ID: n.Name, Gossip: hostPort(n), Meta: meta, Hash: hash, Alive: alive, Since: time.Now()}
	d.g.mu.Lock()
	old := d.g.members[m.ID]
	switch {
	case old.Alive == m.Alive && old.ID != "":
		m.Since = old.Since
	case alive:
		d.g.aliveCount.Add(1)
	case old.Alive:
		d.g.aliveCount.Add(-1)
	}
	d.g.members[m.ID] = m
	if alive {
		delete(d.g.lastWarnings, m.ID)
		delete(d.g.addressClaims, m.ID)
	} else if _, claimed := d.g.addressClaims[m.ID]; claimed {
		chans.Signal(d.g.memberMoved)
	}
	d.g.mu.Unlock()
	chans.Signal(d.g.membersChanged)
}

func hostPort(n *memberlist.Node) string {
	return net.JoinHostPort(n.Addr.String(), strconv.Itoa(int(n.Port)))
}
