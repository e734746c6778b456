package consensus

import (
	"cmp"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/internal/catchup"
	"github.com/holdfast-cluster/holdfast/cluster/tuning"
)

// serialTransport is raft's transport without the fast path for heartbeats, which handles
// them concurrently with raft's main thread. With the fast path, a leader that was
// deposed while it was paused could learn the new term before it knows that it no longer
// leads, and append its own proposals as entries of that term. Entries with the same
// index and term would then differ between servers, and raft would never notice.
//
// Without the fast path, raft cannot answer heartbeats while it writes entries or installs a snapshot, so slow
// disks would cost the leader its majority. The transport therefore answers the current leader's heartbeats
// while raft is busy (docs/internals/rules.md#s17). Such an answer does not change the follower's raft state,
// and linearizable reads do not rely on it; see [leadershipVerifier].
type serialTransport struct {
	*raft.NetworkTransport
	rpcs                chan raft.RPC             // requests for raft
	raft                atomic.Pointer[raft.Raft] // nil until it is created
	incomingSnapshot    atomic.Pointer[raft.InstallSnapshotRequest]
	ownTimeout          time.Duration // this server's heartbeat timeout
	extraHeartbeats     sync.WaitGroup
	heartbeats          heartbeatTracker
	commitNotifier      commitNotifier
	standbyLimiter      standbyLimiter
	catchUps            catchup.Tracker
	snapshotReceived    atomic.Int64                           // bytes of the snapshot that is being installed
	shouldDelayCampaign atomic.Pointer[func(term uint64) bool] // nil until raft is created
	// generations is shared with the underlying [raftStreams].
	generations *streamGenerations
	// steppedDownTerm is the last term that this leader has given up. It sends nothing more in that term.
	steppedDownTerm atomic.Uint64
	// committedTimeout returns the heartbeat timeout in the state, which the followers use, or 0 if none is committed.
	committedTimeout func() time.Duration
	// hasDiverged is called with each request before raft gets it. If it returns true, the request is rejected.
	hasDiverged func(*raft.AppendEntriesRequest) bool
	// skipStoredEntry removes an already stored entry from a repeated request; see [skipStoredEntry].
	skipStoredEntry func(*raft.AppendEntriesRequest)
	// onLeaderCommit is called with the commit index in a leader's request, which may be beyond this node's log.
	onLeaderCommit func(index uint64)
	// onSnapshotStall closes the stream of a snapshot that has stopped arriving.
	onSnapshotStall func()
	// onHeartbeatTimeout is called when a heartbeat to an instance has timed out.
	onHeartbeatTimeout func(instance string)
	// onSendSnapshot is called when the transfer of a snapshot begins.
	onSendSnapshot func(raft.ServerID, *raft.InstallSnapshotRequest)
	closeOnce      sync.Once
	closed         chan struct{}
}

// errEntriesRejected is returned to raft when a follower's log matches the previous entry, but the follower
// still rejects the request. The error makes raft start over with its latest entries, which the follower may
// need to detect that it has diverged. After a plain rejection, raft would only keep probing further back in
// its log.
var errEntriesRejected = errors.New("the follower has the preceding log entry but rejected the entries after it")

// maxIdleStreams is how many idle streams to a server stay open: one each for heartbeats, entries and commit
// notices.
const maxIdleStreams = 3

func newSerialTransport(trans *raft.NetworkTransport, heartbeat time.Duration) *serialTransport {
	t := &serialTransport{
		NetworkTransport: trans, rpcs: make(chan raft.RPC), closed: make(chan struct{}), ownTimeout: heartbeat,
	}
	t.generations = new(streamGenerations)
	t.committedTimeout = func() time.Duration { return 0 }
	t.hasDiverged = func(*raft.AppendEntriesRequest) bool { return false }
	t.onLeaderCommit = func(uint64) {}
	t.onSnapshotStall = func() {}
	t.skipStoredEntry = func(*raft.AppendEntriesRequest) {}
	t.onHeartbeatTimeout = func(string) {}
	t.onSendSnapshot = func(raft.ServerID, *raft.InstallSnapshotRequest) {}
	t.heartbeats.reset()
	t.commitNotifier.reset()
	t.commitNotifier.send = t.sendCommitNotice
	t.standbyLimiter = standbyLimiter{servers: map[raft.ServerID]*standbyLimit{}}
	trans.SetHeartbeatHandler(t.handleHeartbeat)
	return t
}

