package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/holdfast-cluster/holdfast/agent/supervise"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/server"
	"github.com/holdfast-cluster/holdfast/cluster"
	"github.com/holdfast-cluster/holdfast/content"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// bridge adapts a node to the interfaces of the API handlers.
type bridge struct {
	node *cluster.Node
	desk *supervise.Desk // nil without a Service
}

var (
	_ server.State      = bridge{}
	_ server.Writer     = bridge{}
	_ server.Leadership = bridge{}
	_ server.Decider    = bridge{}
	_ server.Telemetry  = bridge{}
	_ server.Runner     = bridge{}
	_ content.Node      = bridge{}
)

// View implements server.State.
func (b bridge) View() *fsm.View { return b.node.View() }

// Read implements server.State.
func (b bridge) Read(ctx context.Context, linearizable bool) (*fsm.View, error) {
	level := cluster.FromLeader
	if linearizable {
		level = cluster.Linearizable
	}
	view, err := b.node.Read(ctx, level)
	return view, toServerError(err)
}

// Propose implements server.Writer.
func (b bridge) Propose(ctx context.Context, ops ...fsm.Op) ([]fsm.Result, error) {
	results, err := b.node.Propose(ctx, ops...)
	return results, toServerError(err)
}

// Status implements server.Leadership.
func (b bridge) Status() server.Status {
	s := b.node.Status()
	out := server.Status{
		Node: s.Node, IsLeader: s.IsLeader, Term: s.Term, LastContact: max(s.LastContact, 0),
		Voters: s.Voters, Ready: s.Ready, Behind: cmp.Or(s.Behind, s.CutOff), Failed: b.node.Failed().Err() != nil,
	}
	if s.Leader != nil {
		l := leader(*s.Leader)
		out.Leader = &l
	}
	return out
}

// joinStatus returns why the node is not in a cluster yet, or nil.
func (b bridge) joinStatus() *api.JoinStatus {
	status := b.node.JoinStatus()
	if status == nil {
		return nil
	}
	out := &api.JoinStatus{Waiting: status.Waiting, Seeds: []api.SeedStatus{}}
	for _, seed := range status.Seeds {
		out.Seeds = append(out.Seeds, api.SeedStatus(seed))
	}
	return out
}

// replicas returns what the comparisons of the servers' states have found, or nil before the first.
func (b bridge) replicas() *api.Replicas {
	c := b.node.Comparison()
	if c.Index == 0 {
		return nil
	}
	return &api.Replicas{Index: c.Index, Compared: c.Compared, Differ: c.Differ, Undecided: c.Undecided, Advice: api.NullString(c.Advice)}
}

// serves implements [server.Config.Serves]. A program acts for a chain only once it has been told.
func (b bridge) serves(chain placement.ChainID) (token placement.Token, ok bool) {
	token, ok = b.node.Serves(chain)
	return token, ok && (b.desk == nil || b.desk.Told(chain, token))
}

// renewalsLate implements [server.Config.RenewalsLate].
func (b bridge) renewalsLate() time.Duration { return b.node.WorkerBacklog().Late }

// WaitLeader implements server.Leadership.
func (b bridge) WaitLeader(ctx context.Context) (server.Leader, error) {
	l, err := b.node.WaitLeader(ctx)
	return leader(l), toServerError(err)
}

// LeaderChanged implements server.Leadership.
func (b bridge) LeaderChanged() <-chan struct{} { return b.node.LeaderChanged() }

func leader(l cluster.Leader) server.Leader {
	return server.Leader{Node: l.Node, Address: l.Address, HTTP: l.HTTP}
}

// NodeTransport implements server.Leadership.
func (b bridge) NodeTransport() http.RoundTripper { return b.node.NodeTransport() }

// Asking implements server.Runner.
func (b bridge) Asking() (answered func()) { return b.node.RunnerRequest() }

// AllowListing is the optional method of server.Runner.
func (b bridge) AllowListing() { b.node.AllowRunnerListing() }

// Report implements server.Runner.
func (b bridge) Report(ctx context.Context, report placement.Report, timeout time.Duration) (fsm.Result, error) {
	result, err := b.node.Report(ctx, report, timeout)
	return result, toServerError(err)
}

// DecideInput implements server.Decider.
func (b bridge) DecideInput(view *fsm.View) scheduler.Input { return b.node.DecideInput(view) }

// Facts implements server.Telemetry.
func (b bridge) Facts() placement.Facts { return b.node.Facts() }

// Incarnation implements content.Node.
func (b bridge) Incarnation() placement.Incarnation { return b.node.Incarnation() }

// Holds implements content.Node.
func (b bridge) Holds(lineage string) bool { return b.node.Holds(lineage) }

// AwaitContent implements content.Node.
func (b bridge) AwaitContent(ctx context.Context, chain placement.ChainID) error {
	return toServerError(b.node.AwaitContent(ctx, chain))
}

// toServerError converts a node's error to one that the handlers recognize.
func toServerError(err error) error {
	if err == nil {
		return nil
	}
	if _, ok := errors.AsType[*cluster.NotLeaderError](err); ok {
		return fmt.Errorf("%w: %w", server.ErrNotLeader, err)
	}
	if refused, ok := errors.AsType[*cluster.RefusedError](err); ok {
		return &server.Refusal{Code: refused.Code, Detail: refused.Detail}
	}
	switch {
	case errors.Is(err, cluster.ErrOutcomeUnknown):
		return fmt.Errorf("%w: %w", server.ErrOutcomeUnknown, err)
	case errors.Is(err, cluster.ErrAborted), errors.Is(err, cluster.ErrStopped):
		return fmt.Errorf("%w: %w", server.ErrNotLeader, err) // nothing was applied
	}
	return err
}
