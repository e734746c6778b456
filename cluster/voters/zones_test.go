package voters

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// survives reports whether a majority of the voters is left after the loss of any one zone.
func survives(servers []Server) bool {
	for _, lost := range servers {
		voters, left := 0, 0
		for _, s := range servers {
			if s.Voter {
				voters++
			}
			if s.Voter && s.Zone != lost.Zone {
				left++
			}
		}
		if 2*left <= voters {
			return false
		}
	}
	return true
}

// bestSize tries every odd set of healthy servers that may vote. It returns the size of the largest
// that survives the loss of a zone, or 0.
func bestSize(in Input) (best int) {
	in.Servers = slices.Clone(in.Servers)
	for set := range 1 << len(in.Servers) {
		for i := range in.Servers {
			s := &in.Servers[i]
			s.Voter = set>>i&1 == 1 && s.Healthy && s.Unfit == ""
		}
		size, _ := count(in)
		if size > best && size%2 == 1 && size <= in.MaxVoters && survives(in.Servers) {
			best = size
		}
	}
	return best
}

func drawZone(t *rapid.T) string {
	return rapid.SampledFrom([]string{"a", "b", "c", "a", "", "d"}).Draw(t, "zone")
}

func addServer(t *rapid.T, in *Input) *Server {
	in.Servers = append(in.Servers, Server{
		ID: fmt.Sprint("n", len(in.Servers)+1), Zone: drawZone(t),
		Member: true, Healthy: true, CaughtUp: true, StableFor: time.Minute,
	})
	return &in.Servers[len(in.Servers)-1]
}

// zoned generates a healthy cluster with any set of voters.
func zoned(t *rapid.T) Input {
	in := Input{Leader: "n1", Floor: 3, StabilizationTime: 10 * time.Second}
	in.MaxVoters = rapid.IntRange(3, 7).Draw(t, "max")
	for i := range rapid.IntRange(3, 7).Draw(t, "servers") {
		addServer(t, &in).Voter = i < 3 || rapid.Bool().Draw(t, "voter")
	}
	return in
}

// Whatever has happened, the voters must survive the loss of a zone if any set does. Once all servers
// are well again, no larger set may do so.
func TestZoneLossIsSurvivedWherePossible(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		in := zoned(t)
		for range 8 {
			settle(t, &in)
			voters, healthy := count(in)
			if 2*healthy > voters && bestSize(in) > 0 && !survives(in.Servers) {
				t.Fatalf("%d voters would survive, but these do not: %+v", bestSize(in), in)
			}
			s := &in.Servers[rapid.IntRange(0, len(in.Servers)-1).Draw(t, "server")]
			switch rapid.SampledFrom([]string{"dies", "moves", "slow", "drained", "sick"}).Draw(t, "event") {
			case "dies":
				if s.ID != in.Leader {
					s.Healthy = false
					s.DeadFor = time.Hour
				}
			case "moves":
				s.Zone = drawZone(t)
			case "slow":
				s.Slow = true
			case "drained":
				s.Unfit = "drained"
			case "sick":
				s.Healthy = s.ID == in.Leader
			}
		}
		for i, s := range in.Servers {
			in.Servers[i] = Server{
				ID: s.ID, Zone: s.Zone, Voter: s.Voter,
				Member: true, Healthy: true, CaughtUp: true, StableFor: time.Minute,
			}
		}
		settle(t, &in)
		voters, _ := count(in)
		if best := bestSize(in); best > 0 && (voters != best || !survives(in.Servers)) {
			t.Fatalf("want %d voters that survive: %+v", best, in)
		}
	})
}

// New servers in any state must not cost a cluster a vote or its tolerance of a lost zone, not even
// between two pairs of changes.
func TestMoreServersNeverWeaken(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		in := zoned(t)
		settle(t, &in)
		for range 3 {
			survived := survives(in.Servers)
			before, _ := count(in)
			for range rapid.IntRange(1, 4).Draw(t, "new") {
				s := addServer(t, &in)
				flaw := rapid.IntRange(0, 12).Draw(t, "flaw")
				s.Slow = flaw == 8
				s.Away = flaw == 9
				s.LastResort = flaw == 10
				s.CaughtUp = flaw != 11
				if flaw == 12 {
					s.Unfit = "it may not vote"
				}
			}
			for range stepsMax {
				c, more := Plan(in)
				voters, _ := count(in)
				settled := voters%2 == 1 || !more
				if survived && settled && (voters < before || !survives(in.Servers)) {
					t.Fatalf("weaker than the %d voters before: %+v", before, in)
				}
				if !more {
					break
				}
				apply(&in, c)
			}
			settle(t, &in)
		}
	})
}

// The bootstrap servers register one by one. Those that have not done so yet share no zone.
func TestUnannouncedFoundersKeepTheirVotes(t *testing.T) {
	in := Input{Leader: "n1", MaxVoters: 5, Floor: 3, Servers: []Server{
		{ID: "n1", Member: true, Voter: true, Healthy: true, Unannounced: true},
		{ID: "n2", Member: true, Voter: true, Unannounced: true},
		{ID: "n3", Member: true, Voter: true, Unannounced: true},
		{ID: "n4", Member: true, Voter: true, Healthy: true, Zone: "a"},
		{ID: "n5", Member: true, Voter: true, Healthy: true, Zone: "b"},
	}}
	if change, ok := Plan(in); ok {
		t.Errorf("got %+v, want no change", change)
	}
}

func preferZone(in *Input, zone string) {
	for i := range in.Servers {
		in.Servers[i].PreferredZone = in.Servers[i].Zone == zone
	}
}

// Of two zones, the preferred one gets the odd vote. Among three, or if neither is preferred, no vote moves.
// Nor does one while a voter is in maintenance.
func TestPreferredZoneGetsOddVote(t *testing.T) {
	for _, c := range []struct {
		zones, preferred string // the last server is the standby
		away             int    // the number of a voter in maintenance
		promoted         bool
	}{
		{"abab", "b", 0, true},
		{"abab", "a", 0, false},
		{"abab", "c", 0, false},
		{"ababab", "b", 0, true},
		{"ababab", "b", 2, false},
		{"ababab", "b", 3, false},
		{"abcabc", "c", 0, false},
	} {
		last := len(c.zones) - 1
		in := Input{Leader: "n1", MaxVoters: 5, Floor: 3}
		for i, zone := range c.zones {
			in.Servers = append(in.Servers, Server{
				ID: fmt.Sprint("n", i+1), Zone: string(zone),
				Member: true, Voter: i < last, Healthy: true, CaughtUp: true, Away: i+1 == c.away,
			})
		}
		preferZone(&in, c.preferred)
		settle(t, &in)
		if voters, _ := count(in); voters != last || in.Servers[last].Voter != c.promoted {
			t.Errorf("%+v: the servers are %+v", c, in.Servers)
		}
	}
}
