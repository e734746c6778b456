package simulator

import (
	"fmt"
	"testing"
)

// A run goes on while moves are open, and one that its duration cuts off is not quiet: provoked by
// copies and drops that take longer than three cooldowns.
func TestNotQuietWithOpenMoves(t *testing.T) {
	for _, c := range []struct {
		name, more string
		quiet      bool
	}{
		{"slow copies", "duration: 12h\nbandwidth: 1MB", true},
		{"slow drops", "duration: 12h\nconfig: {drop_grace: 1h}", true},
		{"slow copies, cut off", "duration: 30m\nbandwidth: 1MB", false},
		{"slow drops, cut off", "duration: 30m\nconfig: {drop_grace: 1h}", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := play(t, fmt.Sprintf(`
name: slow
placement: on-first-1
nodes: [{count: 2}]
chains: [{count: 4, desired: 1, size: {fixed: 2GB}}]
%s`, c.more))
			if r.Quiet != c.quiet || (r.RestSeconds != nil) != c.quiet {
				t.Errorf("quiet: %v after %v s, want %v", r.Quiet, r.SimulatedSeconds, c.quiet)
			}
			if u := r.end.Usage("n1"); c.quiet && (u.Ready != 2 || u.Dropping != 0) {
				t.Errorf("the first node ends with %+v, want two ready copies and no others", u)
			}
		})
	}
}

// A run waits for a repair that a long delay or a pause holds back, but not for a node that is back.
func TestNotQuietBeforeARepair(t *testing.T) {
	for _, c := range []struct {
		more    string
		repairs int
	}{
		{"config: {repair_delay: 1h}\nevents: [{at: 1m, lose: {nodes: [n1]}}]", 4},
		{"events: [{at: 1m, lose: {zone: a}}]", 8},
		{"config: {repair_delay: 100h}\nevents: [{at: 1m, lose: {nodes: [n1]}}, {at: 2m, return: {all: true}}]", 0},
	} {
		r := play(t, "name: x\nzones: [a, b, c]\nnodes: [{count: 6}]\nchains: [{count: 8}]\n"+c.more)
		if !r.Quiet || !r.Refilled || r.Moves.Repair != c.repairs {
			t.Errorf("%s\n  quiet: %v, all there: %v, %d repairs, want %d", c.more, r.Quiet, r.Refilled, r.Moves.Repair, c.repairs)
		}
	}
}

// A repair begins after the delay that applies to the chain, whichever is shorter, and also if it changes while
// the node is down.
func TestRepairDelay(t *testing.T) {
	for _, c := range []struct {
		name, chain, event string
		seconds            float64 // after the last event
	}{
		{"the cluster's", "", "", 600},
		{"shorter", ", spec: {repair_delay: 5s}", "", 5},
		{"none", ", spec: {repair_delay: 0s}", "", 2}, // once the node is dead
		{"longer", ", spec: {repair_delay: 1201s}", "", 1201},
		{"shortened meanwhile", "", ", {at: 2m, config: {repair_delay: 90s}}", 30},
	} {
		r := play(t, fmt.Sprintf(`
name: delay
config: {repair_delay: 10m}
nodes: [{count: 4}]
chains: [{count: 2, desired: 3, size: {fixed: 1kB}%s}]
events: [{at: 1m, lose: {nodes: [n1]}}%s]`, c.chain, c.event))
		if got := *r.RefillSeconds; got < c.seconds || got > c.seconds+3 {
			t.Errorf("%s: repaired after %v s, want %v s", c.name, got, c.seconds)
		}
	}
}
