package server

import (
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Operator gives access to raft and snapshots.
type Operator interface {
	// Raft returns the raft configuration as known to this node.
	Raft() Raft
	// Transfer transfers leadership to a voter; "": any. It works only on the leader.
	Transfer(ctx context.Context, to placement.NodeID, by string) error
	// Restore replaces the state with a snapshot (docs/internals/rules.md#s5). It works only on the
	// leader.
	Restore(ctx context.Context, saved io.Reader, opts Restoration) error
}

// Restoration has the options of a restore.
type Restoration struct {
	By      string // actor and reason, for the log
	Foreign bool   // accept a snapshot of another cluster

	Actor, Reason string // for the audit
}

// Raft is the raft configuration and the position of this node in the log.
type Raft struct {
	Index       uint64
	CommitIndex uint64
	Servers     []RaftServer
}

// RaftServer is a member of the raft configuration.
type RaftServer struct {
	Node          placement.NodeID // "": it has not announced itself
	Instance      string
	Address       string
	Voter, Leader bool
	Known         bool          // Match and LastContact are known: on the leader only
	Match         uint64        // last entry in its log
	LastContact   time.Duration // time since then
}

func (s *Server) addOperatorRoutes() {
	const path = "/v1/snapshot"
	s.plain(route{
		method: http.MethodGet, path: path, id: "get-snapshot", summary: "Save the state",
		long: true, doc: getSnapshotDoc(),
	}, []string{"consistency", "timeout"}, s.getSnapshot)
	s.plain(route{
		method: http.MethodPut, path: path, id: "put-snapshot", summary: "Restore a saved state, under a new lineage",
		long: true, doc: putSnapshotDoc(),
	}, []string{"timeout", "reason", "foreign"}, s.putSnapshot)
	handle(s, route{method: http.MethodGet, path: "/v1/raft", id: "get-raft", summary: "The raft configuration", kind: read, stale: true}, s.getRaft)
	handle(s, route{method: http.MethodPost, path: "/v1/raft/transfer", id: "transfer-leadership", summary: "Transfer leadership to another voter", kind: write, body: api.TransferRequest{}}, s.transfer)
}

// getSnapshot streams this node's own state at the requested consistency. The snapshot ends with a
// checksum.
func (s *Server) getSnapshot(w http.ResponseWriter, r *http.Request) error {
	x := exchangeOf(r.Context())
	v, err := s.catchUp(x)
	switch {
	case err != nil:
		return err
	case v.ClusterID == "":
		return api.NewProblem(api.NotReady, "the cluster has not been founded yet")
	}
	s.stamp(x, v)
	w.Header().Set(api.HeaderCluster, v.ClusterID)
	w.Header().Set("Content-Type", "application/octet-stream")
	if r.Method == http.MethodHead {
		return nil
	}
	if _, err := v.WriteTo(w); err != nil {
		panic(http.ErrAbortHandler) // the snapshot is incomplete
	}
	return nil
}

// putSnapshot restores a snapshot here if this node is the leader, and otherwise streams it to the
// leader. It does not retry, because the body can be read only once.
func (s *Server) putSnapshot(w http.ResponseWriter, r *http.Request) error {
	x := exchangeOf(r.Context())
	opts, err := s.restoration(x, r)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.Context(), x.timeout)
	defer cancel()
	leader, err := s.cfg.Leadership.WaitLeader(ctx)
	if err != nil {
		return noAnswer(false, x.timeout)
	}
	// This also limits the part of the body that is not read here but discarded by net/http.
	timeout := s.limits.BodyTimeout + time.Duration(r.ContentLength/bodyBytesSecond)*time.Second
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(timeout)) // tests have no connection
	switch {
	case s.cfg.Leadership.Status().IsLeader:
		err = s.restoreHere(w, r, x, opts)
	case x.forwarded:
		err = ErrNotLeader
	default:
		err = s.restoreThere(w, r, x, leader)
	}
	if errors.Is(err, ErrOutcomeUnknown) {
		return api.NewProblem(api.OutcomeUnknown, "the snapshot may or may not have been restored: before you retry, check whether the lineage in /v1/status has changed")
	}
	return err
}

// restoration checks the parameters before the body is read.
func (s *Server) restoration(x *exchange, r *http.Request) (Restoration, error) {
	v := s.cfg.State.View()
	foreign := r.URL.Query().Get("foreign")
	confirm := r.Header.Get(api.HeaderConfirm)
	reason, err := x.reasonOf("")
	switch {
	case err != nil:
		return Restoration{}, err
	case v.ClusterID == "":
		return Restoration{}, api.NewProblem(api.NotReady, "the cluster has not been founded yet")
	case confirm != v.ClusterID:
		return Restoration{}, api.InvalidField(api.HeaderConfirm, "%s: a restore replaces the state of the whole cluster: confirm it with the cluster's id, %s, not %.80q", api.HeaderConfirm, v.ClusterID, confirm)
	case foreign != "" && foreign != "0" && foreign != "1":
		return Restoration{}, api.InvalidField("foreign", "foreign: %.40q is not 0 or 1", foreign)
	case r.ContentLength < 0:
		return Restoration{}, api.NewProblem(api.LengthRequired, "a Content-Length is required")
	case r.ContentLength > api.SnapshotBytesMax:
		return Restoration{}, api.NewProblem(api.TooLarge, "the snapshot has %d bytes, at most %d are allowed", r.ContentLength, int64(api.SnapshotBytesMax))
	case x.lineage != "" && x.lineage != v.Lineage:
		return Restoration{}, api.NewProblem(api.StaleGeneration, "the cluster has lineage %s, not %s: a snapshot was restored meanwhile, perhaps by an earlier attempt of this request", v.Lineage, x.lineage)
	}
	return Restoration{
		By: s.signature(r.Context(), reason), Foreign: foreign == "1",
		Actor: actor(r.Context()), Reason: reason,
	}, nil
}

