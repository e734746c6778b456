package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/copies"
	"github.com/holdfast-cluster/holdfast/cluster/gossip"
	"github.com/holdfast-cluster/holdfast/cluster/internal/digest"
	"github.com/holdfast-cluster/holdfast/cluster/internal/hostnames"
	"github.com/holdfast-cluster/holdfast/cluster/internal/links"
	"github.com/holdfast-cluster/holdfast/cluster/internal/lobby"
	"github.com/holdfast-cluster/holdfast/cluster/internal/nodesession"
	"github.com/holdfast-cluster/holdfast/cluster/internal/standings"
	"github.com/holdfast-cluster/holdfast/cluster/leader"
	"github.com/holdfast-cluster/holdfast/cluster/telemetry"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/replicas/driver"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/transport"
)

// Node is a member of a cluster. Create one with New; it can run only once.
type Node struct {
	cfg Config

	// The parts are made by assemble and run by start. None of them knows the Node.
	core
	hostNames     *hostnames.Network
	disks         *diskChecker
	nodes         nodeDirectory
	gossip        *gossip.Gossip
	lobby         *lobby.Lobby
	telemetry     *telemetry.Store
	volume        *adapterVolume
	leader        *leader.Loop
	httpTransport *termAwareTransport
	pullTransport *transport.NodeTransport

	copies         *copies.Service
	holder         *holder.Loop   // nil with an external runner or an adapter
	driver         *driver.Driver // nil without an adapter
	externalRunner *externalRunner
	ownerRecord    *ownerRecord
	leaseLink      *nodesession.Link
	ownerSession   *nodesession.Session // nil without a service
	workers        *workerRelay
	leaderInbox    leaderInbox
	loads          *telemetry.Loads
	replicaReports *standings.Sender

	conditions       *ownConditions
	certificate      *certificateMonitor
	serviceChecker   serviceChecker
	linkProbes       *linkProber
	linkChecker      *links.Checker
	isolationMonitor isolationMonitor
	scorers          *scorerNames
	catchUps         *catchUpMonitor
	prober           *prober
	readiness        *readiness
	stateComparer    *digest.Comparer
	history          historyService

	runCalled  atomic.Bool
	failedCtx  context.Context
	markFailed context.CancelCauseFunc
	portBound  chan struct{}   // closed once the node port is bound
	killedCtx  context.Context // cancelled by Kill
	kill       context.CancelFunc
}

// Run opens the data directory, starts all parts and runs until ctx ends; then it stops everything and
// returns nil. A leader first transfers leadership, and a voter hands its vote to a standby if there is
// one. If the node fails earlier, Run returns the cause, and the process should exit. Run also returns an
// error within seconds if a part does not stop, such as on a disk that hangs.
func (n *Node) Run(ctx context.Context) error {
	if !n.runCalled.CompareAndSwap(false, true) {
		return errors.New("cluster: Run called twice")
	}
	parts := newPartGroup(n.log)
	err := n.start(ctx, parts)
	if err == nil {
		err = n.waitForStop(ctx, parts)
	} else if ctx.Err() != nil && errors.Is(err, ctx.Err()) {
		n.log.Info("stopping: shut down during startup")
		err = nil
	}
	limit := stopTimeout
	if err == nil {
		n.consensus.RefuseVote()
		n.YieldOwned(n.killedCtx)
		n.handOverVote()
		n.handOverLeadership()
	} else if !errors.Is(err, errKilled) {
		n.markFailed(err)
		limit = failedStopTimeout
	}
	n.port.CloseStreams(transport.KindHTTP)
	n.httpTransport.CloseIdleConnections()
	n.pullTransport.CloseIdleConnections()
	if errors.Is(err, errKilled) {
		err = nil
	}
	if stuck := parts.stop(limit); stuck != nil {
		n.log.Error("giving up an orderly stop", "error", stuck)
		err = cmp.Or(err, stuck)
	}
	if err != nil {
		n.log.Error("node stopped", "error", err)
		return fmt.Errorf("node %s: %w", n.cfg.Node, err)
	}
	n.log.Info("node stopped")
	return nil
}

// How long a node waits for its parts to stop. Giving up is as safe as a crash.
const (
	stopTimeout       = 10 * time.Second
	failedStopTimeout = 3 * time.Second
)

// Failed returns a context that ends as soon as the node has failed, before Run has stopped its
// parts. [context.Cause] returns why.
func (n *Node) Failed() context.Context { return n.failedCtx }

// waitForStop returns nil when ctx ends, or the error that ends the node earlier.
func (n *Node) waitForStop(ctx context.Context, parts *partGroup) (err error) {
	select {
	case <-ctx.Done():
	case <-n.killedCtx.Done():
	case err = <-parts.firstError:
	case err = <-n.member.Expelled():
	}
	switch {
	case err == nil && n.killedCtx.Err() != nil: // Kill wins if ctx has ended too
		n.log.Info("stopping: killed")
		return errKilled
	case err == nil:
		n.log.Info("stopping: shutdown requested")
		return nil
	}
	n.log.Error("stopping: node failed", "error", err)
	n.consensus.Disconnect() // a disk that hangs may delay the shutdown
	return err
}

