package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/consensus"
	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// AnswerJoin admits a node or refuses it. Only the leader can do this.
func (m *Member) AnswerJoin(ctx context.Context, peer transport.Identity, req rpc.JoinRequest) (rpc.JoinAnswer, error) {
	if a := &req.Announce; a.Instance != peer.Instance || a.Process != peer.Process || string(a.Node) != peer.Node {
		return rpc.JoinAnswer{}, errors.New("a node can only join as itself")
	}
	// A follower checks a new node too, because the leader may be an older build.
	if code := m.keyMismatch(peer, req.Key); code != "" && peer.ClusterID == "" {
		return rpc.JoinAnswer{}, m.refuseKey(peer, code)
	}
	return m.admitProcess(ctx, peer, req)
}

// acceptJoin admits the leader's own process.
func (m *Member) acceptJoin(ctx context.Context, req rpc.JoinRequest) (rpc.JoinAnswer, error) {
	return m.admitProcess(ctx, m.Identity(), req)
}

func (m *Member) admitProcess(
	ctx context.Context, peer transport.Identity, req rpc.JoinRequest,
) (rpc.JoinAnswer, error) {
	state := m.cfg.Consensus
	term := state.Serving(ctx)
	if term == nil {
		return rpc.JoinAnswer{}, state.NotLeader()
	}
	if err := m.refuseRemoved(ctx, term, req); err != nil {
		return rpc.JoinAnswer{}, err
	}
	candidate, err := m.checkKey(ctx, peer, req)
	if err != nil {
		return rpc.JoinAnswer{}, err
	}
	if w := req.Whole; w != nil { // only what it describes: the identity has been checked in Announce
		req.Announce.Labels, req.Announce.Numbers, req.Announce.Texts = w.Labels, w.Numbers, w.Texts
	}
	a := *req.Announce.AtLevel(state.View().FeatureLevel)
	if err := m.refuseCopy(ctx, consensus.NodesByInstance(state.View())[a.Instance], a.Process); err != nil {
		return rpc.JoinAnswer{}, err
	}
	if hasJoined(state.View(), term, a) {
		// Once this is committed, so is the raft configuration, which came before it.
		a.Ended = 0
		result, err := propose(ctx, term, a.Node, "asked to join again", &a)
		return joinAnswer(state.View(), result.Incarnation), err
	}
	if err := term.Lock(ctx); err != nil {
		return rpc.JoinAnswer{}, err
	}
	defer term.Unlock()
	// The state machine checks the level too, but only after the raft configuration has changed.
	if level := state.View().FeatureLevel; a.FeatureLevel < level {
		if req.ReadsLevel {
			return rpc.JoinAnswer{LevelNeeded: level}, nil
		}
		return rpc.JoinAnswer{}, refuseLevel(level, &a)
	}
	if a.Addresses.Node == "" {
		return rpc.JoinAnswer{}, &rpc.RefusedError{Code: placement.Invalid, Detail: fmt.Sprintf("node %s has announced no node address", a.Node)}
	}
	// The state machine checks this too, but only after the older server has been
	// removed.
	if verdict := state.View().MayTakeName(a.Node, a.Instance); !verdict.OK() {
		return rpc.JoinAnswer{}, &rpc.RefusedError{Code: verdict.Code, Detail: verdict.Detail}
	}
	if err := m.removeStaleServers(ctx, term, a); err != nil {
		return rpc.JoinAnswer{}, err
	}
	if err := m.freeAddress(ctx, term, a); err != nil {
		return rpc.JoinAnswer{}, err
	}
	if candidate { // not earlier: with the cluster id, it accepts raft streams meant for a stale server
		return joinAnswer(state.View(), 0), nil
	}
	decided := m.cfg.Supersede(a.Node)
	result, err := enter(ctx, term, a)
	decided(!errors.Is(err, consensus.ErrOutcomeUnknown))
	if err != nil {
		return rpc.JoinAnswer{}, err
	}
	m.cfg.RaiseLevel(ctx, term) // a new cluster may now be complete
	answer := joinAnswer(state.View(), result.Incarnation)
	answer.Heartbeat = term.FirstHeartbeat()
	return answer, nil
}

