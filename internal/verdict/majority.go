package verdict

import (
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/voters"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Of two zones, one has most of the votes, and the operator relies on that zone. A hand-over at a stop can cost it the
// majority in two ways. The vote may have to go to the other zone to save the quorum. Or the whole cluster stops
// between the promotion and the demotion, and the next leader finds a tie. So the leader first records the zone in the
// state, and the voter plan prefers that zone until it has the majority again (docs/internals/rules.md#s16).

// restartMax is the longest absence that counts as a restart. Machines that stay away for longer may be retired, and
// must not take the majority back if someone starts them for a moment.
const restartMax = 15 * time.Minute

// RecordMajority returns the operation to commit before a stopping voter hands over its vote, or nil if none is needed.
func (k *Voters) RecordMajority(view *fsm.View, servers []Server, now placement.Time) *fsm.SetMajorityZone {
	if _, recorded := view.MajorityZone(); recorded || view.FeatureLevel < feature.MajorityZone {
		return nil
	}
	all := k.Input(view, servers, now).Servers
	zone, ok := majorityZone(all)
	if !ok || !slices.ContainsFunc(all, func(s voters.Server) bool { return s.Zone != zone }) {
		return nil
	}
	return &fsm.SetMajorityZone{Zone: &zone}
}

// MayForgetMajority reports whether a zone is recorded that needs no votes back. That is so if no other zone has the
// majority, or if the recorded zone has too few servers that may vote and are expected back.
func (k *Voters) MayForgetMajority(view *fsm.View, servers []Server, now placement.Time) bool {
	recorded, ok := view.MajorityZone()
	if !ok {
		return false
	}
	all := k.Input(view, servers, now).Servers
	count := countVoters(all)
	if count%2 == 0 { // a change is under way
		return false
	}
	if zone, ok := majorityZone(all); !ok || zone == recorded {
		return true
	}
	candidates := slices.DeleteFunc(all, func(s voters.Server) bool {
		return s.Zone != recorded || s.Unfit != "" || s.DeadFor > restartMax
	})
	return len(candidates) <= count/2
}

// majorityZone returns the zone that has most of the votes, if there is one.
func majorityZone(servers []voters.Server) (zone string, ok bool) {
	half := countVoters(servers) / 2
	votes := map[string]int{}
	for _, s := range servers {
		if s.Voter {
			votes[s.Zone]++
		}
		if votes[s.Zone] > half {
			return s.Zone, true
		}
	}
	return "", false
}
