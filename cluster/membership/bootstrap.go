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

// Times and limits of bootstrapping and joining.
const (
	stepEvery     = 200 * time.Millisecond
	pledgeTimeout = 2 * time.Second
	callsMax      = 32 // requests in flight, and servers listed in one request
	resolveEvery  = 30 * time.Second
	// The leader admits nodes one after the other, and many may join at the same time.
	firstJoinTimeout = 30 * time.Second
)

// bootstrapper brings a node into a cluster. It calls the seeds and the nodes that gossip has
// found. Then it joins their cluster, or takes part in the pledge that bootstraps a new one. Once
// the node is a member, it only answers other nodes. All its state belongs to the goroutine of run,
// except for requests in flight.
type bootstrapper struct {
	member    *Member
	consensus *consensus.Runtime
	log       hclog.Logger
	dir       *limitedDir
	machine   *pledge.Machine
	self      pledge.Server
	tasks     chan func() // functions to call on the goroutine of run
	slots     chan struct{}
	inFlight  sync.WaitGroup
	seen      discovered
	seeds     []string
	resolved  time.Time
	resolving bool
	attempts  attempts // to join; written only by the attempt in progress
	joining   bool
	logged    string
	ended     chan struct{} // closed when run has returned

	lobby      *lobby.Lobby
	voters     []lobby.Peer // as a member has last named them
	askedFound time.Time
}

// Open prepares to enter a cluster. The port must be bound and raft open.
func (m *Member) Open(dir *datadir.Dir) error {
	b := &bootstrapper{
		member: m, consensus: m.cfg.Consensus, log: m.log,
		dir:   &limitedDir{Dir: dir, heartbeat: m.cfg.Consensus.Heartbeat},
		self:  pledge.Server{NodeID: string(m.cfg.Announce.Node), Instance: dir.Instance(), Address: m.cfg.Port.AdvertiseAddr()},
		tasks: make(chan func()), slots: make(chan struct{}, callsMax), ended: make(chan struct{}),
	}
	b.seen = newDiscovered(m.cfg.Cluster, b.self.Instance)
	var err error
	b.machine, err = pledge.New(pledge.Config{
		Self: b.self, Cluster: m.cfg.Cluster, ClusterID: dir.Cluster().ID, Expect: m.founders(dir),
		Heartbeat: b.consensus.Heartbeat(), NewID: uuid.NewString, Jitter: jitter,
	}, b.dir)
	if err != nil {
		return err
	}
	b.publish()
	m.bootstrap.Store(b)
	return nil
}

// Run brings this node into its cluster and answers other nodes that want to enter, until
// ctx ends.
func (m *Member) Run(ctx context.Context) error {
	b := m.bootstrap.Load()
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
	defer b.inFlight.Wait()
	defer close(b.ended)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if b.dir.Fresh() {
		status := b.statusRequest()
		b.inFlight.Go(func() { b.member.watchSeeds(ctx, status) })
	}
	ticker := time.NewTicker(stepEvery)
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
		Kind: pledge.KindStatus, From: b.self, Cluster: b.member.cfg.Cluster, Expect: b.member.founders(b.dir.Dir),
	}
}

// do calls f on the goroutine of run and waits for it.
func (b *bootstrapper) do(ctx context.Context, f func()) error {
	done := make(chan struct{})
	select {
	case b.tasks <- func() { defer close(done); f() }:
		<-done
		return nil
	case <-b.ended:
		return consensus.ErrStopped
	case <-ctx.Done():
		return ctx.Err()
	}
}

// step does everything that is currently due.
func (b *bootstrapper) step(ctx context.Context) error {
	if b.dir.failed != nil {
		return b.dir.failed
	}
	if !b.dir.Fresh() {
		return nil
	}
	b.adoptHeartbeat(ctx)
	if err := b.bootstrap(ctx); err != nil || !b.dir.Fresh() {
		return err
	}
	if b.resolve(ctx); b.seeds == nil && len(b.member.cfg.Seeds) > 0 {
		return nil // do not tick before the seeds are known
	}
	_, pledged := b.machine.Pledge()
	if b.joining && !pledged {
		return nil // a cluster is found, so there is nobody else to ask
	}
	now := time.Now()
	sends, err := b.machine.Tick(now, pledge.View{Servers: b.seen.all(now), Seeds: b.seeds})
	if err != nil {
		return err
	}
	b.publish()
	for _, send := range sends {
		b.request(ctx, send)
	}
	if _, pledged := b.machine.Pledge(); !pledged && !b.joining {
		b.askFound(ctx, now)
		b.join(ctx)
	}
	if waiting := b.machine.Waiting(); waiting != b.logged {
		b.logged = waiting
		b.member.progress.setWaiting(waiting)
		b.log.Info("not in a cluster yet", "waiting", waiting)
	}
	return nil
}

