package membership

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/consensus"
	"github.com/holdfast-cluster/holdfast/cluster/datadir"
	"github.com/holdfast-cluster/holdfast/cluster/internal/lobby"
	"github.com/holdfast-cluster/holdfast/cluster/internal/seeds"
	"github.com/holdfast-cluster/holdfast/cluster/pledge"
	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/cluster/tuning"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/transport"
)

// Intervals, timeouts and limits of bootstrapping and joining.
const (
	bootstrapStepEvery = 200 * time.Millisecond
	pledgeTimeout      = 2 * time.Second
	pledgeCallsMax     = 32 // requests in flight, and servers listed in one request
	resolveSeedsEvery  = 30 * time.Second
	// firstJoinTimeout is long because the leader admits nodes one at a time, and many may join at once.
	firstJoinTimeout = 30 * time.Second
)

// bootstrapper brings a node with a new data directory into a cluster. It asks the seeds, and the nodes
// that gossip has found, for their status. If one of them is a member of a cluster, this node joins
// through it. Otherwise the bootstrap servers agree on a first raft configuration, to which each of them
// pledges on disk (see package pledge). Once the node is a member, the bootstrapper only answers other
// nodes.
//
// Its state belongs to the goroutine of [bootstrapper.run]. Other goroutines use [bootstrapper.runOnLoop].
type bootstrapper struct {
	member           *Member
	consensus        *consensus.Runtime
	log              hclog.Logger
	dir              *timeLimitedDir
	pledgeMachine    *pledge.Machine
	self             pledge.Server
	tasks            chan func() // functions to call on the goroutine of run
	callSlots        chan struct{}
	backgroundCalls  sync.WaitGroup
	discovered       discoveredServers
	seeds            []string
	seedsResolvedAt  time.Time
	resolvingSeeds   bool
	joinAttempts     joinAttempts // failed joins; written only by the join in progress
	joining          bool
	loggedWaitReason string
	runEnded         chan struct{} // closed when run has returned

	lobby           *lobby.Lobby
	voters          []lobby.Peer // the cluster's voters, from the last member that listed them
	askedGossipedAt time.Time
}

// Open prepares to enter a cluster. The port must be bound and raft open.
func (m *Member) Open(dir *datadir.Dir) error {
	b := &bootstrapper{
		member: m, consensus: m.cfg.Consensus, log: m.log,
		dir:   &timeLimitedDir{Dir: dir, heartbeat: m.cfg.Consensus.Heartbeat},
		self:  pledge.Server{NodeID: string(m.cfg.Announce.Node), Instance: dir.Instance(), Address: m.cfg.Port.AdvertiseAddr()},
		tasks: make(chan func()), callSlots: make(chan struct{}, pledgeCallsMax), runEnded: make(chan struct{}),
	}
	b.discovered = newDiscoveredServers(m.cfg.Cluster, b.self.Instance)
	var err error
	b.pledgeMachine, err = pledge.New(pledge.Config{
		Self: b.self, Cluster: m.cfg.Cluster, ClusterID: dir.Cluster().ID, Expect: m.bootstrapExpect(dir),
		Heartbeat: b.consensus.Heartbeat(), NewID: uuid.NewString, Jitter: jitter,
	}, b.dir)
	if err != nil {
		return err
	}
	b.publishPledge()
	m.bootstrapper.Store(b)
	return nil
}

// Run brings this node into its cluster and answers other nodes that want to enter, until
// ctx ends.
func (m *Member) Run(ctx context.Context) error {
	b := m.bootstrapper.Load()
	b.lobby = lobby.From(ctx)
	m.hasLobby.Store(b.lobby != nil)
	if b.lobby == nil {
		b.lobby = lobby.New()
		b.lobby.SetTried()
	}
	m.cfg.Consensus.Admit(b.admitRaft)
	return b.run(ctx)
}

// jitter returns a random duration below bound.
func jitter(bound time.Duration) time.Duration {
	if bound <= 0 {
		return 0
	}
	return rand.N(bound)
}

