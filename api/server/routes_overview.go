package server

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/findings"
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
	// Up to singlesMax chains, the overview looks at each for whether it has a single copy.
	singlesMax = 2000
	// A follower asks the leader about the services every servicesEvery, and waits for servicesWait.
	servicesEvery = time.Second
	servicesWait  = 300 * time.Millisecond
)

// overviewCache has the last overview, without its findings.
type overviewCache struct {
	mu      sync.Mutex
	last    *api.Overview
	input   *findings.Input
	singles *findings.Singles
	until   time.Time // it may be served again
	leader  string

	services      api.OwnedCounts // as that leader has told this follower
	leaderTime    api.ClusterTime // and its clock then
	servicesAsked time.Time
	replication   atomic.Pointer[api.ReplicationStatus] // as it has told, too; needs no lock
}

func (s *Server) addOverviewRoute() {
	handle(s, route{method: http.MethodGet, path: "/v1/overview", id: "get-overview", summary: "The status and all nodes in few words, up to five seconds old", kind: read, stale: true}, s.getOverview)
}

func (s *Server) getOverview(ctx context.Context, _ *ReadParams) (*api.Overview, error) {
	v, err := s.view(ctx)
	if err != nil {
		return nil, err
	}
	if v.Owners != nil && v.Owners.Len() > 0 {
		s.askLeader(ctx)
	}
	return s.overview(ctx, v), nil
}

// askLeader asks the leader which services are down or stuck, and which replicas lag. That is not in the
// log, and without it a follower would say that all is well. If the leader does not answer, its last answer stands.
func (s *Server) askLeader(ctx context.Context) {
	status, c := s.cfg.Leadership.Status(), &s.overviews
	if status.Leader == nil || status.IsLeader {
		return
	}
	c.mu.Lock()
	due := time.Since(c.servicesAsked) >= servicesEvery
	if due {
		c.servicesAsked = time.Now()
	}
	c.mu.Unlock()
	if !due {
		return
	}
	short, cancel := context.WithTimeout(ctx, servicesWait)
	defer cancel()
	req, err := http.NewRequestWithContext(short, http.MethodGet, "http://"+status.Leader.Address+"/v1/status", http.NoBody)
	if err != nil {
		return
	}
	s.setCaller(req.Header, exchangeOf(ctx), status.Node)
	resp, code := s.roundTrip(short, *status.Leader, req, false)
	if code != "" {
		return
	}
	defer resp.Body.Close()
	var answer api.ClusterStatus
	body, err := io.ReadAll(io.LimitReader(resp.Body, answerBytesMax))
	if err == nil && resp.StatusCode == http.StatusOK && json.Unmarshal(body, &answer) == nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.services, c.leaderTime = answer.Owned, answer.LeaderTime
		c.replication.Store(answer.Replication)
	}
}