// adoptHeartbeat switches raft to the heartbeat of the pledge before other servers may
// connect to it. If it fails, the next step tries again.
func (b *bootstrapper) adoptHeartbeat(ctx context.Context) {
	p, ok := b.machine.Pledge()
	if ok && p.Heartbeat > 0 && b.dir.Fresh() && p.Heartbeat != b.consensus.Heartbeat() {
		if err := b.consensus.SetHeartbeat(ctx, p.Heartbeat, "requested by the bootstrap servers"); err != nil && ctx.Err() == nil {
			b.log.Warn("cannot change to the heartbeat of the pledge", "error", err)
		}
	}
}

// publish makes the current pledge visible to Admit.
func (b *bootstrapper) publish() {
	if p, ok := b.machine.Pledge(); ok {
		b.member.pledged.Store(&p)
		return
	}
	b.member.pledged.Store(nil)
}

// bootstrap creates the cluster if this node's own proposal is decided. After a crash, it
// safely repeats all steps.
func (b *bootstrapper) bootstrap(ctx context.Context) error {
	p, ok := b.machine.Decided()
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

// becomeMember makes this node a member for good.
func (b *bootstrapper) becomeMember(clusterID string) error {
	if err := b.dir.SetClusterID(clusterID); err != nil {
		return err
	}
	b.member.id.Store(idsOf(b.dir.Dir))
	if err := b.machine.Joined(clusterID); err != nil {
		return err
	}
	b.publish()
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
	if ended := b.do(context.Background(), func() {
		switch p, ok := b.machine.Pledge(); {
		case !b.dir.Fresh():
			err = nil
		case ok && p.Allows(peer.ClusterID, peer.Node, peer.Instance):
			err = b.becomeMember(p.ClusterID)
			b.dir.failed = err
		}
	}); ended != nil {
		return ended
	}
	return err
}

// request sends one request of the pledge and processes the answer.
func (b *bootstrapper) request(ctx context.Context, send pledge.Send) {
	select {
	case b.slots <- struct{}{}:
	default:
		return // sent again in the next round
	}
	to, body := b.seen.target(send), rpc.PledgeRequest{Request: send.Request, Known: b.seen.direct(time.Now())}
	body.Key = b.member.keyProof()
	b.inFlight.Go(func() {
		defer func() { <-b.slots }()
		calling, cancel := context.WithTimeout(ctx, pledgeTimeout)
		defer cancel()
		reply, err := rpc.CallTarget[seeds.Answer](calling, b.member.cfg.Port, to, rpc.MethodPledge, body)
		if errors.Is(err, transport.ErrWrongInstance) && !isToFound(send) {
			// The node that is there may know of the cluster.
			send = send.Status()
			body.Request = send.Request
			reply, err = rpc.Call[seeds.Answer](calling, b.member.cfg.Port, send.To, rpc.MethodPledge, body)
		}
		// An error means that run has ended; the answer is then not needed.
		_ = b.do(ctx, func() { b.answered(send, reply, err) })
	})
}

func (b *bootstrapper) answered(send pledge.Send, reply seeds.Answer, err error) {
	if err != nil {
		if !isToFound(send) { // a seed that gets this address has yet to be asked (docs/internals/rules.md#s15)
			b.machine.Failed(send)
		}
		b.log.Debug("no answer to a pledge request", "address", send.To, "error", err)
		return
	}
	if b.leadsElsewhere(send, reply.Answer) {
		return
	}
	if len(reply.Voters) > 0 {
		b.voters = reply.Voters
	}
	_, found := b.machine.Member()
	if found && send.Request.Kind == pledge.KindStatus && (reply.KeyMismatch != "" || reply.Leaderless) {
		return // it must not replace a member through which this node can join
	}
	isContact := reply.Answer.Expect > 0
	if reply.Answer.ClusterID != "" {
		isContact = !isToFound(send) // each contact is called in each round, which must not come to all members
	}
	if isContact {
		b.seen.contact(reply.Answer.From, reply.Answer.Cluster)
	}
	b.hearReport(reply.Known)
	if err := b.machine.Answered(time.Now(), send, reply.Answer); err != nil {
		b.log.Error("pledge failed", "error", err) // the next step returns the error
	}
}

// AnswerPledge answers another node's pledge request.
func (m *Member) AnswerPledge(ctx context.Context, peer transport.Identity, asked rpc.PledgeRequest) (rpc.PledgeAnswer, error) {
	if from := &asked.Request.From; from.Instance != peer.Instance || from.NodeID != peer.Node {
		return rpc.PledgeAnswer{}, errors.New("a node can only pledge as itself")
	}
	b := m.bootstrap.Load()
	if b == nil {
		return rpc.PledgeAnswer{}, consensus.ErrStopped
	}
	var reply rpc.PledgeAnswer
	mismatch := m.keyMismatch(peer, asked.Key)
	kind := asked.Request.Kind
	switch {
	case m.ClusterID() != "": // it answers whatever the key, or the peer might bootstrap a second cluster
		reply.KeyMismatch = mismatch
		reply.Leaderless = m.cfg.Consensus.Leader() == nil
	case mismatch != "" && (kind == pledge.KindStatus || kind == pledge.KindAsk): // a pledge can always end
		return reply, m.refuseKey(peer, mismatch)
	}
	var err error
	if ended := b.do(ctx, func() {
		if asked.Request.Expect > 0 { // nobody needs to ask a node that only joins
			b.seen.contact(asked.Request.From, asked.Request.Cluster)
		}
		b.hearReport(asked.Known)
		reply.Answer, err = b.machine.Handle(asked.Request)
		b.adoptHeartbeat(ctx)
		if mismatch == "" {
			reply.Known = b.seen.direct(time.Now())
		}
		b.publish()
	}); ended != nil {
		return reply, ended
	}
	return reply, err
}

// resolve resolves the seeds periodically, because their addresses may change.
func (b *bootstrapper) resolve(ctx context.Context) {
	if b.resolving || time.Since(b.resolved) < resolveEvery {
		return
	}
	b.resolving = true
	b.inFlight.Go(func() {
		calling, cancel := context.WithTimeout(ctx, pledgeTimeout)
		defer cancel()
		seeds := b.member.seedAddresses(calling)
		b.awaitLobby(ctx)
		_ = b.do(ctx, func() { b.resolving, b.resolved, b.seeds = false, time.Now(), seeds })
	})
}

// join asks a member of the cluster that was found to let this node join.
func (b *bootstrapper) join(ctx context.Context) {
	bootstrap, ok := b.machine.Member()
	if !ok {
		return
	}
	b.joining = true
	b.inFlight.Go(func() {
		calling, cancel := context.WithTimeout(ctx, firstJoinTimeout)
		answer, err := b.member.joinVia(calling, bootstrap.From.Address)
		cancel()
		if err != nil {
			b.member.progress.setFailure(err)
			b.attempts.failed()
			b.member.logNotJoined(b.attempts, err)
			wait.Sleep(ctx, wait.Backoff(min(b.attempts.failures, 6)))
		}
		_ = b.do(ctx, func() { b.joined(ctx, answer, err) })
	})
}

// joined processes the leader's answer. The cluster id is on disk before raft accepts any
// connection.
func (b *bootstrapper) joined(ctx context.Context, answer rpc.JoinAnswer, err error) {
	b.joining = false
	if err != nil || !b.dir.Fresh() {
		return
	}
	if h := answer.Heartbeat; h == tuning.Step(h) && h != b.consensus.Heartbeat() { // raft supports only the standard steps
		if err := b.consensus.SetHeartbeat(ctx, h, "used by the cluster"); err != nil {
			return // join again in the next step
		}
	}
	if err := b.becomeMember(answer.ClusterID); err != nil {
		b.dir.failed = err
		return
	}
	b.log.Info("joined the cluster", "cluster_id", answer.ClusterID)
	b.member.enrolled.set(enrolment{answer.Incarnation, answer.Index})
}