func (b *bootstrapper) run(ctx context.Context) error {
	defer b.backgroundCalls.Wait()
	defer close(b.runEnded)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if b.dir.Fresh() {
		status := b.statusRequest()
		b.backgroundCalls.Go(func() { b.member.watchSeeds(ctx, status) })
	}
	ticker := time.NewTicker(bootstrapStepEvery)
	defer ticker.Stop()
	for {
		if err := b.step(ctx); err != nil {
			return err
		}
		if !b.dir.Fresh() {
			ticker.Stop() // a member has no more steps to take
		}
		select {
		case <-ctx.Done():
			return nil
		case task := <-b.tasks:
			task()
		case <-ticker.C:
		}
	}
}

func (b *bootstrapper) statusRequest() pledge.Request {
	return pledge.Request{
		Kind: pledge.KindStatus, From: b.self, Cluster: b.member.cfg.Cluster, Expect: b.member.bootstrapExpect(b.dir.Dir),
	}
}

// runOnLoop calls f on the goroutine of run and waits for it.
func (b *bootstrapper) runOnLoop(ctx context.Context, f func()) error {
	done := make(chan struct{})
	select {
	case b.tasks <- func() { defer close(done); f() }:
		<-done
		return nil
	case <-b.runEnded:
		return consensus.ErrStopped
	case <-ctx.Done():
		return ctx.Err()
	}
}

// step advances a node that is not a member yet. It bootstraps the cluster if this node's proposal is
// decided. Otherwise it sends the pledge requests that are due, and starts to join if a cluster has been
// found.
func (b *bootstrapper) step(ctx context.Context) error {
	if b.dir.fatalErr != nil {
		return b.dir.fatalErr
	}
	if !b.dir.Fresh() {
		return nil
	}
	b.usePledgedHeartbeat(ctx)
	if err := b.bootstrap(ctx); err != nil || !b.dir.Fresh() {
		return err
	}
	b.resolveSeeds(ctx)
	if b.seeds == nil && len(b.member.cfg.Seeds) > 0 {
		return nil // the pledge protocol must not start before the seeds are resolved
	}
	_, pledged := b.pledgeMachine.Pledge()
	if b.joining && !pledged {
		return nil // a cluster is found, so there is nobody else to ask
	}
	now := time.Now()
	sends, err := b.pledgeMachine.Tick(now, pledge.View{Servers: b.discovered.allRecent(now), Seeds: b.seeds})
	if err != nil {
		return err
	}
	b.publishPledge()
	for _, send := range sends {
		b.sendRequest(ctx, send)
	}
	if _, pledged := b.pledgeMachine.Pledge(); !pledged && !b.joining {
		b.askGossipedPeers(ctx, now)
		b.join(ctx)
	}
	if waiting := b.pledgeMachine.Waiting(); waiting != b.loggedWaitReason {
		b.loggedWaitReason = waiting
		b.member.joinProgress.setWaiting(waiting)
		b.log.Info("not in a cluster yet", "waiting", waiting)
	}
	return nil
}

// usePledgedHeartbeat switches raft to the heartbeat timeout of the proposal that this node has pledged to,
// before other servers may connect. If that fails, the next step tries again.
func (b *bootstrapper) usePledgedHeartbeat(ctx context.Context) {
	p, ok := b.pledgeMachine.Pledge()
	if ok && p.Heartbeat > 0 && b.dir.Fresh() && p.Heartbeat != b.consensus.Heartbeat() {
		if err := b.consensus.SetHeartbeat(ctx, p.Heartbeat, "requested by the bootstrap servers"); err != nil && ctx.Err() == nil {
			b.log.Warn("cannot change to the heartbeat of the pledge", "error", err)
		}
	}
}

// publishPledge makes the current pledge visible to Admit.
func (b *bootstrapper) publishPledge() {
	if p, ok := b.pledgeMachine.Pledge(); ok {
		b.member.pledgedProposal.Store(&p)
		return
	}
	b.member.pledgedProposal.Store(nil)
}

// bootstrap creates the cluster if this node's own proposal is decided. After a crash, it
// safely repeats all steps.
func (b *bootstrapper) bootstrap(ctx context.Context) error {
	p, ok := b.pledgeMachine.Decided()
	if !ok {
		return nil
	}
	var servers []raft.Server
	for _, s := range p.Servers {
		servers = append(servers, raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(s.Instance), Address: raft.ServerAddress(s.Address)})
	}
	if err := b.consensus.Bootstrap(servers); err != nil {
		if ctx.Err() != nil {
			return nil
		}
		return fmt.Errorf("bootstrap the cluster: %w", err)
	}
	b.log.Info("bootstrapped a cluster", "cluster_id", p.ClusterID, "servers", len(servers))
	return b.becomeMember(p.ClusterID)
}