// overview returns the overview of a view, or the last one if that is young.
func (s *Server) overview(ctx context.Context, v *fsm.View) *api.Overview {
	balance := s.balance(ctx, v) // it may wait, so not under the lock
	status := s.cfg.Leadership.Status()
	leader := ""
	if status.Leader != nil {
		leader = string(status.Leader.Node)
	}
	c := &s.overviews
	c.mu.Lock()
	defer c.mu.Unlock()
	young := c.last != nil && c.leader == leader && (time.Now().Before(c.until) || leader != "" && c.last.Status.Index == v.Index)
	stale := s.staleness(v, &status)
	if !young || stateOfStale(stale) != stateOfStale(c.last.Status.Stale) {
		began := time.Now()
		s.renewOverview(v, &status)
		c.leader = leader
		c.until = time.Now().Add(min(max(overviewShare*time.Since(began), overviewAgeMin), overviewAgeMax))
	}
	out, in := *c.last, *c.input
	// These change without the log.
	owned := s.countOwned(v, out.Status.Pools)
	if leader != "" && !status.IsLeader && owned.Total > 0 {
		owned.Down, owned.Stuck = texts(c.services.Down), texts(c.services.Stuck)
		if out.Status.Pools != nil { // an idle log does not tell how long their chains have been vacant
			in.Now, owned.WorkerRenewals = c.leaderTime, c.services.WorkerRenewals
		}
	}
	if leader != "" && !status.IsLeader && out.Status.Pools != nil {
		owned.WorkerLateness = c.services.WorkerLateness
	}
	out.Time, out.Status.LeaderTime, out.Status.Replicas = time.Now().UTC(), s.leaderTime(), s.replicas()
	out.Status.Now = api.ClusterTime(s.now(v))
	out.Status.Stale = stale
	out.Status.Scorers = s.scorers()
	out.Status.ScorerFaults = s.scorerFaults()
	out.Status.LastHour = s.lastHour(v)
	out.Status.Balance = balance
	in.Rebalancing = s.rebalancing(v)
	out.Status.Owned.Down, out.Status.Owned.Stuck, out.Status.Owned.WorkerRenewals = owned.Down, owned.Stuck, owned.WorkerRenewals
	out.Status.Owned.WorkerLateness = owned.WorkerLateness
	setReplication(&out.Status, s.replicationStatus(v, c.replication.Load()))
	if r := out.Status.Replication; r != nil && len(r.Needed) > 0 {
		out.Nodes = slices.Clone(out.Nodes)
		for i := range out.Nodes {
			if n := &out.Nodes[i]; n.CanStop && r.Needed[n.ID] != "" {
				n.CanStop, n.Blocker = false, api.NullString(r.Needed[n.ID])
			}
		}
	}
	out.Status.CatchingUp = s.catchingUp()
	blockForLateVoters(&out, v, &status)
	in.Status = &out.Status
	out.Status.Findings = findings.Of(&in)
	out.Summary = findings.Summarize(&in, out.Nodes, c.singles)
	return &out
}

func stateOfStale(s *api.Staleness) string { return cmp.Or(s, &api.Staleness{}).State }

// renewOverview fills the cache, whose lock the caller holds.
func (s *Server) renewOverview(v *fsm.View, status *Status) {
	c := &s.overviews
	c.last = &api.Overview{
		Status:      *s.bareStatus(v),
		Nodes:       []api.NodeBrief{},
		Unavailable: texts(s.health.Unavailable(v, unavailableMax)),
	}
	c.input, c.singles = s.findingsInput(v, &c.last.Status), singlesOf(v)
	heard := s.heard()
	v.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		if n.State != placement.NodeLeft {
			brief := briefOf(v, n, status, heard)
			brief.Trouble = api.NullString(c.input.Explain(string(id)))
			c.last.Nodes = append(c.last.Nodes, brief)
		}
		return true
	})
}

// singlesOf returns the chains with a single live copy, or nil if there are too many chains.
func singlesOf(v *fsm.View) *findings.Singles {
	if v.Chains.Len() > singlesMax {
		return nil
	}
	out := &findings.Singles{}
	v.Chains.Ascend("", func(id placement.ChainID, c *placement.Chain) bool {
		if v.LiveCount(c) == 1 {
			out.Add(string(id), c.Spec.Desired)
		}
		return true
	})
	return out
}

func briefOf(v *fsm.View, n *placement.Node, status *Status, heard map[placement.NodeID]bool) api.NodeBrief {
	out := api.NodeBrief{
		ID: string(n.ID), Zone: n.Zone, HTTP: originOf(n.Addresses.HTTP), Voter: slices.Contains(status.Voters, n.ID),
		State: string(n.State), Eligibility: string(n.Eligibility), Weight: n.Weight.Float(), Copies: v.Usage(n.ID).Ready,
	}
	if n.Absent() {
		out.Eligibility = string(placement.Maintenance)
	}
	if heard != nil {
		out.Heard = new(heard[n.ID])
	}
	check := canStop(v, n.ID, status)
	if out.CanStop = check.OK(); !out.CanStop && len(check.Blockers) > 0 {
		out.Blocker = api.NullString(check.Blockers[0].Text)
	}
	return out
}
