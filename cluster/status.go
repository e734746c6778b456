package cluster

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/consensus"
	"github.com/holdfast-cluster/holdfast/cluster/leader"
	"github.com/holdfast-cluster/holdfast/cluster/membership"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/sys/beat"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Status is a node's view of itself and of raft at one moment.
type Status struct {
	consensus.Status
	Node        placement.NodeID
	Instance    string
	ClusterID   string // "" until the node is a member
	Ready       bool   // the node has applied all entries committed before this process registered
	Incarnation placement.Incarnation
	// Behind says how far the node is behind the leader, if it is not Ready yet or has fallen
	// behind again. It is "" while the node keeps up, or knows of nothing that it lacks.
	Behind string
	// CutOff explains which broken connection to the leader (raft or RPC) keeps the node from serving
	// requests. It is "" if both work.
	CutOff string
}

// Status returns the current status. It never blocks.
func (n *Node) Status() Status {
	ready, behind := n.readiness.get()
	return Status{
		Status: n.consensus.Status(), Node: n.cfg.Node, Instance: n.member.Instance(), ClusterID: n.member.ClusterID(),
		Ready: ready, Incarnation: n.member.Incarnation(), Behind: behind, CutOff: n.linkChecker.CutOff(),
	}
}

// JoinStatus returns why this node is not in a cluster yet, or nil if it is.
func (n *Node) JoinStatus() *membership.JoinStatus { return n.member.JoinStatus() }

// Incarnation returns the incarnation of this process, or 0 before it has announced itself.
func (n *Node) Incarnation() placement.Incarnation { return n.member.Incarnation() }

// LeaderTime returns the current cluster time, or Never if this node does not lead.
func (n *Node) LeaderTime() placement.Time { return n.leader.Now() }

// ClusterTime returns this node's estimate of the current cluster time. While there is a leader, the
// estimate is accurate to 2 s. It is never earlier than the time of the given view.
func (n *Node) ClusterTime(view *fsm.View) placement.Time { return n.leader.ClusterTime(view) }

// ServiceHealth returns whether the service of a node is not running, and how many of its calls of
// Config.Own still run although their context was cancelled. Only the leader knows this.
func (n *Node) ServiceHealth(node *placement.Node) (down bool, stuck int) {
	last := n.leader.LastRenewal(node)
	return last.Down, last.Stuck
}

// Peer is a server of the raft configuration and the result of the leader's last
// successful probe.
type Peer struct {
	Server
	Leader   bool
	Known    bool          // whether Match and Answered are set: only the leader probes
	Match    uint64        // index of the last entry in its log
	Answered time.Duration // time since the probe was answered
}

// Peers returns the servers of the raft configuration.
func (n *Node) Peers() []Peer { return raftPeers(n.consensus, n.leader) }

func raftPeers(raft *consensus.Runtime, lead *leader.Loop) []Peer {
	status, view := raft.Status(), raft.View()
	peers := make([]Peer, 0, len(status.Servers))
	for _, s := range status.Servers {
		p := Peer{Server: s, Leader: status.Leader != nil && status.Leader.Instance == s.Instance}
		if node := view.Node(s.Node); node != nil {
			p.Match, p.Answered, p.Known = lead.Progress(node)
		}
		peers = append(peers, p)
	}
	return peers
}

// Heard returns the nodes that are alive according to gossip, including this one. It also works without a
// leader.
func (n *Node) Heard() []placement.NodeID {
	var alive []placement.NodeID
	for _, m := range n.gossip.Members() {
		if m.Alive {
			alive = append(alive, placement.NodeID(m.ID))
		}
	}
	return alive
}

// LeaderChanged returns a channel that is closed when the leader or the term may have
// changed. To miss no change, call it before [Node.Status].
func (n *Node) LeaderChanged() <-chan struct{} { return n.consensus.LeaderChanged() }

// leaderPollEvery is how often WaitLeader polls, in case it is not notified.
const leaderPollEvery = 100 * time.Millisecond

// WaitLeader waits until a leader's first entry of its term has been applied on this
// node.
func (n *Node) WaitLeader(ctx context.Context) (Leader, error) {
	for {
		changed, view := n.consensus.LeaderChanged(), n.View()
		if l := n.consensus.Leader(); l != nil {
			self := l.Instance == n.member.Instance()
			if self && n.consensus.IsLeader() || !self && view.Term == n.consensus.Raft().CurrentTerm() {
				return *l, nil
			}
		}
		timer := time.NewTimer(leaderPollEvery)
		select {
		case <-ctx.Done():
			timer.Stop()
			return Leader{}, fmt.Errorf("no known leader: %w", ctx.Err())
		case <-changed:
		case <-view.Next():
		case <-timer.C: // a node that is not running notifies nobody
		}
		timer.Stop()
	}
}

// gaugeUpdater sets the metrics that describe the node at present.
type gaugeUpdater struct {
	core
	readiness *readiness
	metrics   *Metrics
}

// Update intervals of the gauges.
const (
	gaugesEvery       = time.Second
	gaugesIntervalMin = 100 * time.Millisecond // limits how often changes of the view cause an update
)

// run updates the gauges until ctx ends.
func (g gaugeUpdater) run(ctx context.Context) error {
	m := g.metrics
	for {
		view, leaders, raft := g.consensus.View(), g.consensus.LeaderChanged(), g.consensus.Status()
		m.Leader.Set(0)
		if raft.IsLeader {
			m.Leader.Set(1)
		}
		m.Term.Set(float64(raft.Term))
		m.AppliedIndex.Set(float64(view.Index))
		m.Revision.Set(float64(view.Revision))
		m.Heartbeat.Set(g.consensus.Heartbeat().Seconds())
		write, timer := g.consensus.WorstDelays()
		m.WorstWriteSeconds.Set(write.Seconds())
		m.WorstLagSeconds.Set(timer.Seconds())
		m.Chains.Set(float64(view.Chains.Len()))
		m.Nodes.Set(float64(view.Nodes.Len()))
		owned := 0
		if view.Owners != nil {
			owned = view.Owners.Len()
		}
		m.Owned.Set(float64(owned))
		vacant := float64(view.OwnedOn("").Len())
		if owned > 0 && g.consensus.Leader() == nil {
			vacant = math.NaN()
		}
		m.Vacant.Set(vacant)
		next := view.Next()
		if ready, _ := g.readiness.get(); ready {
			next = nil
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(time.Until(beat.Next(ctx, gaugesEvery))):
		case <-leaders:
		case <-next:
			wait.Sleep(ctx, gaugesIntervalMin)
		}
	}
}

// newTelemetryGauges returns a function that sets the gauges for this node's own measurements.
func newTelemetryGauges(m *Metrics) func(placement.Sample) {
	number := func(bytes int64) float64 {
		if bytes < 0 {
			return math.NaN()
		}
		return float64(bytes)
	}
	return func(s placement.Sample) {
		m.Load.Set(s.Load)
		m.FreeBytes.Set(number(s.FreeBytes))
		m.MemoryFreeBytes.Set(number(s.MemoryFreeBytes))
	}
}
