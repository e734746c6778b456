package server

import (
	"cmp"
	"math"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/replicas/status"
	"github.com/holdfast-cluster/holdfast/internal/text/story"
	"github.com/holdfast-cluster/holdfast/placement"
)

// The render functions convert the state's types to the API's. Lists and maps are never nil, so
// every key of an answer is present.

func list[A, B any](in []A, f func(A) B) []B {
	out := make([]B, 0, len(in))
	for _, a := range in {
		out = append(out, f(a))
	}
	return out
}

func texts[S ~string](in []S) []string {
	return list(in, func(s S) string { return string(s) })
}

func renderChain(v *fsm.View, c *placement.Chain) api.Chain {
	return renderChainAs(v, c, v.HealthOf(c))
}

func renderChainAs(v *fsm.View, c *placement.Chain, health placement.Health) api.Chain {
	out := api.Chain{
		ID: string(c.ID), Generation: uint64(c.Generation), Revision: uint64(c.Revision),
		Health: string(health), Spec: api.SpecOf(c.Spec),
		Holders:       list(c.Holders, func(h placement.Holder) api.Holder { return renderHolder(v, c, &h) }),
		Moves:         list(c.Moves, func(m placement.Move) api.Move { return renderMove(c.ID, &m) }),
		LastRebalance: api.ClusterTime(c.LastRebalance),
		Content:       renderContent(c.Content), Unadopted: texts(c.Foreign), Key: c.Key,
	}
	if l, measured := v.Measured(c.ID); measured {
		out.Load = new(float64(l.Value) / 1000)
	}
	if until := v.CoolingUntil(c); until > v.Now {
		out.CooldownRemaining = api.Seconds(until.Sub(v.Now))
	}
	if v.Now < c.PinnedUntil {
		out.PinnedUntil = api.ClusterTime(c.PinnedUntil)
	}
	out.Owner, out.Vacant = renderOwner(v, c, status.Known{})
	if c.Spec.Acks != nil {
		out.Replication = renderReplication(v.Replication(c.ID))
	}
	out.Quarantine = renderQuarantine(c.Quarantine)
	if health == placement.HealthUnplaceable {
		out.Unplaceable = list(v.WhyUnplaceable(c), renderObstacle)
	}
	return out
}

func renderQuarantine(q *placement.Quarantine) *api.Quarantine {
	if q == nil {
		return nil
	}
	return &api.Quarantine{
		Since: api.ClusterTime(q.Since), Until: api.ClusterTime(q.Until),
		Failures: q.Failures, Error: api.NullString(q.Error),
	}
}

func renderCondition(c placement.Condition) api.Condition {
	return api.Condition{Kind: string(c.Kind), Why: c.Why, Since: api.ClusterTime(c.Since)}
}

func renderObstacle(o placement.Obstacle) api.Obstacle {
	return api.Obstacle{Nodes: o.Nodes, Code: string(o.Code), Why: o.Why, Examples: texts(o.Examples)}
}

func renderHolder(v *fsm.View, c *placement.Chain, h *placement.Holder) api.Holder {
	out := api.Holder{
		Node: string(h.Node), Phase: h.Phase.String(), Marks: []string{}, Live: v.Live(c, h),
		Epoch: uint64(h.Epoch), Source: api.NullString(h.Source),
	}
	if h.Lost {
		out.Marks = append(out.Marks, "lost")
	}
	if h.Unconfirmed {
		out.Marks = append(out.Marks, "unconfirmed")
	}
	out.Address, out.Zone = serviceOn(v.Node(h.Node))
	if c.Spec.Acks != nil { // only members have an address in the state
		out.Address = ""
		if m := v.Replication(c.ID).Member(h.Node); m != nil {
			out.Address = m.Address
		}
	}
	return out
}

// serviceOn returns where the service of a node can be reached, and the node's zone. n may be nil.
func serviceOn(n *placement.Node) (address string, zone api.NullString) {
	if n == nil {
		return "", ""
	}
	return cmp.Or(n.Addresses.Service, n.Addresses.HTTP), api.NullString(n.Zone)
}

func renderOwner(v *fsm.View, c *placement.Chain, known status.Known) (*api.Owner, *api.Vacancy) {
	o := v.Owner(c.ID)
	switch {
	case o == nil:
		return nil, nil
	case o.Vacant():
		return nil, &api.Vacancy{Since: api.ClusterTime(o.Since), Why: known.WhyVacant(&v.View, c)}
	}
	// An age computed from Since can be too short after all nodes have restarted, because cluster time does not
	// advance while the cluster is down. The decisions record the time of day of each change of owner.
	out := &api.Owner{Node: string(o.Node), Token: o.Token, Since: api.ClusterTime(o.Since), State: "active"}
	if o.Yielding != "" {
		out.State = "yielding"
	}
	if w := v.WorkerAt(o.Node); w != nil {
		out.Address, out.Zone, out.Name = w.Address, api.NullString(w.Zone), api.NullString(w.Name)
	} else {
		out.Address, out.Zone = serviceOn(v.Node(o.Node))
	}
	if m := o.Replication.Member(o.Node); m != nil {
		out.Address = m.Address
	}
	return out, nil
}

