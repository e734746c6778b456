package server

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// staleness returns nil if a leader confirms that v is the present state, or if there is no state yet.
// Every view takes that from here.
func (s *Server) staleness(v *fsm.View, status *Status) *api.Staleness {
	lease := max(v.LeaseMax, v.LeaseTTL())
	// A process that was suspended still knows its old leader for a moment.
	current := status.Behind == "" && status.LastContact <= lease
	if v.Lineage == "" || (status.Leader != nil && (status.IsLeader || current)) {
		return nil
	}
	out := &api.Staleness{State: api.StaleUnconfirmed, For: api.Seconds(time.Since(s.started))}
	if heard := s.leaderHeard(status); !heard.IsZero() {
		out.Since = new(heard.UTC().Round(time.Millisecond))
		out.For = api.Seconds(time.Since(heard))
	}
	switch {
	case status.Leader != nil:
		out.Behind = api.NullString(cmp.Or(status.Behind, "the node has not heard its leader for a whole lease"))
	case time.Duration(out.For) > lease: // only a leader renews one (docs/internals/rules.md#o9)
		out.State = api.StaleExpired
	}
	return out
}

// leaderHeard returns when this node last heard a leader on any channel, or zero.
func (s *Server) leaderHeard(status *Status) (at time.Time) {
	if s.cfg.LastProbed != nil {
		at = s.cfg.LastProbed()
	}
	if status.LastContact > 0 && status.LastContact < time.Since(at) {
		return time.Now().Add(-status.LastContact)
	}
	return at
}

// staleState returns how far owners in v can be trusted, or "" if fully. pool is theirs, or "".
func (s *Server) staleState(v *fsm.View, pool placement.PoolID) string {
	stale := s.staleness(v, new(s.cfg.Leadership.Status()))
	if stale == nil {
		return ""
	}
	p := v.Pool(pool)
	if stale.State == api.StaleExpired && p != nil && p.OnSilence == placement.SilenceContinue {
		return api.StaleContinuing
	}
	return stale.State
}

// markStale repeats the header [api.HeaderStale] in the body of an answer, if that is a list.
func markStale(answer any, stale string) {
	switch list := answer.(type) {
	case *api.ActList:
		list.Stale = stale
	case *api.ChainList:
		list.Stale = stale
	case *api.DecisionList:
		list.Stale = stale
	case *api.DeletedList:
		list.Stale = stale
	case *api.MoveList:
		list.Stale = stale
	case *api.NodeList:
		list.Stale = stale
	case *api.OrphanList:
		list.Stale = stale
	case *api.PoolList:
		list.Stale = stale
	case *api.VersionList:
		list.Stale = stale
	case *api.WorkerList:
		list.Stale = stale
	}
}

// confirmed returns the value of a gauge that only a leader can vouch for.
func confirmed(n int, stale string) float64 {
	if stale != "" {
		return math.NaN()
	}
	return float64(n)
}

func (s *Server) registerStaleMetrics() error {
	gauge := func(name, help string, states ...string) error {
		value := func() float64 {
			if slices.Contains(states, s.staleState(s.cfg.State.View(), "")) {
				return 1
			}
			return 0
		}
		return s.cfg.Metrics.Register(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, value))
	}
	return errors.Join(
		gauge("holdfast_state_stale", "1 while no leader confirms this node's state. "+
			"Its counts of healthy chains, alive nodes, workers and vacant chains are NaN then.",
			api.StaleUnconfirmed, api.StaleExpired),
		gauge("holdfast_state_leases_expired", "1 while this node has heard no leader for longer than any lease.",
			api.StaleExpired),
	)
}
