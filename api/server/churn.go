package server

import (
	"cmp"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/findings"
	"github.com/holdfast-cluster/holdfast/internal/relief"
	"github.com/holdfast-cluster/holdfast/internal/scoring"
	"github.com/holdfast-cluster/holdfast/placement"
)

// lastHour returns the moves of the last hour, or nil if the cluster does not count them yet.
func (s *Server) lastHour(v *fsm.View) *api.Churn {
	churn, ok := v.Churn(s.now(v))
	if !ok {
		return nil
	}
	return &api.Churn{Moves: churn.Moves, Bytes: churn.Bytes}
}

// rebalancing returns what the rebalancer has done in the last hour.
func (s *Server) rebalancing(v *fsm.View) findings.Rebalancing {
	churn, _ := v.Churn(s.now(v))
	return findings.Rebalancing{
		Opened:   churn.Balance,
		Repeated: churn.Repeated,
		Example:  string(churn.Example),
		Measured: v.Loads.Chains != nil && v.Loads.Chains.Len() > 0,

		Flows:      flowsOf(v, s.now(v)),
		EvictShare: v.Config.EvictShare,
	}
}

// flowsOf returns the flows of the nodes and workers that still exist.
func flowsOf(v *fsm.View, now placement.Time) (out []findings.Flow) {
	nodes, copies, owned := 0, 0, 0
	v.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		if n.Open() {
			nodes++
		}
		copies += v.Usage(id).Ready
		owned += v.OwnedOn(id).Len()
		return true
	})
	for _, f := range v.Flows(now) {
		x := findings.Flow{
			Place: "node " + string(f.Node), ScoredBy: f.ScoredBy, Lost: f.Lost, Got: f.Got, Had: f.Had,
			Has: v.Usage(f.Node).Ready, Total: copies, Peers: nodes, SameTable: f.SameTable,
		}
		switch w := v.WorkerAt(f.Node); {
		case w != nil:
			members := v.MembersOf(w.Pool)
			x.Place = "worker " + cmp.Or(w.Name, string(f.Node))
			x.Has = v.ChainsOf(w)
			x.Total = members.Chains.Len()
			x.Peers = members.Workers.Len()
		case v.Node(f.Node) == nil:
			continue
		case f.Owners:
			x.Has = v.OwnedOn(f.Node).Len()
			x.Total = owned
		}
		x.Wanted = 2*x.Has > x.Total && stillWanted(v, f) // only a pile is worth reading the table
		out = append(out, x)
	}
	return out
}

// stillWanted reports whether a flow is due to a pushed table that would not evict chains from its node or worker.
func stillWanted(v *fsm.View, f fsm.Flow) bool {
	source, pushed := strings.CutPrefix(f.ScoredBy, relief.BySource)
	table, n := scoreTable(v, source), v.Node(f.Node)
	if !pushed || table == nil {
		return false
	}
	if w := v.WorkerAt(f.Node); w != nil {
		n = w.AsNode()
	}
	own, best := placement.NoScore, scoring.Missing
	name := placement.NodeID(n.Name())
	for _, r := range table.Rows {
		best = max(best, r.Score)
		if r.Node == n.ID || (r.Node != "" && r.Node == name) || (r.Zone != "" && r.Zone == n.Zone) {
			own = max(own, r.Score)
		}
	}
	return own == placement.NoScore || own.Float() >= min(v.Config.ScoreFloor, best.Float()-v.Config.HysteresisGap)
}

// churnCollector exports the moves of the last hour. It has no series while they are not counted.
type churnCollector struct {
	moves, bytes *prometheus.Desc
	server       *Server
}

func newChurnCollector(s *Server) *churnCollector {
	return &churnCollector{
		moves: prometheus.NewDesc("holdfast_last_hour_moves",
			"Moves completed in the last hour, without repairs and hand-overs.", nil, nil),
		bytes: prometheus.NewDesc("holdfast_last_hour_moved_bytes",
			"Size of the copies that the moves of the last hour have made.", nil, nil),
		server: s,
	}
}

// Describe implements prometheus.Collector.
func (c *churnCollector) Describe(out chan<- *prometheus.Desc) {
	out <- c.moves
	out <- c.bytes
}

// Collect implements prometheus.Collector.
func (c *churnCollector) Collect(out chan<- prometheus.Metric) {
	churn := c.server.lastHour(c.server.cfg.State.View())
	if churn == nil {
		return
	}
	out <- prometheus.MustNewConstMetric(c.moves, prometheus.GaugeValue, float64(churn.Moves))
	out <- prometheus.MustNewConstMetric(c.bytes, prometheus.GaugeValue, float64(churn.Bytes))
}