// becomeMember stores the cluster id, which makes this node a member permanently.
func (b *bootstrapper) becomeMember(clusterID string) error {
	if err := b.dir.SetClusterID(clusterID); err != nil {
		return err
	}
	b.member.ids.Store(idsOf(b.dir.Dir))
	if err := b.pledgeMachine.Joined(clusterID); err != nil {
		return err
	}
	b.publishPledge()
	b.member.joinedAt.Store(int64(b.member.cfg.Elapsed()))
	close(b.member.joined)
	return nil
}

// admitRaft is called with the peer of each raft stream before raft gets it. The first
// such stream makes a pledged node a member, durably, because from then on it may vote
// and must not forget that (docs/internals/rules.md#s14).
func (b *bootstrapper) admitRaft(peer transport.Identity) error {
	if !b.dir.Fresh() {
		return nil
	}
	err := errors.New("no longer pledged to this cluster")
	if ended := b.runOnLoop(context.Background(), func() {
		switch p, ok := b.pledgeMachine.Pledge(); {
		case !b.dir.Fresh():
			err = nil
		case ok && p.Allows(peer.ClusterID, peer.Node, peer.Instance):
			err = b.becomeMember(p.ClusterID)
			b.dir.fatalErr = err
		}
	}); ended != nil {
		return ended
	}
	return err
}

// sendRequest sends one request of the pledge protocol in the background, and passes the result to handleAnswer.
func (b *bootstrapper) sendRequest(ctx context.Context, send pledge.Send) {
	select {
	case b.callSlots <- struct{}{}:
	default:
		return // too many calls are in flight; the request is repeated later
	}
	to := b.discovered.target(send)
	body := rpc.PledgeRequest{
		Request: send.Request, Known: b.discovered.recentContacts(time.Now()),
	}
	body.Key = b.member.keyProof()
	b.backgroundCalls.Go(func() {
		defer func() { <-b.callSlots }()
		calling, cancel := context.WithTimeout(ctx, pledgeTimeout)
		defer cancel()
		reply, err := rpc.CallTarget[seeds.Answer](calling, b.member.cfg.Port, to, rpc.MethodPledge, body)
		if errors.Is(err, transport.ErrWrongInstance) && !isToGossipedPeer(send) {
			// Another node has the address now. Ask for its status, because it may know the cluster.
			send = send.Status()
			body.Request = send.Request
			reply, err = rpc.Call[seeds.Answer](calling, b.member.cfg.Port, send.To, rpc.MethodPledge, body)
		}
		// An error means that run has ended; the answer is then not needed.
		_ = b.runOnLoop(ctx, func() { b.handleAnswer(send, reply, err) })
	})
}

// handleAnswer records what a peer has answered to a pledge request, or that the call has failed.
func (b *bootstrapper) handleAnswer(send pledge.Send, reply seeds.Answer, err error) {
	if err != nil {
		// A failed call to a gossiped address must not count as asking a seed. A seed's name may later resolve to
		// that address, and every seed must be asked before a bootstrap.
		if !isToGossipedPeer(send) { // docs/internals/rules.md#s15
			b.pledgeMachine.Failed(send)
		}
		b.log.Debug("no answer to a pledge request", "address", send.To, "error", err)
		return
	}
	if b.isFromOtherCluster(send, reply.Answer) {
		return
	}
	if len(reply.Voters) > 0 {
		b.voters = reply.Voters
	}
	_, found := b.pledgeMachine.Member()
	if found && send.Request.Kind == pledge.KindStatus && (reply.KeyMismatch != "" || reply.Leaderless) {
		return // a join through this peer would fail, so keep the member that is already known
	}
	isContact := reply.Answer.Expect > 0
	if reply.Answer.ClusterID != "" {
		isContact = !isToGossipedPeer(send) // contacts are polled, and polling all members would not scale
	}
	if isContact {
		b.discovered.addContact(reply.Answer.From, reply.Answer.Cluster)
	}
	b.recordReportedServers(reply.Known)
	if err := b.pledgeMachine.Answered(time.Now(), send, reply.Answer); err != nil {
		b.log.Error("pledge failed", "error", err) // the next step returns the error
	}
}

