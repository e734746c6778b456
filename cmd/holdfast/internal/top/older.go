package top

import (
	"cmp"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/placement"
)

// This file serves servers up to version 0.2.0, which do not word the past.

// plainStory lists acts and decisions as they are, the newest first. Of the decisions about chains, it has
// only the newest few, which would else hide all others.
func (s *State) plainStory() []api.Episode {
	const chainsMax = 3
	var out []api.Episode
	chains := 0
	for i := range s.Decisions {
		d := &s.Decisions[i]
		if d.Verdict != "accepted" || (d.Chain != "" && chains == chainsMax) {
			continue
		}
		h := decided(d)
		if d.Chain != "" {
			chains++
			h.Title = d.Chain + ": " + h.Title
		}
		pool, _, _ := placement.ParseWorkerNode(placement.NodeID(cmp.Or(d.To, d.From)))
		h.Pool = api.NullString(pool)
		h.Nodes = nodesOf(d)
		out = append(out, api.Episode{Happening: h})
	}
	for i := range s.Acts {
		a := &s.Acts[i]
		h := api.Happening{
			Time: a.WallTime, Until: &a.WallTime, Nodes: []string{string(a.Target)},
			Title: strings.TrimSpace(a.Act + " " + string(a.Target)), Detail: "by " + a.Actor,
		}
		if a.Reason != "" {
			h.Detail += ": “" + a.Reason + "”"
		}
		out = append(out, api.Episode{Happening: h})
	}
	slices.SortStableFunc(out, func(a, b api.Episode) int { return b.Time.Compare(a.Time) })
	return out
}

// addFields adds the fields that winding back needs to decisions, which have the newest first. A reason
// begins with its name for programs, and a node was in the state that its last decision names.
func addFields(decisions []api.Decision) {
	states := map[api.NullString]string{}
	for i := range slices.Backward(decisions) {
		d := &decisions[i]
		if d.ReasonName == "" {
			d.ReasonName, _, _ = strings.Cut(d.Reason, ":")
		}
		if d.Kind != "node" || !isState(d.ReasonName) {
			continue
		}
		usual := api.NodeAlive
		if d.ReasonName == api.NodeAlive {
			usual = string(placement.NodeSuspect)
		}
		d.Was = cmp.Or(d.Was, states[d.To], usual)
		states[d.To] = d.ReasonName
	}
}
