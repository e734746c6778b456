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

// This file has the leader's side of joining and leaving, and [Member.Leave]. The joining node's side is in
// bootstrap.go and register.go.

// AnswerJoin handles a join request, with which a new node joins the cluster or a restarted member
// registers its process. Only the leader admits nodes; other nodes return a [*rpc.NotLeaderError].
func (m *Member) AnswerJoin(ctx context.Context, peer transport.Identity, req rpc.JoinRequest) (rpc.JoinAnswer, error) {
	if a := &req.Announce; a.Instance != peer.Instance || a.Process != peer.Process || string(a.Node) != peer.Node {
		return rpc.JoinAnswer{}, errors.New("a node can only join as itself")
	}
	// Followers check the gossip key of a new node too, because a leader with an older build does not.
	if code := m.keyMismatch(peer, req.Key); code != "" && peer.ClusterID == "" {
		return rpc.JoinAnswer{}, m.refuseGossipKey(peer, code)
	}
	return m.admitProcess(ctx, peer, req)
}

// admitSelf admits the leader's own process.
func (m *Member) admitSelf(ctx context.Context, req rpc.JoinRequest) (rpc.JoinAnswer, error) {
	return m.admitProcess(ctx, m.Identity(), req)
}

// admitProcess is the leader's side of a join. It commits the announcement of the process, which assigns
// an incarnation, and adds a new server to the raft configuration as a nonvoter. Package leader decides
// later whether the server gets a vote.
//
// It refuses a node that was removed, has the wrong gossip key, runs on a copied data directory, has too
// low a feature level, or claims the id or the address of a running node.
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
	mustProveKey, err := m.checkGossipKey(ctx, peer, req)
	if err != nil {
		return rpc.JoinAnswer{}, err
	}
	if w := req.Whole; w != nil { // take only labels and capabilities: the identity in Whole is unchecked
		req.Announce.Labels, req.Announce.Numbers, req.Announce.Texts = w.Labels, w.Numbers, w.Texts
	}
	a := *req.Announce.AtLevel(state.View().FeatureLevel)
	if err := m.refuseCopiedDir(ctx, consensus.NodesByInstance(state.View())[a.Instance], a.Process); err != nil {
		return rpc.JoinAnswer{}, err
	}
	if hasJoined(state.View(), term, a) {
		// The configuration change that added the server may not be committed yet. It precedes this entry in the
		// log, so it is committed when this entry is.
		a.Ended = 0
		result, err := propose(ctx, term, a.Node, "asked to join again", &a)
		return joinAnswer(state.View(), result.Incarnation), err
	}
	if err := term.Lock(ctx); err != nil {
		return rpc.JoinAnswer{}, err
	}
	defer term.Unlock()
	// Check the feature level now. The state machine checks it too, but only after the raft configuration has
	// changed.
	if level := state.View().FeatureLevel; a.FeatureLevel < level {
		if req.ReadsLevel {
			return rpc.JoinAnswer{LevelNeeded: level}, nil
		}
		return rpc.JoinAnswer{}, refuseLevel(level, &a)
	}
	if a.Addresses.Node == "" {
		return rpc.JoinAnswer{}, &rpc.RefusedError{Code: placement.Invalid, Detail: fmt.Sprintf("node %s has announced no node address", a.Node)}
	}
	// Check now that the node may take this id. The state machine checks that too, but only after the older
	// server has been removed.
	if verdict := state.View().MayTakeName(a.Node, a.Instance); !verdict.OK() {
		return rpc.JoinAnswer{}, &rpc.RefusedError{Code: verdict.Code, Detail: verdict.Detail}
	}
	if err := m.removeStaleServers(ctx, term, a); err != nil {
		return rpc.JoinAnswer{}, err
	}
	if err := m.freeAddress(ctx, term, a); err != nil {
		return rpc.JoinAnswer{}, err
	}
	// An older build now gets the cluster id, but no incarnation, so that it can prove its gossip key.
	if mustProveKey { // stale servers had to go first: a node with the cluster id would accept their raft streams
		return joinAnswer(state.View(), 0), nil
	}
	decided := m.cfg.Supersede(a.Node)
	result, err := commitJoin(ctx, term, a)
	decided(!errors.Is(err, consensus.ErrOutcomeUnknown))
	if err != nil {
		return rpc.JoinAnswer{}, err
	}
	m.cfg.RaiseLevel(ctx, term) // this may have been the last server that a new cluster waited for
	answer := joinAnswer(state.View(), result.Incarnation)
	answer.Heartbeat = term.FirstHeartbeat()
	return answer, nil
}

// commitJoin commits the announcement of a process and adds its server to the raft configuration. It does
// both concurrently, so that many nodes can join quickly. If the state machine refuses the announcement, a
// server that was just added is removed again.
func commitJoin(ctx context.Context, term *consensus.Term, a fsm.Announce) (result fsm.Result, err error) {
	id, before := raft.ServerID(a.Instance), term.Servers()
	var announcing sync.WaitGroup
	announcing.Go(func() { result, err = propose(ctx, term, a.Node, "process started", &a) })
	addErr := addServer(ctx, term, id, raft.ServerAddress(a.Addresses.Node))
	announcing.Wait()
	isNew := !slices.ContainsFunc(before, func(s raft.Server) bool { return s.ID == id })
	if _, refused := errors.AsType[*rpc.RefusedError](err); refused && isNew && addErr == nil {
		return result, errors.Join(err, term.Remove(ctx, id))
	}
	return result, cmp.Or(err, addErr)
}

func joinAnswer(view *fsm.View, incarnation placement.Incarnation) rpc.JoinAnswer {
	return rpc.JoinAnswer{ClusterID: view.ClusterID, Incarnation: incarnation, Index: view.Index, Heartbeat: view.Heartbeat.Timeout}
}

// hasJoined reports whether the leader has already admitted a process. While many nodes join, some give up
// waiting for the answer and ask again. Such a retry must not queue behind the other joins a second time.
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

// removeStaleServers removes from the raft configuration a server that has the joining node's id, but
// another data directory. Unless that server is dead or has left, it refuses the joining node instead.
//
// Suppose that n1 and n2 have stored an entry that n3 lacks, and n2 comes back with a wiped disk. If the
// new n2 inherited the old one's vote, it could elect n3, and the committed entry would be lost. So the
// old server is removed, and the new one starts as a nonvoter (docs/internals/rules.md#s14).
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

// freeAddress clears the address of another server that the raft configuration lists at the joining node's
// address. That server keeps its vote: it may have moved, or come back elsewhere with its data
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
			m.hasLeft.Store(true)
			return nil
		}
		if !wait.Sleep(ctx, wait.Backoff(1)) {
			return fmt.Errorf("leave the cluster: %w", err)
		}
	}
}

func (m *Member) tryLeave(ctx context.Context) error {
	if m.bootstrapper.Load() == nil {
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