// AnswerPledge answers another node's pledge request.
func (m *Member) AnswerPledge(ctx context.Context, peer transport.Identity, asked rpc.PledgeRequest) (rpc.PledgeAnswer, error) {
	if from := &asked.Request.From; from.Instance != peer.Instance || from.NodeID != peer.Node {
		return rpc.PledgeAnswer{}, errors.New("a node can only pledge as itself")
	}
	b := m.bootstrapper.Load()
	if b == nil {
		return rpc.PledgeAnswer{}, consensus.ErrStopped
	}
	var reply rpc.PledgeAnswer
	mismatch := m.keyMismatch(peer, asked.Key)
	kind := asked.Request.Kind
	switch {
	case m.ClusterID() != "": // a member answers despite a wrong key, or the peer might bootstrap a second cluster
		reply.KeyMismatch = mismatch
		reply.Leaderless = m.cfg.Consensus.Leader() == nil
	case mismatch != "" && (kind == pledge.KindStatus || kind == pledge.KindAsk): // other kinds need no key
		return reply, m.refuseGossipKey(peer, mismatch)
	}
	var err error
	if ended := b.runOnLoop(ctx, func() {
		if asked.Request.Expect > 0 { // only bootstrap servers are worth polling
			b.discovered.addContact(asked.Request.From, asked.Request.Cluster)
		}
		b.recordReportedServers(asked.Known)
		reply.Answer, err = b.pledgeMachine.Handle(asked.Request)
		b.usePledgedHeartbeat(ctx)
		if mismatch == "" {
			reply.Known = b.discovered.recentContacts(time.Now())
		}
		b.publishPledge()
	}); ended != nil {
		return reply, ended
	}
	return reply, err
}

// resolveSeeds resolves the seeds periodically, because their addresses may change.
func (b *bootstrapper) resolveSeeds(ctx context.Context) {
	if b.resolvingSeeds || time.Since(b.seedsResolvedAt) < resolveSeedsEvery {
		return
	}
	b.resolvingSeeds = true
	b.backgroundCalls.Go(func() {
		calling, cancel := context.WithTimeout(ctx, pledgeTimeout)
		defer cancel()
		seeds := b.member.seedAddresses(calling)
		b.awaitLobby(ctx)
		_ = b.runOnLoop(ctx, func() {
			b.resolvingSeeds = false
			b.seedsResolvedAt = time.Now()
			b.seeds = seeds
		})
	})
}

// join asks a member of the cluster that was found to let this node join.
func (b *bootstrapper) join(ctx context.Context) {
	bootstrap, ok := b.pledgeMachine.Member()
	if !ok {
		return
	}
	b.joining = true
	b.backgroundCalls.Go(func() {
		calling, cancel := context.WithTimeout(ctx, firstJoinTimeout)
		answer, err := b.member.joinVia(calling, bootstrap.From.Address)
		cancel()
		if err != nil {
			b.member.joinProgress.setFailure(err)
			b.joinAttempts.recordFailure()
			b.member.logNotJoined(b.joinAttempts, err)
			wait.Sleep(ctx, wait.Backoff(min(b.joinAttempts.failures, 6)))
		}
		_ = b.runOnLoop(ctx, func() { b.handleJoinAnswer(ctx, answer, err) })
	})
}

// handleJoinAnswer processes the leader's answer to a join request. The cluster id is on disk before raft accepts
// any connection.
func (b *bootstrapper) handleJoinAnswer(ctx context.Context, answer rpc.JoinAnswer, err error) {
	b.joining = false
	if err != nil || !b.dir.Fresh() {
		return
	}
	if h := answer.Heartbeat; h == tuning.Step(h) && h != b.consensus.Heartbeat() { // accept only a standard timeout
		if err := b.consensus.SetHeartbeat(ctx, h, "used by the cluster"); err != nil {
			return // join again in the next step
		}
	}
	if err := b.becomeMember(answer.ClusterID); err != nil {
		b.dir.fatalErr = err
		return
	}
	b.log.Info("joined the cluster", "cluster_id", answer.ClusterID)
	b.member.registration.set(registration{answer.Incarnation, answer.Index})
}
