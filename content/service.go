package content

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/server"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/holder/filestore"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Node is the part of the local node that a [Service] uses.
type Node interface {
	// View returns the node's local state.
	View() *fsm.View
	// Incarnation returns the incarnation of the running process, or 0 before the node
	// has announced itself.
	Incarnation() placement.Incarnation
	// Holds reports whether the node already works on the tasks of the given lineage.
	// After a restore, it may still be dropping copies that the previous state had
	// replaced.
	Holds(lineage string) bool
	// AwaitContent asks the leader to assign holders that wait for new content to a chain
	// without a live copy. A refusal is a [server.Refusal].
	AwaitContent(ctx context.Context, chain placement.ChainID) error
}

// Service receives the content of chains, stores it on enough holders and commits it. It
// reads content from this node or others.
type Service struct {
	self    placement.NodeID
	node    Node
	store   *Store
	remote  filestore.Client
	speeds  *speeds
	running *group
}

var _ server.Content = (*Service)(nil)

// New returns the service for the node self. peers transports the requests to other
// nodes' stores.
func New(self placement.NodeID, node Node, store *Store, peers http.RoundTripper) *Service {
	return &Service{
		self: self, node: node, store: store, running: new(group),
		speeds: &speeds{nodes: map[placement.NodeID]*speed{}},
		remote: filestore.Client{HTTP: &http.Client{Transport: peers}, Check: true},
	}
}

// Put implements server.Content. It streams body to the disks of several holders concurrently, and
// commits when write_copies of them have synced it. If it fails before the commit, nothing has
// changed.
func (c *Service) Put(ctx context.Context, w server.ContentWrite, leader server.Committer, body io.Reader) (api.ContentPut, error) {
	// The read must be linearizable: a former leader that was paused might refuse a
	// condition that holds.
	view, err := leader.Current(ctx)
	if err != nil {
		return api.ContentPut{}, err //nolint:wrapcheck // already a server error
	}
	chain := view.Chain(w.Chain)
	if chain == nil {
		return api.ContentPut{}, api.NewProblem(api.UnknownChain, "chain %s does not exist", w.Chain)
	}
	var now placement.Content
	if chain.Content != nil {
		now = *chain.Content
	}
	var refusal error
	if verdict := view.Owner(w.Chain).MayWrite(w.Token); !verdict.OK() {
		refusal = api.NewProblem(api.Code(verdict.Code), "%s", verdict.Detail)
	} else if w.IfMatch != "" && w.IfMatch != now.SHA256 || w.First && now.Version != 0 {
		refusal = api.NewProblem(api.StaleContent, "the content of chain %s has changed; read it again", w.Chain)
	}
	if refusal != nil {
		if view.Answered(w.Key) {
			return putStale(ctx, w, leader, now, body)
		}
		return api.ContentPut{}, refusal
	}
	p := newPut(ctx, c, w, now.Version)
	if err := p.run(body); err != nil {
		p.end(false)
		return api.ContentPut{}, err
	}
	answer, err := leader.Commit(ctx, p.commitment())
	p.end(!isFinal(err))
	return answer, err
}

// Wait waits for the transfers that requests have left behind on a slow disk. Call it after the last
// request has ended, and before the store is closed.
func (c *Service) Wait() { c.running.Wait() }

// group has the goroutines of all transfers. Unlike a WaitGroup, it may get more while it is waited
// for: a killed node does not wait for its requests.
type group struct {
	mu      sync.Mutex
	waiting bool
	all     sync.WaitGroup
}

// Go calls f in a new goroutine.
func (g *group) Go(f func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.waiting {
		go f() // its request is canceled
		return
	}
	g.all.Go(f)
}

// Wait waits for the goroutines that have been started.
func (g *group) Wait() {
	g.mu.Lock()
	g.waiting = true
	g.mu.Unlock()
	g.all.Wait()
}

// putStale handles a PUT that has a known idempotency key, and whose condition or token does not hold.
// It may be a retry of one that was applied. The request table recognizes that by the key and the
// hash of the content, and refuses all others.
func putStale(ctx context.Context, w server.ContentWrite, leader server.Committer, now placement.Content, body io.Reader) (api.ContentPut, error) {
	sum := sha256.New()
	if n, err := io.Copy(sum, io.LimitReader(body, w.Size)); err != nil || n != w.Size {
		return api.ContentPut{}, incomplete(n, w.Size, err)
	}
	other := uint64(0) // any version except the current one
	if now.Version == 0 {
		other = 1
	}
	return leader.Commit(ctx, api.ContentCommit{Base: other, SHA256: hex.EncodeToString(sum.Sum(nil)), Size: w.Size, Holders: []api.StoredCopy{}, Token: w.Token})
}

func incomplete(n, size int64, err error) error {
	if err == nil || errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return api.NewProblem(api.Invalid, "the content ended after %d of %d bytes: %v; send it again", n, size, err)
}

// isFinal reports whether err means that definitely nothing was committed.
func isFinal(err error) bool {
	p, ok := errors.AsType[*api.Problem](err)
	return ok && p.Code != api.OutcomeUnknown && p.Code != api.NotReady && p.Code != api.Internal
}

// behindWait is how long an upload waits for the entry that makes this node a holder. A refusal would cost the
// sender its connection.
const behindWait = latencyMin

// viewWith returns a state in which an epoch has been assigned, or after a moment the present one.
func (c *Service) viewWith(epoch placement.Epoch) *fsm.View {
	limit := time.NewTimer(behindWait)
	defer limit.Stop()
	for {
		view := c.node.View()
		if placement.Epoch(view.Revision) >= epoch {
			return view
		}
		select {
		case <-view.Next():
		case <-limit.C:
			return view
		}
	}
}

// Accept returns an error unless this node may store content from a client. If this
// node's state stays behind the sender's, it refuses, and the sender retries.
func (c *Service) Accept(chain placement.ChainID, epoch placement.Epoch) (placement.Incarnation, error) {
	view, own := c.viewWith(epoch), c.node.Incarnation()
	if n := view.Node(c.self); own == 0 || n == nil || n.Incarnation != own {
		return 0, fmt.Errorf("node %s has not announced itself yet", c.self)
	}
	if !c.node.Holds(view.Lineage) || !view.Surveyed(c.self) {
		return 0, fmt.Errorf("node %s has not processed the restore yet", c.self)
	}
	held := view.Chain(chain)
	if held == nil {
		return 0, fmt.Errorf("node %s does not know the chain", c.self)
	}
	h := held.Holder(c.self)
	if h == nil || h.Epoch != epoch || h.Phase == placement.Dropping || h.Lost {
		return 0, fmt.Errorf("node %s does not hold the chain under that epoch", c.self)
	}
	return own, nil
}
