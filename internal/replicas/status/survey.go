package status

import (
	"maps"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/replicas/primaries"
	"github.com/holdfast-cluster/holdfast/placement"
)

// examplesMax is how many chains of a kind the status names.
const examplesMax = 4

// settleTime is how long replicas may take to connect to a new primary before the status reports them.
const settleTime = 5 * time.Second

// Survey adds up chains. Use [Known.Survey].
type Survey struct {
	Status api.ReplicationStatus
	Nodes  map[placement.NodeID]NodeSurvey // of the nodes with a member
}

// NodeSurvey adds up the members on one node.
type NodeSurvey struct {
	Lag          time.Duration // the largest
	Empty        int           // without a position
	Disconnected int           // not connected to a primary that leads
}

// Survey examines chains, which are sorted by id. It skips those without acks.
func (k Known) Survey(v *placement.View, chains []placement.ChainID) Survey {
	s := Survey{Nodes: map[placement.NodeID]NodeSurvey{}}
	s.Status.Needed = map[string]string{}
	for _, id := range chains {
		if c := k.Of(v, v.Chain(id)); c != nil {
			s.addChain(c)
			s.addMembers(c)
			s.addHealth(c)
			s.addFilling(c)
		}
	}
	return s
}

func (s *Survey) addChain(c *Chain) {
	s.Status.Chains++
	why := c.WhyNoWrites()
	switch {
	case why == "":
		return
	case !c.owner.Vacant():
		add(&s.Status.NoWrites, c, why, c.owner.Node)
	case len(c.set.Members) > 0 || c.set.Doubted: // else it waits for its first copies
		var missing []placement.NodeID
		for i := range c.copies {
			if x := &c.copies[i]; (x.member || c.set.Doubted) && c.mayReturn(x) {
				missing = append(missing, x.node)
			}
		}
		add(&s.Status.Sealing, c, c.known.WhyVacant(c.view, c.Chain), missing...)
	}
	if c.view.CopyHealth(c.Chain) == placement.HealthHealthy {
		s.Status.Unwritable++
	}
}

func (s *Survey) addMembers(c *Chain) {
	settled := c.leading() != nil && c.known.Now.Sub(c.owner.Since) >= settleTime
	troubled := map[fault][]*copyState{}
	for i := range c.copies {
		x := &c.copies[i]
		if !x.member {
			continue
		}
		if s.Status.Needed[string(x.node)] == "" {
			if why := c.WhyNeeded(x.node); why != "" {
				s.Status.Needed[string(x.node)] = why
			}
		}
		n := s.Nodes[x.node]
		if x.lag != nil {
			n.Lag = max(n.Lag, x.lag.Time)
		} else if settled && x.node != c.owner.Node && c.Wanted(x.node) {
			n.Disconnected++
		}
		if x.standing != nil && x.standing.Position == nil && !primaries.IsStarting(x.standing) {
			n.Empty++
		}
		s.Nodes[x.node] = n
		// A node that is down has a finding of its own, and a copy that comes or goes is no fault.
		if settled && c.Wanted(x.node) && !c.filling(x.node) && !c.view.Node(x.node).Absent() {
			troubled[x.kind()] = append(troubled[x.kind()], x)
		}
	}
	for _, kind := range slices.Sorted(maps.Keys(troubled)) {
		var nodes []placement.NodeID
		for _, x := range troubled[kind] {
			nodes = append(nodes, x.node)
		}
		switch why := troubled[kind][0].why; kind {
		case lagging:
			add(&s.Status.Lagging, c, why, nodes...)
		case detached:
			add(&s.Status.Disconnected, c, why, nodes...)
		case empty:
			add(&s.Status.Empty, c, why, nodes...)
		default:
		}
	}
}

// kind returns the fault under which the status counts a copy.
func (x *copyState) kind() fault {
	if x.fault == silent || x.fault == failing {
		return detached
	}
	return x.fault
}

func add(to *api.Affected, c *Chain, why string, nodes ...placement.NodeID) {
	if to.Chains++; to.Chains == 1 {
		to.Why = why
	}
	if to.Chains <= examplesMax {
		to.Examples = append(to.Examples, string(c.ID))
	}
	for _, node := range nodes {
		if i, found := slices.BinarySearch(to.Nodes, string(node)); !found {
			to.Nodes = slices.Insert(to.Nodes, i, string(node))
		}
	}
}
