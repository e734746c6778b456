package server

import (
	"context"
	"strconv"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// view returns the state at the requested consistency. For a blocking read, it waits until the state
// is newer than the revision.
func (s *Server) view(ctx context.Context) (*fsm.View, error) {
	x := exchangeOf(ctx)
	v, err := s.readOnce(ctx, x)
	if err != nil {
		return nil, err
	}
	if x.blocking {
		v = s.await(ctx, x, v, x.revision, func(v *fsm.View) bool { return uint64(v.Revision) > x.revision })
	}
	if x.route.isList() {
		if p := x.passGate(ctx); p != nil {
			return nil, p
		}
	}
	s.stamp(x, v)
	return v, nil
}

// readOnce returns the state at the requested consistency, without waiting for a newer one.
func (s *Server) readOnce(ctx context.Context, x *exchange) (*fsm.View, error) {
	if x.level == api.Stale {
		return s.own(x)
	}
	short, cancel := context.WithTimeout(ctx, x.timeout)
	defer cancel()
	return s.readAsLeader(short, x)
}

// readAsLeader returns the leader's state. A leader that cannot confirm before ctx ends that it still
// leads counts as none.
func (s *Server) readAsLeader(ctx context.Context, x *exchange) (*fsm.View, error) {
	v, err := s.cfg.State.Read(ctx, x.level == api.Linearizable)
	if err != nil && ctx.Err() != nil && x.r.Context().Err() == nil {
		return nil, ErrNotLeader
	}
	return v, err
}

// noAnswer returns the error for this request if no leader answered it. A read can do without one,
// but a stale state is no basis for stopping a node.
func (x *exchange) noAnswer(unknown bool) *api.Problem {
	p := noAnswer(unknown, x.timeout)
	if x.route.kind != write && x.route.kind != leaderOnly && x.route.id != canStopRoute {
		p.Detail += "; ?consistency=stale reads the last state that this node knows"
	}
	return p
}

// own returns this node's own state. It fails while the state is still empty, because every chain
// would seem to be missing; only the status is available then.
func (s *Server) own(x *exchange) (*fsm.View, error) {
	v := s.cfg.State.View()
	if v.Lineage == "" && !x.route.stale {
		return nil, api.NewProblem(api.NotReady, "this node has no state yet, because it is replaying its log or the cluster is not founded: ask another node, or retry in a moment")
	}
	return v, nil
}

// await waits until ready returns true, for at most ?wait=. It does not wait if the client has another
// lineage, or a revision that the leader has not reached (docs/internals/rules.md#s21).
func (s *Server) await(ctx context.Context, x *exchange, v *fsm.View, since uint64, ready func(*fsm.View) bool) *fsm.View {
	if since > uint64(v.Revision) && (x.level != api.Stale || s.cfg.Leadership.Status().IsLeader) {
		return v
	}
	lineage := v.Lineage
	if x.lineage != "" && x.lineage != lineage {
		return v
	}
	timer := time.NewTimer(x.wait)
	defer timer.Stop()
	for !ready(v) && v.Lineage == lineage {
		select {
		case <-v.Next():
			v = s.cfg.State.View()
		case <-timer.C:
			return v
		case <-ctx.Done():
			return v
		}
	}
	return v
}

// now returns the present cluster time. That of a view is the time of its last entry.
func (s *Server) now(v *fsm.View) placement.Time {
	if s.cfg.ClusterTime != nil {
		return s.cfg.ClusterTime(v)
	}
	return max(v.Now, placement.Time(s.leaderTime()))
}

// present returns a copy of v at the present cluster time, from which countdowns are rendered.
func (s *Server) present(v *fsm.View) *fsm.View {
	present := *v
	present.Now = s.now(v)
	return &present
}

// stamp sets the headers that every read has.
func (s *Server) stamp(x *exchange, v *fsm.View) {
	status := s.cfg.Leadership.Status()
	h := x.w.Header()
	h.Set(api.HeaderRevision, strconv.FormatUint(uint64(v.Revision), 10))
	h.Set(api.HeaderLineage, v.Lineage)
	h.Set(api.HeaderKnownLeader, strconv.FormatBool(status.Leader != nil))
	h.Set(api.HeaderLastContact, status.LastContact.Truncate(time.Millisecond).String())
	if stale := s.staleness(v, &status); stale != nil {
		h.Set(api.HeaderStale, stale.State)
	}
}

// chainOr404 returns the state and a chain.
func (s *Server) chainOr404(ctx context.Context, id string) (*fsm.View, *placement.Chain, error) {
	cid, err := chainID("id", id)
	if err != nil {
		return nil, nil, err
	}
	v, err := s.view(ctx)
	if err != nil {
		return nil, nil, err
	}
	c := v.Chain(cid)
	if c == nil {
		return nil, nil, unknownChain(cid)
	}
	return v, c, nil
}

// nodeOr404 returns the state and a node.
func (s *Server) nodeOr404(ctx context.Context, id string) (*fsm.View, *placement.Node, error) {
	nid, err := nodeID("id", id)
	if err != nil {
		return nil, nil, err
	}
	v, err := s.view(ctx)
	if err != nil {
		return nil, nil, err
	}
	n := v.Node(nid)
	if n == nil {
		return nil, nil, unknownNode(nid)
	}
	return v, n, nil
}
