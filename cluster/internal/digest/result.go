package digest

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Server identifies a server. Its instance changes when it rejoins with an empty state.
type Server struct {
	Node     string `json:"node"`
	Instance string `json:"instance"`
}

// Result is the outcome of the state comparisons so far. It must not be changed.
type Result struct {
	Term     uint64 `json:"term"`     // raft term of the last comparison; 0 = there was none
	Index    uint64 `json:"index"`    // log index at which the states were compared
	Compared int    `json:"compared"` // servers that took part
	// Took is how long the slowest server took for its digest.
	Took time.Duration `json:"took,omitempty"`
	// Differ has the servers whose state differs from that of a majority.
	Differ []Server `json:"differ,omitempty"`
	// Undecided groups the servers by state, if their states differ and no state has a majority.
	Undecided [][]Server `json:"undecided,omitempty"`
}

// Suspects returns the servers whose state is wrong, or may be.
func (r *Result) Suspects() []Server { return slices.Concat(r.Differ, slices.Concat(r.Undecided...)) }

// Advice says what an operator should do, or returns "" if no states differ.
func (r *Result) Advice() string {
	const repair = "If it still differs after the next comparison, stop it, run `holdfast raft recover --rejoin --data-dir DIR` " +
		"and start it with --join: it keeps its content and gets the leader's state."
	switch {
	case len(r.Undecided) > 0:
		return "Start or upgrade the other servers, so that a majority can tell. If that is not possible, " +
			"choose the state to keep, and let a node that has it lead. Then restart each node that differs from it. " + repair
	case len(r.Differ) == 1:
		return fmt.Sprintf("Restart %s while another node leads: it rebuilds its state from its disk. %s", r.Differ[0].Node, repair)
	case len(r.Differ) > 1:
		return "Let another node lead, then restart one of them at a time: it rebuilds its state from its disk. " + repair
	}
	return ""
}

// Names returns the node ids of servers.
func Names(servers []Server) []string {
	names := make([]string, len(servers))
	for i, s := range servers {
		names[i] = s.Node
	}
	return names
}

// describeDifferences describes the differences for the log, or returns "" if there are none.
func (r *Result) describeDifferences() string {
	var parts []string
	if len(r.Differ) > 0 {
		parts = append(parts, "the majority differs from "+strings.Join(Names(r.Differ), ", "))
	}
	if len(r.Undecided) > 0 {
		var groups []string
		for _, g := range r.Undecided {
			groups = append(groups, strings.Join(Names(g), ", "))
		}
		parts = append(parts, "no majority decides between "+strings.Join(groups, " | "))
	}
	return strings.Join(parts, "; ")
}

// ballot is one server's vote on which replicated state is correct.
type ballot struct {
	Server
	voter    bool
	stateKey string // equal for equal states; "" = it did not take part
}

// nextResult combines the previous result with the ballots of a new comparison. A state wins with more than
// half of the electorate, which is all voters plus the standbys that took part. Absent voters count because
// they might have any of the states.
func nextResult(before *Result, ballots []ballot) Result {
	groups, electorate := groupByState(ballots)
	after := Result{Compared: len(slices.Concat(groups...))}
	member := func(s Server) bool {
		return slices.ContainsFunc(ballots, func(b ballot) bool { return b.Instance == s.Instance })
	}
	absent := func(s Server) bool { return member(s) && !slices.ContainsFunc(groups, containsServer(s)) }

	if len(groups) > 0 && 2*len(groups[0]) > electorate {
		after.Differ = slices.Concat(slices.Concat(groups[1:]...), filterServers(before.Differ, absent))
		for _, g := range before.Undecided {
			if !slices.ContainsFunc(g, func(s Server) bool { return containsServer(s)(groups[0]) }) {
				after.Differ = append(after.Differ, filterServers(g, absent)...)
			}
		}
		slices.SortFunc(after.Differ, byNode)
		return after
	}

	// Without a majority, the servers that an earlier majority found to differ stay listed.
	after.Differ = filterServers(before.Differ, member)
	after.Undecided = filterGroups(groups, func(s Server) bool { return !containsServer(s)(after.Differ) })
	if len(after.Undecided) < 2 {
		after.Undecided = filterGroups(before.Undecided, member)
	}
	if len(after.Undecided) < 2 {
		after.Undecided = nil
	}
	return after
}

// groupByState groups the servers that took part by their states, the largest group first.
func groupByState(ballots []ballot) (groups [][]Server, electorate int) {
	place := map[string]int{}
	for _, b := range slices.SortedFunc(slices.Values(ballots), func(a, b ballot) int { return byNode(a.Server, b.Server) }) {
		if b.voter || b.stateKey != "" {
			electorate++
		}
		if b.stateKey == "" {
			continue
		}
		if _, known := place[b.stateKey]; !known {
			place[b.stateKey], groups = len(groups), append(groups, nil)
		}
		groups[place[b.stateKey]] = append(groups[place[b.stateKey]], b.Server)
	}
	slices.SortStableFunc(groups, func(a, b []Server) int { return cmp.Compare(len(b), len(a)) })
	return groups, electorate
}

func byNode(a, b Server) int { return cmp.Compare(a.Node, b.Node) }

// containsServer returns a function that reports whether a group contains s.
func containsServer(s Server) func([]Server) bool {
	return func(group []Server) bool {
		return slices.ContainsFunc(group, func(other Server) bool { return other.Instance == s.Instance })
	}
}

// filterServers returns the servers for which keep is true.
func filterServers(servers []Server, keep func(Server) bool) (kept []Server) {
	for _, s := range servers {
		if keep(s) {
			kept = append(kept, s)
		}
	}
	return kept
}

// filterGroups filters each group, and leaves out the groups that become empty.
func filterGroups(groups [][]Server, keep func(Server) bool) (kept [][]Server) {
	for _, g := range groups {
		if g = filterServers(g, keep); g != nil {
			kept = append(kept, g)
		}
	}
	return kept
}