// enter commits the announcement of a process and its server in the raft configuration,
// both at once, so that many nodes can join quickly. If the state machine refuses the
// process, a new server is removed again.
func enter(ctx context.Context, term *consensus.Term, a fsm.Announce) (result fsm.Result, err error) {
	id, before := raft.ServerID(a.Instance), term.Servers()
	var announcing sync.WaitGroup
	announcing.Go(func() { result, err = propose(ctx, term, a.Node, "process started", &a) })
	notAdded := addServer(ctx, term, id, raft.ServerAddress(a.Addresses.Node))
	announcing.Wait()
	isNew := !slices.ContainsFunc(before, func(s raft.Server) bool { return s.ID == id })
	if _, refused := errors.AsType[*rpc.RefusedError](err); refused && isNew && notAdded == nil {
		return result, errors.Join(err, term.Remove(ctx, id))
	}
	return result, cmp.Or(err, notAdded)
}

func joinAnswer(view *fsm.View, incarnation placement.Incarnation) rpc.JoinAnswer {
	return rpc.JoinAnswer{ClusterID: view.ClusterID, Incarnation: incarnation, Index: view.Index, Heartbeat: view.Heartbeat.Timeout}
}

// hasJoined reports whether the leader has already admitted a process. While many nodes
// join, some give up waiting for the answer and ask again. They must not wait for the
// others again.
func hasJoined(view *fsm.View, term *consensus.Term, a fsm.Announce) bool {
	n := view.Node(a.Node)
	return n != nil && n.Instance == a.Instance && n.Process == a.Process && n.Addresses == placement.Addresses(a.Addresses) &&
		slices.ContainsFunc(term.Servers(), func(s raft.Server) bool {
			return string(s.ID) == a.Instance && string(s.Address) == a.Addresses.Node
		})
}

// propose commits an operation that a node requests about itself.
func propose(ctx context.Context, term *consensus.Term, node placement.NodeID, reason string, body fsm.Body) (fsm.Result, error) {
	results, err := term.Propose(ctx, consensus.Fence{}, fsm.Op{Actor: fsm.NodeActor(node), Reason: reason, Body: body})
	if err != nil {
		return fsm.Result{}, err
	}
	if res := results[0]; !res.OK() {
		return res, &rpc.RefusedError{Code: res.Code, Detail: res.Detail}
	}
	return results[0], nil
}

// removeStaleServers removes an older server that has the same node id. If it may still be
// alive, it refuses the new node instead.
func (m *Member) removeStaleServers(ctx context.Context, term *consensus.Term, a fsm.Announce) error {
	old := m.cfg.Consensus.View().Node(a.Node)
	if old == nil || old.Instance == a.Instance || !slices.ContainsFunc(term.Servers(), func(s raft.Server) bool { return string(s.ID) == old.Instance }) {
		return nil
	}
	if old.State != placement.NodeDead && old.State != placement.NodeLeft {
		return &rpc.RefusedError{Code: placement.NodeIDTaken, Detail: fmt.Sprintf("node %s at %s is %s and has another data directory: wait until it is dead, or give the new node another id", old.ID, old.Addresses.Node, old.State)}
	}
	m.log.Info("removing a stale server", "instance", old.Instance, "address", old.Addresses.Node, "for", a.Node)
	return term.Remove(ctx, raft.ServerID(old.Instance))
}

