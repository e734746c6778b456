package server

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/findings"
	"github.com/holdfast-cluster/holdfast/internal/relief"
	"github.com/holdfast-cluster/holdfast/placement"
)

// labelSearchMax is how many chains are searched for the labels of a table. With more chains, a label that
// matches none gets no warning.
const labelSearchMax = 200_000

// scoreWarnings says which rows of a table have no effect in v. The list is not nil.
func (s *Server) scoreWarnings(v *fsm.View, rows []placement.ScoreRow) []string {
	if len(rows) == 0 {
		return []string{"the table has no rows, so this source has no opinion"}
	}
	out := []string{}
	in := findings.Input{Status: s.bareStatus(v)}
	if scorer := in.ScorerWithoutScores(); scorer != "" {
		out = append(out, fmt.Sprintf("the leader's scorer %q ignores pushed scores", scorer))
	}
	warn := func(what string, names map[string]bool) {
		if len(names) > 0 {
			out = append(out, what+": "+findings.List(sortedNames(names)))
		}
	}
	nodes, zones, unscoredWorkers := unknownPlaces(v, rows)
	chains, labels, unscoredChains := unknownChains(v, rows)
	warn("unknown nodes", nodes)
	warn("unknown zones", zones)
	warn("unknown chains", chains)
	warn("labels that no chain has", labels)
	warn("workers in pools that ignore scores, because their placement is not scorer", unscoredWorkers)
	warn("chains in pools that ignore scores, because their placement is not scorer", unscoredChains)
	return out
}

// tableWarnings is [Server.scoreWarnings] for the table that a source has in v. It also names the nodes that have lost
// a low row.
func (s *Server) tableWarnings(v *fsm.View, source string, rows []placement.ScoreRow) []string {
	out := s.scoreWarnings(v, rows)
	lost := map[string]bool{}
	if t := scoreTable(v, source); t != nil {
		for _, r := range t.Lost {
			if s.now(v) < r.Until {
				lost[cmp.Or(string(r.Node), "zone "+r.Zone)] = true
			}
		}
	}
	if len(lost) > 0 {
		out = append(out, fmt.Sprintf("a low row is gone, but keeps chains away for %.0f minutes or until a good row: %s",
			relief.Rest.Minutes(), findings.List(sortedNames(lost))))
	}
	return out
}

// unknownPlaces returns the nodes and zones in rows that do not exist, and the names that only workers
// have whose pools ignore scores.
func unknownPlaces(v *fsm.View, rows []placement.ScoreRow) (nodes, zones, unscored map[string]bool) {
	nodes, zones, unscored = map[string]bool{}, map[string]bool{}, map[string]bool{}
	for _, r := range rows {
		if r.Zone != "" {
			zones[r.Zone] = true
		} else if v.Node(r.Node) == nil {
			nodes[string(r.Node)] = true
		}
	}
	v.Nodes.Ascend("", func(_ placement.NodeID, n *placement.Node) bool {
		delete(zones, n.Zone)
		return true
	})
	if v.Workers == nil || len(nodes)+len(zones) == 0 {
		return nodes, zones, unscored
	}
	v.Workers.Ascend(0, func(_ placement.Incarnation, w *placement.Worker) bool {
		if !ignoresScores(v, w.Pool) {
			delete(unscored, w.Name)
		} else if nodes[w.Name] {
			unscored[w.Name] = true
		}
		delete(nodes, w.Name)
		delete(zones, w.Zone)
		return true
	})
	return nodes, zones, unscored
}

// unmatchedPlace returns [findings.ScoreTable.Unmatched] for a table with those rows.
func unmatchedPlace(v *fsm.View, rows []placement.ScoreRow) string {
	names, zones := map[string]bool{}, map[string]bool{}
	for _, r := range rows {
		if r.Zone != "" {
			zones[r.Zone] = true
		} else {
			names[string(r.Node)] = true
		}
	}
	matched := false
	v.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		matched = n.State != placement.NodeLeft && (names[string(id)] || zones[n.Zone])
		return !matched
	})
	if !matched && len(rows) > 0 && v.Workers != nil {
		v.Workers.Ascend(0, func(_ placement.Incarnation, w *placement.Worker) bool {
			matched = (names[w.Name] || zones[w.Zone]) && !ignoresScores(v, w.Pool)
			return !matched
		})
	}
	switch {
	case matched, len(rows) == 0:
		return ""
	case rows[0].Zone != "":
		return fmt.Sprintf("zone %q", rows[0].Zone)
	}
	return fmt.Sprintf("node %q", rows[0].Node)
}

