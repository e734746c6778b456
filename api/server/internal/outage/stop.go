package outage

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/server/internal/whatif"
	"github.com/holdfast-cluster/holdfast/internal/replicas/status"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Stop is the planned stop of some nodes at the same time.
type Stop struct {
	View      *placement.View
	Nodes     []placement.NodeID // members; at least one
	Voters    Voters
	Down      placement.ServiceDown
	Databases []*status.Chain
}

// Check returns whether the nodes may stop (docs/internals/rules.md#s26).
func (s *Stop) Check() placement.StopCheck {
	var all placement.StopCheck
	left, why := s.Voters.WithoutStopped(s.View, s.Nodes...)
	all.VotersLeft = left
	for _, node := range s.Nodes {
		one := s.withoutOthers(node).CanStopService(node, s.Voters.All, s.Down)
		all.Blockers, all.Blocked = merge(all.Blockers, all.Blocked, one.Blockers, one.Blocked)
		all.ReadOnly, all.ReadOnlys = merge(all.ReadOnly, all.ReadOnlys, one.ReadOnly, one.ReadOnlys)
	}
	block := func(b placement.StopBlocker) {
		if !lists(all.Blockers, b) {
			all.Blockers = append(all.Blockers, b)
			all.Blocked++
		}
	}
	if why != "" {
		block(placement.StopBlocker{Code: placement.NoQuorum, Text: why})
	}
	if !s.inOneZone() {
		const text = "only nodes of one zone may be in maintenance at the same time"
		block(placement.StopBlocker{Code: placement.OtherZone, Text: text})
	}
	for _, c := range s.Databases {
		if why := c.WhyNeeded(s.Nodes...); why != "" {
			block(placement.StopBlocker{Code: placement.Code(api.ReplicaNeeded), Chain: c.ID, Text: why})
		}
	}
	all.Blockers = firstBlockers(all.Blockers)
	all.ReadOnly = firstBlockers(all.ReadOnly)
	return all
}

// Notes returns the risks of the stop that do not block it.
func (s *Stop) Notes(play PlayPools) (notes []string, _ error) {
	for _, c := range s.Databases {
		if *c.Spec.Acks == 0 && slices.Contains(s.Nodes, s.View.Owner(c.ID).Node) {
			const text = "chain %s has acks 0: unless its primary hands over first, its last writes may be lost"
			notes = append(notes, fmt.Sprintf(text, c.ID))
		}
		if loss := c.UnreplicatedLoss(); loss != "" && slices.Contains(s.Nodes, s.View.Owner(c.ID).Node) {
			notes = append(notes, loss)
		}
	}
	pools, err := s.poolNotes(play)
	notes = append(notes, pools...)
	return notes[:min(len(notes), placement.StopBlockersMax)], err
}

// poolNotes names the pools that may lose all their workers, or have chains that fit on none of the others.
func (s *Stop) poolNotes(play PlayPools) (notes []string, err error) {
	loss := Loss{Nodes: s.Nodes}
	lost, doubtful := loss.sessions(s.View)
	if len(lost)+len(doubtful) == 0 {
		return nil, nil
	}
	f, err := play(whatif.PoolChange{Lose: slices.Concat(lost, doubtful)})
	if err != nil {
		return nil, err
	}
	eachPool(s.View, func(p *placement.Pool) {
		w, note := loss.workers(s.View, p), ""
		switch {
		case w.atRisk() == 0:
			return
		case w.atRisk() == w.all:
			note = "may have no workers if the machine stops: " + cmp.Or(w.doubt, "they all run there")
		case f.Stopped:
			note = "has workers there, and there was no time to check that their chains fit elsewhere: " +
				"holdfast plan --lose " + string(s.Nodes[0])
		case f.After.VacantIn(p.ID).Len() > s.View.VacantIn(p.ID).Len():
			note = "may lack workers if the machine stops: " + vacancies(f, p.ID)
		case f.Braked[p.ID] > 0:
			note = "may lose many workers if the machine stops before they do" + brakeOf(f, p.ID)
		default:
			return
		}
		notes = append(notes, fmt.Sprintf("pool %s %s", p.ID, note))
	})
	return notes, nil
}

// withoutOthers returns the state in which all nodes of the stop but one are down.
func (s *Stop) withoutOthers(node placement.NodeID) *placement.View {
	if len(s.Nodes) == 1 {
		return s.View
	}
	nodes := map[placement.NodeID]*placement.Node{}
	s.View.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		nodes[id] = n
		return true
	})
	for _, id := range s.Nodes {
		if id != node {
			nodes[id] = new(*nodes[id])
			nodes[id].State = placement.NodeDead
		}
	}
	v := *s.View
	v.Nodes = placement.TableOf(nodes)
	return &v
}

func (s *Stop) inOneZone() bool {
	zone := s.View.Node(s.Nodes[0]).Zone
	differs := func(id placement.NodeID) bool { return zone == "" || s.View.Node(id).Zone != zone }
	return !slices.ContainsFunc(s.Nodes[1:], differs)
}

// merge joins two lists of first blockers. Those that are not listed may be the same, so the total is a
// lower bound.
func merge(
	a []placement.StopBlocker, allA int, b []placement.StopBlocker, allB int,
) ([]placement.StopBlocker, int) {
	both := slices.Concat(a, slices.DeleteFunc(b, func(x placement.StopBlocker) bool { return lists(a, x) }))
	return both, max(len(both), allA, allB)
}

// lists reports whether a blocker about the same chain, or else of the same kind, is listed.
func lists(list []placement.StopBlocker, b placement.StopBlocker) bool {
	return slices.ContainsFunc(list, func(x placement.StopBlocker) bool {
		return x.Chain == b.Chain && (b.Chain != "" || x.Code == b.Code)
	})
}

// firstBlockers shortens a list. The quorum comes first.
func firstBlockers(all []placement.StopBlocker) []placement.StopBlocker {
	i := slices.IndexFunc(all, func(b placement.StopBlocker) bool { return b.Code == placement.NoQuorum })
	if i > 0 {
		all = slices.Concat(all[i:i+1], all[:i], all[i+1:])
	}
	return all[:min(len(all), placement.StopBlockersMax)]
}