// signature returns actor and reason for the node's log.
func (s *Server) signature(ctx context.Context, reason string) string {
	if reason == "" {
		return actor(ctx)
	}
	return actor(ctx) + ": " + reason
}

func (s *Server) restoreHere(w http.ResponseWriter, r *http.Request, x *exchange, opts Restoration) error {
	if err := s.cfg.Operator.Restore(r.Context(), paced(w, r, s.limits.BodyTimeout), opts); err != nil {
		return err //nolint:wrapcheck // see problem
	}
	v := s.cfg.State.View()
	s.stamp(x, v)
	writeJSON(w, http.StatusOK, "application/json", api.Restored{Lineage: v.Lineage, Revision: uint64(v.Revision), Missing: texts(v.RestoreGuard)})
	return nil
}

func (s *Server) restoreThere(w http.ResponseWriter, r *http.Request, x *exchange, leader Leader) error {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	self, unwatch := s.watchLeader(leader, cancel)
	defer unwatch()
	out := s.outgoing(ctx, x, leader, self)
	out.Body, out.ContentLength = r.Body, r.ContentLength
	resp, code := s.roundTrip(ctx, leader, out, true)
	switch code {
	case "":
	case api.OutcomeUnknown:
		return ErrOutcomeUnknown
	default:
		return noAnswer(false, x.timeout)
	}
	defer resp.Body.Close()
	copyHead(w, resp)
	_, _ = io.Copy(w, resp.Body) // the client is gone if this fails
	return nil
}

func (s *Server) getRaft(ctx context.Context, _ *ReadParams) (*api.RaftState, error) {
	if _, err := s.view(ctx); err != nil {
		return nil, err
	}
	status, raft := s.cfg.Leadership.Status(), s.cfg.Operator.Raft()
	out := &api.RaftState{
		Node: string(status.Node), Term: status.Term, Index: raft.Index, CommitIndex: raft.CommitIndex,
		Servers: list(raft.Servers, renderServer),
	}
	if l := status.Leader; l != nil {
		out.Leader = &api.Leader{Node: string(l.Node), HTTP: l.HTTP}
	}
	for i := range out.Servers {
		n := s.cfg.State.View().Node(placement.NodeID(out.Servers[i].Node))
		out.Servers[i].NonVoter = n != nil && n.NonVoter
	}
	return out, nil
}

func renderServer(r RaftServer) api.RaftServer {
	out := api.RaftServer{Node: api.NullString(r.Node), Instance: r.Instance, Address: r.Address, Voter: r.Voter, Leader: r.Leader}
	if r.Known {
		ago := api.Seconds(r.LastContact)
		out.Match, out.LastContact = &r.Match, &ago
	}
	return out
}

func (s *Server) transfer(ctx context.Context, _ *WriteParams) (*api.Done, error) {
	x := exchangeOf(ctx)
	var body api.TransferRequest
	reason, err := x.decodeWithReason(&body, &body.Reason, true)
	if err != nil {
		return nil, err
	}
	var to placement.NodeID
	if body.To != "" {
		if to, err = nodeID("to", string(body.To)); err != nil {
			return nil, err
		}
	}
	askedIn := x.askedIn
	if x.forwarded {
		askedIn, _ = strconv.ParseUint(x.r.Header.Get(api.HeaderAskedIn), 10, 64)
	}
	// The leader that was asked first may transfer leadership without being able to answer.
	if handedOver := to == "" && askedIn > 0 && askedIn < s.cfg.Leadership.Status().Term; !handedOver {
		s.auditTransfer(ctx, to, reason)
		if err := s.cfg.Operator.Transfer(ctx, to, s.signature(ctx, reason)); err != nil {
			return nil, err //nolint:wrapcheck // see problem
		}
	}
	v := s.cfg.State.View()
	s.stamp(x, v)
	return &api.Done{Revision: uint64(v.Revision)}, nil
}

// auditTransferWait is how long a transfer of leadership waits for its entry in the audit.
const auditTransferWait = time.Second

// auditTransfer adds the request for a transfer to the audit, unless the transfer will be refused or
// change nothing. It precedes the transfer, because this node cannot commit afterwards. A failure
// does not stop the transfer: a leader that cannot commit is a good reason to ask for another.
func (s *Server) auditTransfer(ctx context.Context, to placement.NodeID, reason string) {
	v := s.cfg.State.View()
	if n := v.Node(to); v.FeatureLevel < feature.Told || n != nil && (n.WhyNoVote() != "" || n.Slow()) {
		return
	}
	canLead := func(r RaftServer) bool { return r.Voter && !r.Leader && (to == "" || r.Node == to) }
	if !slices.ContainsFunc(s.cfg.Operator.Raft().Servers, canLead) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, auditTransferWait)
	defer cancel()
	op := fsm.Op{Actor: actor(ctx), Reason: reason, Request: exchangeOf(ctx).request, Body: &fsm.Elected{Node: to}}
	_, _ = s.cfg.Writer.Propose(ctx, op) // the log of the leader also names the requester
}
