package server

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

const (
	// An overview of the same leader is served again for a while, so that many open pages cost no
	// more than one: for overviewShare times as long as it took to make, within these limits.
	overviewShare  = 20
	overviewAgeMin = 500 * time.Millisecond
	overviewAgeMax = 5 * time.Second
	// unavailableMax is the length of the list of unavailable chains.
	unavailableMax = 100
)

// overviewCache has the last overview.
type overviewCache struct {
	mu     sync.Mutex
	last   *api.Overview
	until  time.Time // it may be served again
	leader string
}

func (s *Server) addOverviewRoute() {
	handle(s, route{method: http.MethodGet, path: "/v1/overview", id: "get-overview", summary: "The status and all nodes in few words, up to five seconds old", kind: read, stale: true}, s.getOverview)
}

func (s *Server) getOverview(ctx context.Context, _ *ReadParams) (*api.Overview, error) {
	v, err := s.view(ctx)
	if err != nil {
		return nil, err
	}
	return s.overview(v), nil
}

// overview returns the overview of a view, or the last one if that is young.
func (s *Server) overview(v *fsm.View) *api.Overview {
	status := s.cfg.Leadership.Status()
	leader := ""
	if status.Leader != nil {
		leader = string(status.Leader.Node)
	}
	c := &s.overviews
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.last != nil && c.leader == leader && (time.Now().Before(c.until) || leader != "" && c.last.Status.Index == v.Index) {
		out := *c.last
		out.Time, out.Status.LeaderTime, out.Status.Owned = time.Now().UTC(), s.leaderTime(), s.countOwned(v) // they change without the log
		out.Status.Replicas = s.replicas()
		return &out
	}
	began := time.Now()
	out := &api.Overview{Time: began.UTC(), Status: *s.status(v), Nodes: []api.NodeBrief{}, Unavailable: []string{}}
	heard := s.heard()
	v.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		if n.State != placement.NodeLeft {
			out.Nodes = append(out.Nodes, briefOf(v, n, status.Voters, heard))
		}
		return true
	})
	out.Unavailable = texts(s.health.unavailable(v, unavailableMax))
	c.last, c.leader = out, leader
	c.until = time.Now().Add(min(max(overviewShare*time.Since(began), overviewAgeMin), overviewAgeMax))
	return out
}

func briefOf(v *fsm.View, n *placement.Node, voters []placement.NodeID, heard map[placement.NodeID]bool) api.NodeBrief {
	out := api.NodeBrief{
		ID: string(n.ID), Zone: n.Zone, HTTP: originOf(n.Addresses.HTTP), Voter: slices.Contains(voters, n.ID),
		State: string(n.State), Eligibility: string(n.Eligibility), Weight: n.Weight.Float(), Copies: v.Usage(n.ID).Ready,
	}
	if n.Absent() {
		out.Eligibility = string(placement.Maintenance)
	}
	if heard != nil {
		out.Heard = new(heard[n.ID])
	}
	check := v.CanStopService(n.ID, voters, nil) // every node must give the same overview
	if out.CanStop = check.OK(); !out.CanStop && len(check.Blockers) > 0 {
		out.Blocker = api.NullString(check.Blockers[0].Text)
	}
	return out
}

// unavailable returns up to limit chains without a live copy, sorted by id.
func (h *healthCounter) unavailable(v *fsm.View, limit int) []placement.ChainID {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.advance(v)
	var ids []placement.ChainID
	if h.result.Unavailable > 0 {
		for id, g := range h.chains {
			if g.health == placement.HealthUnavailable {
				ids = append(ids, id)
			}
		}
	}
	slices.Sort(ids)
	return ids[:min(len(ids), limit)]
}