// AppendEntries sends entries or a heartbeat. If sending entries fails, it retries as soon as the server
// answers a heartbeat. raft's own retries back off, so a server that has just recovered could wait up to 10 s
// for its entries.
func (t *serialTransport) AppendEntries(id raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if yielded := t.steppedDownTerm.Load(); yielded != 0 && yielded == args.Term {
		return errSteppedDown
	}
	t.generations.invalidateOncePerTerm(id, args.Term)    // a new term must also redial the standbys
	if args.PrevLogEntry == 0 && len(args.Entries) == 0 { // a heartbeat
		return t.sendHeartbeat(id, to, args, resp)
	}
	for {
		heard := t.heartbeats.nextAnswer(id)
		end := t.commitNotifier.beginRequest(id, to, args)
		endTurn := t.awaitBulkWindow(id, args)
		began := time.Now()
		err := t.NetworkTransport.AppendEntries(id, to, args, resp)
		endTurn()
		if err == nil && !resp.Success && !resp.NoRetryBackoff && resp.Term == args.Term {
			end(false)
			return errEntriesRejected
		}
		if r := t.raft.Load(); r != nil && err == nil {
			t.catchUps.Appended(id, args, resp, time.Since(began), r.CommitIndex())
		}
		if err == nil && resp.Success {
			t.throttle(id, args) // before end(), or a commit notice could bypass the limit
		}
		end(err == nil && resp.Success)
		if err == nil || !t.awaitHeartbeat(id, args.Term, heard) {
			return err
		}
	}
}

// heartbeatInterval returns the time between two heartbeats to a voter. It is derived from the shorter of the
// voters' heartbeat timeout and this leader's own.
func (t *serialTransport) heartbeatInterval() time.Duration {
	return min(t.ownTimeout, cmp.Or(t.committedTimeout(), t.ownTimeout)) / tuning.HeartbeatsSent
}

// sendHeartbeat sends a heartbeat when it is due. A quick failure may only mean that a pooled stream was reset,
// so it retries at once, until it has also tried a new connection.
func (t *serialTransport) sendHeartbeat(id raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (err error) {
	hurry := t.heartbeats.nextAnswer(id) // no heartbeat is in flight, so this fires only on a promotion
	interval := t.heartbeatInterval()
	timer := time.NewTimer(t.heartbeats.scheduleNext(id, interval))
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-hurry:
	case <-t.closed:
		return raft.ErrTransportShutdown
	}
	for range maxIdleStreams + 1 {
		began := time.Now()
		err = t.NetworkTransport.AppendEntries(id, to, args, resp)
		took := time.Since(began)
		if err == nil {
			if fastest, ok := t.heartbeats.minRoundTrip(id); ok {
				t.standbyLimiter.bulkWindow.observeHeartbeat(began, took-fastest)
			}
			t.heartbeats.recordAnswer(id, took)
			t.catchUps.Heard(id)
			t.repeatHeartbeat(id, to, *args, interval)
		} else {
			t.heartbeats.recordMiss(id)
		}
		if err != nil && took >= requestTimeout {
			t.onHeartbeatTimeout(string(id))
		}
		if _, down := errors.AsType[dialError](err); err == nil || down || took > interval {
			return err
		}
	}
	return err
}

// raftHeartbeatsPerTimeout is how many heartbeats raft sends within its own timeout, at least.
const raftHeartbeatsPerTimeout = 5

// repeatHeartbeat sends extra heartbeats until raft sends its next one. raft spaces heartbeats by the leader's own
// timeout, so followers with a much shorter timeout would otherwise start an election in between.
func (t *serialTransport) repeatHeartbeat(
	id raft.ServerID, to raft.ServerAddress, args raft.AppendEntriesRequest, interval time.Duration,
) {
	repeats := t.ownTimeout / raftHeartbeatsPerTimeout / interval
	if repeats == 0 {
		return
	}
	next := t.heartbeats.nextAnswer(id)
	t.extraHeartbeats.Go(func() {
		for range repeats {
			select {
			case <-time.After(interval):
			case <-next:
				return
			case <-t.closed:
				return
			}
			var answer raft.AppendEntriesResponse // ignored: raft gets the answers to its own heartbeats
			if !t.isLeaderOf(id, args.Term) || t.NetworkTransport.AppendEntries(id, to, &args, &answer) != nil {
				return
			}
		}
	})
}

