package findings

import (
	"strings"
	"testing"
)

// A zone whose loss stops the cluster must be named, with what would help, but only if there are
// several. Each letter is the zone of a node, "-" is none, and the first nodes vote.
func TestZoneQuorum(t *testing.T) {
	for _, c := range []struct {
		zones          string
		voters         int
		dead, nonVoter string
		lost, advice   string
	}{
		{zones: "---", voters: 3},
		{zones: "aaa", voters: 3},
		{zones: "abcaa", voters: 3},
		{zones: "abcab", voters: 5},
		{zones: "abc", voters: 3, dead: "n3"},
		{zones: "abb", voters: 3, lost: "zone b", advice: "a third zone"},
		{zones: "--a", voters: 3, lost: "without a zone", advice: "--zone"},
		{zones: "aaab", voters: 3, nonVoter: "n4", lost: "zone a", advice: "two other zones"},
		{zones: "aabc", voters: 3, nonVoter: "n4", lost: "zone a", advice: "do not count: n4"},
		{zones: "aabc", voters: 3, dead: "n4", lost: "zone a", advice: "Bring n4 back"},
		{zones: "abcab", voters: 5, dead: "n5", lost: "zone a", advice: "Bring n5 back"},
		{zones: "abc", voters: 1, lost: "zone a", advice: "max_voters=3"},
		{zones: "abcaa", voters: 5, lost: "zone a", advice: "Votes move"},
	} {
		in := well(len(c.zones))
		in.Status.Voters = in.Status.Voters[:c.voters]
		in.fail("dead", "", strings.Fields(c.dead)...)
		for i, zone := range c.zones {
			in.Nodes[i].Zone = strings.Trim(string(zone), "-")
			in.Nodes[i].NonVoter = in.Nodes[i].ID == c.nonVoter
		}
		got := ""
		for _, f := range Of(in) {
			if f.Kind == "zone-quorum" {
				got = join(got, f.Title, string(f.Advice))
			}
		}
		if (got == "") != (c.lost == "") || !strings.Contains(got, c.lost) || !strings.Contains(got, c.advice) {
			t.Errorf("%+v: %q", c, got)
		}
	}
}