// unmatchedChain returns [findings.ScoreTable.UnmatchedChain] for a table with those rows.
func unmatchedChain(v *fsm.View, rows []placement.ScoreRow) string {
	sought := map[placement.Label]bool{}
	for _, r := range rows {
		if r.Chain == "*" || v.Chain(placement.ChainID(r.Chain)) != nil {
			return ""
		}
		if key, value, isLabel := strings.Cut(r.Chain, "="); isLabel {
			sought[placement.Label{Key: key, Value: value}] = true
		}
	}
	matched := false
	if len(sought) > 0 {
		if v.Chains.Len() > labelSearchMax {
			return ""
		}
		v.Chains.Ascend("", func(_ placement.ChainID, c *placement.Chain) bool {
			matched = slices.ContainsFunc(c.Spec.Labels, func(l placement.Label) bool { return sought[l] })
			return !matched
		})
	}
	if matched || len(rows) == 0 {
		return ""
	}
	return rows[0].Chain
}

// unknownChains returns the ids and labels in rows that match no chain, and the chains whose pools ignore scores.
func unknownChains(v *fsm.View, rows []placement.ScoreRow) (ids, labels, unscored map[string]bool) {
	ids, labels, unscored = map[string]bool{}, map[string]bool{}, map[string]bool{}
	sought := map[placement.Label]bool{}
	for _, r := range rows {
		key, value, isLabel := strings.Cut(r.Chain, "=")
		switch c := v.Chain(placement.ChainID(r.Chain)); {
		case r.Chain == "*":
		case isLabel:
			sought[placement.Label{Key: key, Value: value}] = true
		case c == nil:
			ids[r.Chain] = true
		case ignoresScores(v, c.Spec.Pool):
			unscored[r.Chain] = true
		}
	}
	if v.Chains.Len() > labelSearchMax {
		return ids, labels, unscored
	}
	v.Chains.Ascend("", func(_ placement.ChainID, c *placement.Chain) bool {
		for _, l := range c.Spec.Labels {
			delete(sought, l)
		}
		return len(sought) > 0
	})
	for l := range sought {
		labels[l.Key+"="+l.Value] = true
	}
	return ids, labels, unscored
}

// ignoresScores reports whether a pool exists, and is placed without the scorer.
func ignoresScores(v *fsm.View, id placement.PoolID) bool {
	p := v.Pool(id)
	return p != nil && !p.Policy().Scored
}

// scoresCollector exports the tables of pushed scores.
type scoresCollector struct {
	rows, left *prometheus.Desc
	server     *Server
}

func newScoresCollector(s *Server) *scoresCollector {
	source := []string{"source"}
	return &scoresCollector{
		rows: prometheus.NewDesc("holdfast_pushed_scores_rows", "Rows in the table of a source of scores.", source, nil),
		left: prometheus.NewDesc("holdfast_pushed_scores_expiry_seconds",
			"Time until the table of a source expires; below 0 once it has.", source, nil),
		server: s,
	}
}

// Describe implements prometheus.Collector.
func (c *scoresCollector) Describe(out chan<- *prometheus.Desc) {
	out <- c.rows
	out <- c.left
}

// Collect implements prometheus.Collector.
func (c *scoresCollector) Collect(out chan<- prometheus.Metric) {
	v := c.server.cfg.State.View()
	now := c.server.now(v)
	for _, t := range v.Scores {
		out <- prometheus.MustNewConstMetric(c.rows, prometheus.GaugeValue, float64(len(t.Rows)), t.Source)
		out <- prometheus.MustNewConstMetric(c.left, prometheus.GaugeValue, t.Expires.Sub(now).Seconds(), t.Source)
	}
}