// awaitHeartbeat waits until a server answers a heartbeat. It returns false if the term
// has ended or the server is no longer a member.
func (t *serialTransport) awaitHeartbeat(id raft.ServerID, term uint64, heard <-chan struct{}) bool {
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	for {
		select {
		case <-heard:
			return t.isLeaderOf(id, term)
		case <-t.closed:
			return false
		case <-ticker.C:
		}
		if !t.isLeaderOf(id, term) {
			return false
		}
	}
}

// isLeaderOf reports whether this node is the leader of a server in the given term.
func (t *serialTransport) isLeaderOf(id raft.ServerID, term uint64) bool {
	r := t.raft.Load()
	return r != nil && r.State() == raft.Leader && r.CurrentTerm() == term && slices.ContainsFunc(r.GetConfiguration().Configuration().Servers, func(s raft.Server) bool { return s.ID == id })
}

// EncodePeer returns the plain address: other nodes read it, and know nothing of [addressProvider].
func (*serialTransport) EncodePeer(_ raft.ServerID, address raft.ServerAddress) []byte {
	return []byte(address)
}

// SetHeartbeatHandler does nothing, so that heartbeats also go through Consumer.
func (*serialTransport) SetHeartbeatHandler(func(raft.RPC)) {}

// Consumer returns the channel from which raft receives requests.
func (t *serialTransport) Consumer() <-chan raft.RPC { return t.rpcs }

// Close ends run and closes the transport.
func (t *serialTransport) Close() error {
	t.closeOnce.Do(func() { close(t.closed) })
	return t.NetworkTransport.Close()
}

// run forwards all requests except heartbeats until the transport is closed.
func (t *serialTransport) run() {
	for {
		select {
		case rpc := <-t.NetworkTransport.Consumer():
			t.forward(rpc)
		case <-t.closed:
			return
		}
	}
}

func (t *serialTransport) forward(rpc raft.RPC) {
	if a, ok := rpc.Command.(*raft.AppendEntriesRequest); ok {
		if t.hasDiverged(a) {
			rpc.Respond(nil, errDiverged)
			return
		}
		t.onLeaderCommit(a.LeaderCommitIndex)
		t.skipStoredEntry(a)
	}
	snapshot, ok := rpc.Command.(*raft.InstallSnapshotRequest)
	answer, answered := rpc.RespChan, make(chan raft.RPCResponse, 1)
	if ok {
		t.snapshotReceived.Store(0)
		rpc.RespChan = answered
		rpc.Reader = stallDetectingReader{rpc.Reader, t.onSnapshotStall, &t.snapshotReceived}
	}
	select {
	case t.rpcs <- rpc:
	case <-t.closed:
		return
	}
	if !ok {
		return
	}
	t.incomingSnapshot.Store(snapshot)
	select {
	case a := <-answered:
		t.incomingSnapshot.Store(nil)
		answer <- a // does not block: the channel is buffered
	case <-t.closed:
	}
}

// raftBusyAfter is how long an incoming heartbeat waits for raft before the transport answers it. It must be
// well below the shortest lease of a leader.
const raftBusyAfter = tuning.Shortest / 10

// handleHeartbeat forwards a heartbeat to raft, or answers it while raft is busy.
func (t *serialTransport) handleHeartbeat(rpc raft.RPC) {
	busy := time.NewTicker(raftBusyAfter)
	defer busy.Stop()
	for {
		select {
		case t.rpcs <- rpc:
			return
		case <-t.closed:
			return // the stream ends with the transport
		case <-busy.C:
		}
		if request, ok := rpc.Command.(*raft.AppendEntriesRequest); ok && t.isFromLeader(request) {
			header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}
			rpc.Respond(&raft.AppendEntriesResponse{RPCHeader: header, Term: request.Term, Success: true}, nil)
			return
		}
	}
}

// isFromLeader reports whether raft knows the sender of a request as the leader of its current term.
func (t *serialTransport) isFromLeader(request *raft.AppendEntriesRequest) bool {
	r := t.raft.Load()
	if r == nil || r.CurrentTerm() != request.Term {
		return false
	}
	_, leader := r.LeaderWithID()
	return leader == raft.ServerID(request.ID)
}
