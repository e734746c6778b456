package consensus

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/transport"
)

// Limits of the verifier.
const (
	queuedReadsMax = 4096 // size of the queue
	verifyTimeout  = 2 * time.Second
	// stragglerWait is how long unanswered calls may continue after a verification has ended. Canceling a call closes
	// its stream, so the next call would need a new handshake.
	stragglerWait = 50 * time.Millisecond
)

// leadershipVerifier confirms that this node still leads before a linearizable read: a majority of
// the voters, asked after the read began, must know no later term. A later leader would
// have the votes of a majority, and a voter enters a term before it votes in it.
//
// raft's VerifyLeader is not enough. It counts every answer that arrives from now on,
// even if the follower sent it earlier. A leader that was paused with a heartbeat in
// flight would count that answer and wrongly believe that it still leads.
type leadershipVerifier struct {
	voters         func() (others []raft.Server, self bool)
	isLeader       func() bool
	fetchTerm      func(ctx context.Context, voter raft.Server) (uint64, error)
	notLeaderError func() error                    // returned to reads when this node does not lead
	ownTerm        uint64                          // this leader's term
	writeOwnDisk   func(ctx context.Context) error // must succeed before this node counts itself; may be nil
	batchDelay     time.Duration                   // how long to collect more reads before asking the voters
	queue          chan chan error
	closed         chan struct{} // closed when the queue is no longer read
	callSlots      sync.Map      // for each voter, a chan struct{} of size 1 that is held during a call
}

// AnswerTerm answers a leader that verifies its leadership.
func (r *Runtime) AnswerTerm(ctx context.Context, _ transport.Identity, asked rpc.TermRequest) (rpc.TermAnswer, error) {
	server := r.server.Load()
	if server == nil || asked.Instance != r.Instance() {
		return rpc.TermAnswer{}, fmt.Errorf("this is instance %s", r.Instance())
	}
	if asked.Write {
		if err := r.cfg.CheckDisk(ctx); err != nil {
			return rpc.TermAnswer{}, err
		}
	}
	term := server.raft.CurrentTerm()
	if server.raft.State() == raft.Shutdown { // the server that replaces it may have voted in a later term
		return rpc.TermAnswer{}, ErrStopped
	}
	return rpc.TermAnswer{Term: term, Stalled: r.storage.Load().log.Stalled()}, nil
}

// leaseBatchDelay is how long the leader collects lease renewals before it asks the voters, because each
// verification costs a disk write on every voter.
const leaseBatchDelay = 20 * time.Millisecond

// newLeaseVerifier returns a verifier whose voters also write to their disks.
func newLeaseVerifier(r *Runtime, raftServer *raft.Raft, term uint64) *leadershipVerifier {
	v := newVerifier(r, raftServer, term)
	v.batchDelay = leaseBatchDelay
	v.writeOwnDisk = r.cfg.CheckDisk
	return v
}

func newVerifier(r *Runtime, raftServer *raft.Raft, term uint64) *leadershipVerifier {
	v := &leadershipVerifier{
		voters: func() (others []raft.Server, self bool) {
			for _, s := range raftServer.GetConfiguration().Configuration().Servers {
				switch {
				case s.Suffrage != raft.Voter:
				case string(s.ID) == r.Instance():
					self = true
				default:
					others = append(others, s)
				}
			}
			return others, self
		},
		isLeader:       func() bool { return raftServer.State() == raft.Leader && raftServer.CurrentTerm() == term },
		notLeaderError: r.NotLeader,
		ownTerm:        term,
		queue:          make(chan chan error, queuedReadsMax), closed: make(chan struct{}),
	}
	caller := transport.NewCaller(r.cfg.Port)
	v.fetchTerm = func(ctx context.Context, voter raft.Server) (uint64, error) {
		asked := rpc.TermRequest{Instance: string(voter.ID), Write: v.writeOwnDisk != nil}
		answer, err := rpc.CallTargetOften[rpc.TermAnswer](ctx, caller, r.Target(asked.Instance), rpc.MethodTerm, asked)
		return answer.Term, err
	}
	return v
}

// confirm returns nil once a majority, asked after this call began, has confirmed that
// this node leads.
func (v *leadershipVerifier) confirm(ctx context.Context) error {
	done := make(chan error, 1)
	select {
	case v.queue <- done:
	case <-v.closed:
		return v.notLeaderError()
	case <-ctx.Done():
		return fmt.Errorf("cannot confirm leadership: %w", ctx.Err())
	}
	select {
	case err := <-done:
		return err
	case <-v.closed:
		return v.notLeaderError()
	case <-ctx.Done():
		return fmt.Errorf("cannot confirm leadership: %w", ctx.Err())
	}
}

// run handles reads until ctx ends. Reads that arrive while the voters are being asked share the next verification.
func (v *leadershipVerifier) run(ctx context.Context) {
	var asking sync.WaitGroup
	for {
		var waiting []chan error
		select {
		case one := <-v.queue:
			waiting = append(waiting, one)
		case <-ctx.Done():
			close(v.closed)
			asking.Wait()
			return
		}
		if v.batchDelay > 0 {
			wait.Sleep(ctx, v.batchDelay)
		}
		for more := true; more; {
			select {
			case one := <-v.queue:
				waiting = append(waiting, one)
			default:
				more = false
			}
		}
		err := v.askMajority(ctx, &asking)
		for _, one := range waiting {
			one <- err
		}
	}
}

// askMajority asks all other voters and returns as soon as a majority has confirmed or can no
// longer do so. The remaining calls end soon after.
func (v *leadershipVerifier) askMajority(ctx context.Context, asking *sync.WaitGroup) error {
	calls, cancelCalls := context.WithTimeout(ctx, verifyTimeout)
	defer func() { time.AfterFunc(stragglerWait, cancelCalls) }()
	ctx, cancel := context.WithCancel(calls)
	defer cancel()
	others, self := v.voters()
	if !v.isLeader() {
		return v.notLeaderError()
	}
	agree, left := 0, len(others)
	need := len(others)/2 + 1
	if self {
		need = (len(others)+1)/2 + 1
		if v.writeOwnDisk == nil {
			agree = 1
		} else {
			left++
		}
	}
	type answer struct {
		term uint64
		err  error
	}
	answers := make(chan answer, len(others)+1)
	for _, voter := range others {
		asking.Go(func() {
			term, err := v.askVoterTerm(calls, ctx.Done(), voter)
			answers <- answer{term, err}
		})
	}
	if self && v.writeOwnDisk != nil {
		asking.Go(func() { answers <- answer{v.ownTerm, v.writeOwnDisk(ctx)} })
	}
	var failed error
	for agree < need {
		if agree+left < need {
			return fmt.Errorf("%w; no majority of the voters confirms its leadership: %w", v.notLeaderError(), failed)
		}
		a := <-answers
		left--
		switch {
		case a.err != nil:
			failed = a.err
		case a.term > v.ownTerm:
			return v.notLeaderError()
		default:
			agree++
		}
	}
	return nil
}

// askVoterTerm returns a voter's current term. Only one call to each voter runs at a time, so it first waits
// for the previous call. It stops waiting when the given channel is closed.
func (v *leadershipVerifier) askVoterTerm(
	ctx context.Context, over <-chan struct{}, voter raft.Server,
) (uint64, error) {
	stored, _ := v.callSlots.LoadOrStore(voter.ID, make(chan struct{}, 1))
	turn, _ := stored.(chan struct{})
	select {
	case turn <- struct{}{}:
		defer func() { <-turn }()
		return v.fetchTerm(ctx, voter)
	case <-over:
		return 0, context.DeadlineExceeded
	}
}