// Kill makes Run stop at once, without transferring leadership or leaving gossip, to
// simulate a crash in tests. It may be called more than once.
func (n *Node) Kill() { n.kill() }

// Bound returns a channel that is closed once the node port is bound and Address is
// known.
func (n *Node) Bound() <-chan struct{} { return n.portBound }

// Address returns the advertised node address, or "" before the port is bound.
func (n *Node) Address() string { return n.port.AdvertiseAddr() }

// View returns the local state, which may be behind the leader's.
func (n *Node) View() *fsm.View { return n.consensus.View() }

// Propose appends operations to the log and returns their results in order, once they are
// committed and applied on this node. If this node is not the leader, it returns a
// *NotLeaderError. After an error that wraps ErrOutcomeUnknown, the operations may or may
// not have been applied.
func (n *Node) Propose(ctx context.Context, ops ...fsm.Op) ([]fsm.Result, error) {
	return n.consensus.Propose(ctx, ops...)
}

// Read returns a view with the requested consistency. Only the leader can serve reads
// that are not stale; other nodes return a *NotLeaderError.
func (n *Node) Read(ctx context.Context, c Consistency) (*fsm.View, error) {
	return n.consensus.Read(ctx, c)
}

// Restore replaces the state of the cluster with a saved snapshot, under a new lineage
// and a restore guard (docs/internals/rules.md#s5). Only the leader can do this. A snapshot that
// is damaged, from another cluster or of a newer feature level is rejected and changes
// nothing. If ctx ends before the result is known, the restore may still happen.
func (n *Node) Restore(ctx context.Context, saved io.Reader, how RestoreOptions) error {
	return n.consensus.Restore(ctx, saved, how)
}

// Transfer transfers leadership to the given voter. If the node id is "", it chooses an up-to-date voter. The last
// argument names the requester in log messages.
func (n *Node) Transfer(ctx context.Context, to placement.NodeID, by string) error {
	return n.consensus.Transfer(ctx, to, by)
}

// Report commits a report from an external runner about this node's copies. A long report
// is sent in parts; each may wait up to timeout for a leader and the commit.
func (n *Node) Report(ctx context.Context, report placement.Report, timeout time.Duration) (fsm.Result, error) {
	return n.copies.Relay(ctx, report, timeout)
}

// Holds reports whether this node's holder loop already works on the tasks of the given
// lineage. After a restore, it may still be dropping copies that the previous state had
// replaced.
func (n *Node) Holds(lineage string) bool {
	return n.holder != nil && n.holder.Lineage() == lineage
}

// AwaitContent assigns holders to a chain without live copies; they wait for the content
// that this node is receiving. It requires feature level 2.
func (n *Node) AwaitContent(ctx context.Context, chain placement.ChainID) error {
	return n.copies.AwaitContent(ctx, chain)
}

// Leave removes this node from the cluster permanently. Its copies count as lost at once
// and are replaced elsewhere. A leader first transfers leadership. The caller should then
// stop Run. A voter is refused if the others would have no majority without it.
func (n *Node) Leave(ctx context.Context) error { return n.member.Leave(ctx) }

// TakeVote makes a running node a standby, so that it can be removed. Only the leader can do this, and
// when asked to demote itself, it only transfers leadership and returns a *NotLeaderError. It refuses if
// the remaining voters would have no live majority.
func (n *Node) TakeVote(ctx context.Context, of *placement.Node) error {
	return n.leader.TakeVote(ctx, of)
}

// ClusterIDs returns the id of the cluster that the node belongs to, followed by the ids
// that the cluster had before it was recovered, newest first. It returns none before the
// node has joined a cluster.
func (n *Node) ClusterIDs() []string { return n.member.ClusterIDs() }

// DecideInput returns the current input of a scheduler pass over the view. The explain
// and plan commands call scheduler.Decide with it, as the leader does.
func (n *Node) DecideInput(view *fsm.View) scheduler.Input { return n.leader.Input(view) }

// Facts returns the telemetry of all nodes as this node knows it. While nothing changes,
// it returns the same table.
func (n *Node) Facts() placement.Facts { return n.telemetry.Facts() }

// NodeTransport sends HTTP requests over the node port. The host of a URL is a node
// address; the handler on that node's HTTPListener answers. A request fails unless it reaches
// the node that [transport.ForNode] names, or else the member that is known to have the address.
func (n *Node) NodeTransport() http.RoundTripper { return n.httpTransport }

// HTTPListener accepts the requests that other nodes send with NodeTransport.
func (n *Node) HTTPListener() net.Listener {
	return notifyingListener{Listener: n.port.Accept(transport.KindHTTP), onRead: n.consensus.Hurry}
}

// PullTransport sends HTTP requests for content over the node port, as NodeTransport does.
func (n *Node) PullTransport() http.RoundTripper { return n.pullTransport }

// PullListener accepts the requests that other nodes send with PullTransport.
func (n *Node) PullListener() net.Listener { return n.port.Accept(transport.KindPull) }
