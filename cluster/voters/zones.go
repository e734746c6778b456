package voters

import (
	"fmt"
	"maps"
	"slices"
)

// zonesMin is how many zones it takes to survive the loss of any one.
const zonesMin = 3

// byZone counts servers by their zones.
type byZone map[string]int

// safeSize returns the largest odd number of voters, up to limit, that can be chosen from these servers so that no
// zone has a majority. It returns 0 if there is no such number.
func (z byZone) safeSize(limit int) int {
	// Only the largest zone limits the size: the other zones must form a majority without it.
	all, largest := 0, 0
	for _, zone := range slices.Sorted(maps.Keys(z)) {
		all += z[zone]
		largest = max(largest, z[zone])
	}
	size := floorOdd(min(limit, all, 2*(all-largest)))
	if len(z) < zonesMin || size < zonesMin {
		return 0
	}
	return size
}

// setTarget sets the desired number of voters. It relies only on the standbys that can take a vote
// at once, so that a change is not begun unless it can be completed.
func (p *plan) setTarget() {
	members := 0
	all := byZone{}       // servers that vote or may vote
	preferred := byZone{} // voters, and the standbys that may become additional voters
	usable := byZone{}    // voters, and the standbys that may replace a voter
	healthy := byZone{}   // the usable servers that are healthy and may vote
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
		if s.Voter || !s.LastResort || p.voters%2 == 0 {
			usable[s.Zone]++
			if s.Healthy && s.Unfit == "" {
				healthy[s.Zone]++
			}
		}
	}
	p.target = max(floorOdd(min(p.in.MaxVoters, members)), p.in.Floor, 1)
	if p.target < zonesMin || len(all) < zonesMin {
		return
	}
	present := min(p.target, max(floorOdd(p.voters+1), zonesMin))
	unknown := func(s Server) bool { return s.Member && s.Voter && s.Unannounced && s.Remove == "" }
	if len(healthy) < zonesMin || slices.ContainsFunc(p.servers, unknown) {
		p.target = present // until the third zone is back, or the zones of all voters are known
		return
	}
	p.canSurviveZoneLoss = true
	p.target = max(preferred.safeSize(p.target), usable.safeSize(present))
}

// overloadsZone reports whether a zone with the given number of votes would have an avoidable majority. size is
// the total number of voters.
func (p *plan) overloadsZone(votes, size int) bool { return p.canSurviveZoneLoss && votes > size/2 }

// spread moves a vote to a zone with fewer voters: it promotes a standby there, and shrink then demotes a voter in
// the zone with the most. The move is urgent only if one zone has a majority. Otherwise spread waits until all
// voters are healthy, and promotes no slow standby.
func (p *plan) spread() (Change, bool) {
	if p.voters != p.target || p.voters%2 == 0 {
		return Change{}, false
	}
	for _, standby := range p.standbys {
		for _, s := range p.servers {
			if !s.Member || !s.Voter || s.ID == p.in.Leader || s.Remove != "" || standby.LastResort {
				continue
			}
			from, to := p.zones[s.Zone], p.zones[standby.Zone]
			needed := p.overloadsZone(from, p.voters)
			harmless := p.healthy == p.voters && !standby.Slow
			if from > to+1 && (needed || harmless) {
				reason := fmt.Sprintf("zone %q has %d voters, zone %q has %d", s.Zone, from, standby.Zone, to)
				return Change{Promote, standby.ID, reason}, true
			}
		}
	}
	return Change{}, false
}