func renderMove(chain placement.ChainID, m *placement.Move) api.Move {
	return api.Move{
		ID: uint64(m.ID), Chain: string(chain), Cause: string(m.Cause),
		From: api.NullString(m.From), To: string(m.To), Phase: string(m.Phase),
		Opened: api.ClusterTime(m.Opened), Deadline: api.ClusterTime(m.Deadline),
		BytesDone: m.BytesDone, BytesTotal: m.BytesTotal,
		ScoreFrom: renderScore(m.ScoreFrom), ScoreTo: renderScore(m.ScoreTo),
	}
}

func renderScore(s placement.Score) *float64 {
	if s == placement.NoScore {
		return nil
	}
	return new(s.Float())
}

func renderContent(c *placement.Content) *api.Content {
	if c == nil {
		return nil
	}
	return &api.Content{Version: uint64(c.Version), SHA256: c.SHA256, Size: c.Size}
}

func (s *Server) renderNode(v *fsm.View, n *placement.Node, status *Status, facts placement.Facts, heard map[placement.NodeID]bool) api.Node {
	u := v.Usage(n.ID)
	out := api.Node{
		ID: string(n.ID), Instance: n.Instance, Incarnation: uint64(n.Incarnation), Role: string(n.Role),
		Leader: status.Leader != nil && status.Leader.Node == n.ID,
		State:  string(n.State), Eligibility: string(n.Eligibility), Maintenance: renderMaintenance(n),
		Confirmed: n.State == placement.NodeAlive && n.Inventoried && u.Unconfirmed == 0,
		Zone:      n.Zone, Labels: n.Labels.Map(),
		Addresses:     api.Addresses{Node: n.Addresses.Node, HTTP: n.Addresses.HTTP, Service: api.NullString(n.Addresses.Service)},
		CapacityBytes: n.CapacityBytes, UsedBytes: u.UsedBytes, Weight: n.Weight.Float(),
		Holders: api.HolderCounts{Pulling: u.Pulling, Ready: u.Ready, Dropping: u.Dropping}, Owners: v.OwnedOn(n.ID).Len(),
		NoSpace: n.NoSpace, DrainDeadline: api.ClusterTime(n.DrainDeadline), Version: n.Version,
		Capabilities: n.Capabilities.Map(), Spellings: spellings(n.Capabilities), Drain: s.drainOf(v, n),
		Rack: n.Rack, Resources: renderResources(n.Resources), UsedResources: renderResources(v.Used(n.ID)), LoadCapacity: n.LoadCapacity.Float(),
		Conditions: s.conditionsOf(n, status.Node), NonVoter: n.NonVoter, QuarantineWhy: fsm.WhyQuarantined(n),
	}
	if n.Eligibility == placement.Drained || n.State != placement.NodeAlive {
		out.KeptChains = len(v.KeptOn(n.ID))
	}
	if heard != nil {
		out.Heard = new(heard[n.ID])
	}
	if n.Eligibility == placement.Drained && out.Drain.Members > 0 { // its last copy has left without a report
		out.Eligibility = string(placement.Draining)
	}
	if n.Absent() && out.Drain == nil { // a client that waits for a drain needs its state
		out.Eligibility = string(placement.Maintenance)
	}
	if sample, ok := facts.Sample(n.ID); ok {
		renderSample(&out, &sample)
	}
	for _, voter := range status.Voters {
		out.Voter = out.Voter || voter == n.ID
	}
	return out
}

// renderResources returns a map that is not nil, so that JSON has {} for none.
func renderResources(l placement.Resources) map[string]float64 {
	if len(l) == 0 {
		return map[string]float64{}
	}
	return l.Map()
}

// renderSample adds a node's telemetry. Unknown values stay null.
func renderSample(out *api.Node, s *placement.Sample) {
	if !math.IsNaN(s.Load) && !math.IsInf(s.Load, 0) {
		out.Load = new(s.Load)
	}
	if s.FreeBytes >= 0 {
		out.FreeBytes = new(s.FreeBytes)
	}
	if s.MemoryFreeBytes >= 0 {
		out.MemoryFreeBytes = new(s.MemoryFreeBytes)
	}
}

func renderDecision(r story.Record) api.Decision {
	d := &r.Decision
	verdict := string(r.Verdict)
	if r.Verdict == placement.Accepted {
		verdict = "accepted"
	}
	source, name := d.Source, ""
	if d.Kind == fsm.KindWorker {
		source, name = "", string(d.Source)
	}
	return api.Decision{
		Revision: uint64(r.Revision), Index: r.Index, Term: r.Term, Chain: string(d.Chain),
		Kind: string(d.Kind), Cause: string(d.Cause), From: api.NullString(d.From), To: api.NullString(d.To),
		Source: api.NullString(source), Reason: d.Reason.String(), Verdict: verdict,
		ScoreFrom: renderScore(d.ScoreFrom), ScoreTo: renderScore(d.ScoreTo),
		Actor: r.Actor, ClusterTime: api.ClusterTime(r.At), WallTime: r.Wall.UTC(),
		ReasonName: string(d.Reason.Name), Was: r.Was(), Title: r.Title(), Detail: r.Detail(), ToName: name,
	}
}