// freeAddress takes the announced address from another server that the raft configuration lists
// there. That server keeps its vote: it may have moved, or come back elsewhere with its data
// (docs/internals/rules.md#s27). If it still answers at the address, the new node is refused instead.
func (m *Member) freeAddress(ctx context.Context, term *consensus.Term, a fsm.Announce) error {
	for _, s := range term.Servers() {
		if string(s.ID) == a.Instance || string(s.Address) != a.Addresses.Node {
			continue
		}
		if m.cfg.Consensus.AnswersAt(ctx, transport.Target{Instance: string(s.ID), Address: a.Addresses.Node}) {
			return &rpc.RefusedError{Code: placement.NodeIDTaken, Detail: fmt.Sprintf("node %s advertises %s, but another node answers there: check --advertise", a.Node, s.Address)}
		}
		m.log.Info("a node has taken the address of another server", "address", s.Address, "instance", s.ID, "for", a.Node)
		return term.ForgetAddress(ctx, s.ID)
	}
	return nil
}

// addServer ensures that the raft configuration has the server with this address. A new
// server becomes a nonvoter.
func addServer(ctx context.Context, term *consensus.Term, id raft.ServerID, address raft.ServerAddress) error {
	for _, s := range term.Servers() {
		if s.ID == id && s.Address == address {
			return nil
		}
	}
	return term.AddNonvoter(ctx, id, address)
}

// AnswerLeave removes a node permanently. Only the leader can do this.
func (m *Member) AnswerLeave(ctx context.Context, peer transport.Identity, req rpc.LeaveRequest) (struct{}, error) {
	if err := m.Authorize(peer, req.Node); err != nil {
		return struct{}{}, err
	}
	return m.acceptLeave(ctx, req)
}

func (m *Member) acceptLeave(ctx context.Context, req rpc.LeaveRequest) (struct{}, error) {
	term := m.cfg.Consensus.Term()
	if term == nil {
		return struct{}{}, m.cfg.Consensus.NotLeader()
	}
	if req.Instance == m.Instance() {
		return struct{}{}, errors.New("the leader must transfer leadership before it leaves")
	}
	if err := term.Lock(ctx); err != nil {
		return struct{}{}, err
	}
	defer term.Unlock()
	if err := term.CheckRemoval(ctx, raft.ServerID(req.Instance)); err != nil {
		return struct{}{}, err
	}
	_, err := propose(ctx, term, req.Node, "left the cluster", &fsm.Leave{Node: req.Node, Instance: req.Instance, Incarnation: req.Incarnation})
	if err != nil {
		return struct{}{}, err
	}
	for _, s := range term.Servers() {
		if string(s.ID) == req.Instance {
			return struct{}{}, term.Remove(ctx, s.ID)
		}
	}
	return struct{}{}, nil
}

// Leave takes this node out of the cluster permanently. Its copies count as lost at once
// and are replaced elsewhere. A leader first transfers leadership. The caller should then
// stop the node. A voter is refused if the others would have no majority without it.
func (m *Member) Leave(ctx context.Context) error {
	for {
		err := m.tryLeave(ctx)
		refused, isRefusal := errors.AsType[*rpc.RefusedError](err)
		if err == nil || isRefusal {
			if isRefusal {
				return refused
			}
			m.left.Store(true)
			return nil
		}
		if !wait.Sleep(ctx, wait.Backoff(1)) {
			return fmt.Errorf("leave the cluster: %w", err)
		}
	}
}

func (m *Member) tryLeave(ctx context.Context) error {
	if m.bootstrap.Load() == nil {
		return consensus.ErrStopped
	}
	if term := m.cfg.Consensus.Term(); term != nil {
		if len(m.cfg.Consensus.Status().Voters) == 1 {
			return &rpc.RefusedError{Code: placement.LastCopy, Detail: "this node is the only voter: add another server before it leaves"}
		}
		if err := term.TransferLeadership(ctx, nil); err != nil {
			return err
		}
	}
	leave := rpc.LeaveRequest{Node: m.cfg.Announce.Node, Instance: m.Instance(), Incarnation: m.Incarnation()}
	_, err := rpc.AskLeader(ctx, m.cfg.Port, m.cfg.Consensus, rpc.MethodLeave, leave, m.acceptLeave)
	return err
}
