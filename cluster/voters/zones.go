package voters

import (
	"fmt"
	"maps"
	"slices"
)

// zonesMin is how many zones it takes to survive the loss of any one.
const zonesMin = 3

// zoneCounts counts servers by their zones.
type zoneCounts map[string]int

// maxZoneTolerantVoters returns the largest odd number of voters, up to the limit, that can be chosen from
// these servers so that no zone has a majority. It returns 0 if there is no such number.
func (z zoneCounts) maxZoneTolerantVoters(limit int) int {
	// Only the largest zone limits the size: the other zones must form a majority without it.
	all, largest := 0, 0
	for _, zone := range slices.Sorted(maps.Keys(z)) {
		all += z[zone]
		largest = max(largest, z[zone])
	}
	size := roundDownToOdd(min(limit, all, 2*(all-largest)))
	if len(z) < zonesMin || size < zonesMin {
		return 0
	}
	return size
}

// setTarget sets the desired number of voters. It relies only on the standbys that can take a vote
// at once, so that a change is not begun unless it can be completed.
func (p *plan) setTarget() {
	members := 0
	all := zoneCounts{}       // servers that vote or may vote
	preferred := zoneCounts{} // voters, and the standbys that may become additional voters
	usable := zoneCounts{}    // voters, and the standbys that may replace a voter
	healthy := zoneCounts{}   // the usable servers that are healthy and may vote
	for _, s := range p.servers {
		if !s.Member || s.Remove != "" || (!s.Voter && s.Unfit != "") {
			continue
		}
		members++
		all[s.Zone]++
		if !s.Voter && !p.mayPromote(s) {
			continue
		}
		if s.Voter || !s.isLastResort() {
			preferred[s.Zone]++
		}
		if s.Voter || !s.LastResort || p.voterCount%2 == 0 {
			usable[s.Zone]++
			if s.Healthy && s.Unfit == "" {
				healthy[s.Zone]++
			}
		}
	}
	p.targetVoters = max(roundDownToOdd(min(p.input.MaxVoters, members)), p.input.Floor, 1)
	if p.targetVoters < zonesMin || len(all) < zonesMin {
		return
	}
	present := min(p.targetVoters, max(roundDownToOdd(p.voterCount+1), zonesMin))
	unknown := func(s Server) bool { return s.Member && s.Voter && s.Unannounced && s.Remove == "" }
	if len(healthy) < zonesMin || slices.ContainsFunc(p.servers, unknown) {
		p.targetVoters = present // until the third zone is back, or the zones of all voters are known
		return
	}
	p.canSurviveZoneLoss = true
	p.targetVoters = max(preferred.maxZoneTolerantVoters(p.targetVoters), usable.maxZoneTolerantVoters(present))
}

// isZoneMajority reports whether a zone's votes are a majority of the given number of voters. It is always
// false unless canSurviveZoneLoss is set, because only then does the plan try to avoid such a majority.
func (p *plan) isZoneMajority(votes, size int) bool { return p.canSurviveZoneLoss && votes > size/2 }

// spreadOverZones moves a vote to a zone with fewer voters: it promotes a standby there, and demoteExcess then
// demotes a voter in the zone with the most. The move is urgent only if one zone has a majority. Otherwise it
// waits until all voters are healthy, and promotes no slow standby. Of two zones, a preferred one also gets the
// odd vote.
func (p *plan) spreadOverZones() (Change, bool) {
	if p.voterCount != p.targetVoters || p.voterCount%2 == 0 {
		return Change{}, false
	}
	// A voter in maintenance should keep its vote, but demoteExcess would pick it.
	isVoterAway := slices.ContainsFunc(p.servers, func(s Server) bool { return s.Voter && s.Away })
	for _, standby := range p.standbys {
		for _, s := range p.servers {
			if !s.Member || !s.Voter || s.ID == p.input.Leader || s.Remove != "" || standby.LastResort {
				continue
			}
			from, to := p.votersByZone[s.Zone], p.votersByZone[standby.Zone]
			needed := p.isZoneMajority(from, p.voterCount)
			harmless := p.healthyVoters == p.voterCount && !standby.Slow
			getsOddVote := standby.PreferredZone && !isVoterAway && from > to && from+to == p.voterCount
			if (from > to+1 || getsOddVote) && (needed || harmless) {
				reason := fmt.Sprintf("zone %q has %d voters, zone %q has %d", s.Zone, from, standby.Zone, to)
				return Change{Promote, standby.ID, reason}, true
			}
		}
	}
	return Change{}, false
}