func renderConfig(c *placement.Config) *api.Config {
	return &api.Config{
		ScoreFloor: c.ScoreFloor, LazyFloor: c.LazyFloor, HysteresisGap: c.HysteresisGap,
		Cooldown: api.Duration(c.Cooldown), ConstraintCooldown: api.Duration(c.ConstraintCooldown),
		TickInterval: api.Duration(c.TickInterval), RepairDelay: api.Duration(c.RepairDelay),
		RepairPauseMax: api.Duration(c.RepairPauseMax), SickAfter: api.Duration(c.SickAfter),
		SwapMode: string(c.SwapMode), MovesMax: c.MovesMax, BalanceMovesMax: c.BalanceMovesMax,
		DrainMovesMax: c.DrainMovesMax, NodeMovesInMax: c.NodeMovesInMax, NodeMovesOutMax: c.NodeMovesOutMax,
		RepairMovesInMax: c.RepairMovesInMax, MoveDeadline: api.Duration(c.MoveDeadline),
		QuarantineAfter: c.QuarantineAfter, BackoffMin: api.Duration(c.BackoffMin), BackoffMax: api.Duration(c.BackoffMax),
		DropGrace: api.Duration(c.DropGrace), RequestTTL: api.Duration(c.RequestTTL),
		TombstoneTTL: api.Duration(c.TombstoneTTL), ForcedTTL: api.Duration(c.ForcedTTL),
		MaxVoters: c.MaxVoters, DeadServerTimeout: api.Duration(c.DeadServerTimeout),
		WriteCopies: c.WriteCopies, ContentSizeMax: c.ContentSizeMax,
		MoveBandwidth: c.MoveBandwidth, MoveHorizon: api.Duration(c.MoveHorizon),
		LeaseTTL: api.Duration(c.LeaseTTL), HandoverTimeout: api.Duration(c.HandoverTimeout), OwnerCooldown: api.Duration(c.OwnerCooldown),
		DeleteGrace:      api.Duration(c.DeleteGrace),
		BalanceResources: api.Names(cmp.Or(c.BalanceResources, placement.BalanceResourcesDefault)), DiskFull: c.FullAt(),
	}
}

func readConfig(c *api.Config) placement.Config {
	return placement.Config{
		ScoreFloor: c.ScoreFloor, LazyFloor: c.LazyFloor, HysteresisGap: c.HysteresisGap,
		Cooldown: time.Duration(c.Cooldown), ConstraintCooldown: time.Duration(c.ConstraintCooldown),
		TickInterval: time.Duration(c.TickInterval), RepairDelay: time.Duration(c.RepairDelay),
		RepairPauseMax: time.Duration(c.RepairPauseMax), SickAfter: time.Duration(c.SickAfter),
		SwapMode: placement.SwapMode(c.SwapMode), MovesMax: c.MovesMax, BalanceMovesMax: c.BalanceMovesMax,
		DrainMovesMax: c.DrainMovesMax, NodeMovesInMax: c.NodeMovesInMax, NodeMovesOutMax: c.NodeMovesOutMax,
		RepairMovesInMax: c.RepairMovesInMax, MoveDeadline: time.Duration(c.MoveDeadline),
		QuarantineAfter: c.QuarantineAfter, BackoffMin: time.Duration(c.BackoffMin), BackoffMax: time.Duration(c.BackoffMax),
		DropGrace: time.Duration(c.DropGrace), RequestTTL: time.Duration(c.RequestTTL),
		TombstoneTTL: time.Duration(c.TombstoneTTL), ForcedTTL: time.Duration(c.ForcedTTL),
		MaxVoters: c.MaxVoters, DeadServerTimeout: time.Duration(c.DeadServerTimeout),
		WriteCopies: c.WriteCopies, ContentSizeMax: c.ContentSizeMax,
		MoveBandwidth: c.MoveBandwidth, MoveHorizon: time.Duration(c.MoveHorizon),
		LeaseTTL: time.Duration(c.LeaseTTL), HandoverTimeout: time.Duration(c.HandoverTimeout), OwnerCooldown: time.Duration(c.OwnerCooldown),
		DeleteGrace:      time.Duration(c.DeleteGrace),
		BalanceResources: unlessDefault(string(c.BalanceResources), placement.BalanceResourcesDefault),
		DiskFull:         unlessDefault(c.DiskFull, placement.DiskFullDefault),
	}
}

// unlessDefault returns value, or zero for the default: every feature level can store that.
func unlessDefault[T comparable](value, standard T) (stored T) {
	if value != standard {
		stored = value
	}
	return stored
}
