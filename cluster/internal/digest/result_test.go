package digest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/fsm"
)

// ballotsOf reads a round, with one letter for each of the servers n1, n2, …: its state, in lower
// case for a standby; "-" and "." are a voter and a standby that take no part; "_" is no member.
func ballotsOf(round string) (ballots []ballot) {
	for i, c := range strings.Split(round, "") {
		name := fmt.Sprintf("n%d", i+1)
		b := ballot{Server: Server{name, "disk-" + name}, voter: c == "-" || c >= "A" && c <= "Z"}
		if b.stateKey = strings.ToUpper(strings.Trim(c, "-.")); c != "_" {
			ballots = append(ballots, b)
		}
	}
	return ballots
}

// The right servers must be named after a sequence of rounds, and none without evidence.
func TestJudge(t *testing.T) {
	const majority, none = "the majority differs from ", "no majority decides between "
	for rounds, want := range map[string]string{
		"AAA":           "",
		"A--":           "",
		"BAA":           majority + "n1",
		"AAAb":          majority + "n4",
		"ABAAC":         majority + "n2, n5",
		"AAB....":       majority + "n3",
		"AB-aa":         majority + "n2",
		"AB":            none + "n1 | n2",
		"ABC":           none + "n1 | n2 | n3",
		"BAA--":         none + "n2, n3 | n1",
		"AABb":          none + "n1, n2 | n3, n4",
		"AAB AA-":       majority + "n3",
		"AAB A--":       majority + "n3",
		"AAB A-B":       majority + "n3",
		"AAB ABC":       majority + "n3; " + none + "n1 | n2",
		"AAB AAA":       "",
		"AAB AA_":       "",
		"AAB A-A":       "",
		"AB- A--":       none + "n1 | n2",
		"AB- ABA":       majority + "n2",
		"AB- A-A":       majority + "n2",
		"AAB-- A--AA":   majority + "n3",
		"AB AA":         "",
		"AB A_":         "",
		"ABB-- _BB--":   "",
		"AAB AA- AAA":   "",
		"AAAb AAA. AAA": "",
	} {
		var r Result
		for round := range strings.FieldsSeq(rounds) {
			r = nextResult(&r, ballotsOf(round))
		}
		if got := r.describeDifferences(); got != want || (r.Advice() == "") != (want == "") {
			t.Errorf("after %s: %q with advice %q, want %q", rounds, got, r.Advice(), want)
		}
	}
}

// The digest of a build with another format says nothing.
func TestOtherFormatTakesNoPart(t *testing.T) {
	p := peer{digestAnswer: SumAnswer{Applied: 7, Format: fsm.DigestFormat + 1, Digest: "other"}}
	if b := p.ballot(7); b.stateKey != "" {
		t.Errorf("it counts as state %q", b.stateKey)
	}
}
