package findings

import (
	"fmt"
	"slices"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
	"github.com/holdfast-cluster/holdfast/placement"
)

// zoneQuorum finds a zone without which no majority of the voters is left. A cluster that lies in
// one zone, or has none, is not meant to survive that.
func (r *report) zoneQuorum() {
	voters := r.Status.Voters
	unknown := slices.ContainsFunc(voters, func(id string) bool { return r.node(id) == nil })
	if r.Status.Leader == nil || unknown || len(r.zonesOf(func(*Node) bool { return true })) < 2 {
		return
	}
	if down, spare := r.quorum(); len(voters) == 2 || (len(down) > 0 && spare <= 0) {
		return // the loss of any voter stops the cluster, which has its own finding
	}
	votes := func(n *Node) bool {
		return n.State != string(placement.NodeDead) && slices.Contains(voters, n.ID)
	}
	live, needed := len(r.names(votes)), len(voters)/2+1
	for _, zone := range r.zonesOf(votes) {
		ids := r.names(func(n *Node) bool { return n.Zone == zone && votes(n) })
		if live-len(ids) >= needed {
			continue
		}
		title := "The loss of zone " + zone + " would stop the cluster."
		if zone == "" {
			title = "The loss of the nodes without a zone would stop the cluster."
		}
		cause := fmt.Sprintf("Without %s, %d of %s would be left, and a majority is %d.",
			list(ids, "and"), live-len(ids), plural.Grouped(len(voters), "voter", "voters"), needed)
		r.add(api.SeverityNotice, "zone-quorum", title, cause, r.zoneAdvice(zone)).Nodes = ids
	}
}

// zoneAdvice returns what it takes to survive the loss of a zone.
func (in *Input) zoneAdvice(zone string) string {
	mayVote := func(n *Node) bool { return !n.NonVoter && n.Eligibility != string(placement.Drained) }
	zones := in.zonesOf(mayVote)
	missing := in.names(func(n *Node) bool {
		held := n.inMaintenance() || n.Eligibility == string(placement.Draining) ||
			n.Eligibility == string(placement.NodeQuarantined)
		return mayVote(n) && n.Zone != zone && (held || in.down(n))
	})
	switch {
	case len(zones) < 3:
		advice := "It takes voters in three zones. Add a node in a third zone."
		if len(zones) < 2 {
			advice = "It takes voters in three zones. Add a node in each of two other zones."
		}
		if barred := in.names(func(n *Node) bool { return !slices.Contains(zones, n.Zone) }); len(barred) > 0 {
			advice += " Drained nodes and those with --voter=false do not count: " + list(barred, "and") + "."
		}
		if slices.Contains(zones, "") {
			advice += " Nodes without --zone count as one zone."
		}
		return advice
	case len(missing) > 0:
		return "Bring " + list(missing, "and") + " back into service, or add a node in another zone."
	case len(in.Status.Voters) == 1:
		return "Standbys get votes ten seconds after they join. If this lasts: holdfast config set max_voters=3"
	}
	return "Votes move once the standbys have caught up. If this lasts, upgrade the leader, or see its log."
}

// zonesOf returns the sorted zones of the members that match.
func (in *Input) zonesOf(match func(*Node) bool) (zones []string) {
	for i := range in.Nodes {
		if n := &in.Nodes[i]; match(n) && !slices.Contains(zones, n.Zone) {
			zones = append(zones, n.Zone)
		}
	}
	slices.Sort(zones)
	return zones
}
