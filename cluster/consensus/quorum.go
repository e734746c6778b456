package consensus

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/transport"
)

// Timeouts for a stuck leader, which is one that cannot write with a majority. The leader counts its polls instead
// of reading a clock, so that a pause of its own process does not count.
const (
	pollsPerTimeout = 4 // polls in one heartbeat timeout
	// pollsBeforeHandOver is how long a stuck leader waits before handing over to a voter that may reach a
	// majority. The successor must lead before the owners' leases expire, which last at least six heartbeat
	// timeouts.
	pollsBeforeHandOver = 2 * pollsPerTimeout
	// Without such a successor, a stuck leader steps down only after both pollsBeforeStepDown and stepDownMinWait,
	// because an election would only prolong a short stall.
	pollsBeforeStepDown = 5 * pollsPerTimeout
	stepDownMinWait     = 3 * time.Second
)

// errSteppedDown fails the requests of a leader that has given up its term.
var errSteppedDown = errors.New("this leader has yielded, because it cannot write with a majority")

// quorumMonitor makes a leader step down when silent voters and hanging disks together leave it without a
// majority that can write (docs/internals/rules.md#s17). raft does not notice that, because it counts every
// answer to a heartbeat. The leader would stay in office, and its followers would refuse to vote for anyone
// else.
//
// Suppose that leader n1 cannot reach n2, and the disk of n3 hangs. n3 still answers heartbeats, so raft keeps n1
// as the leader, although nothing can be committed.
type quorumMonitor struct {
	term   *Term
	server *server
	caller *transport.Caller
	checks sync.WaitGroup
}

// watchQuorum runs a [quorumMonitor] until ctx ends or this node has given up leadership. It does not wait for
// the term's barrier, which a stuck leader could not commit.
func (r *Runtime) watchQuorum(ctx context.Context, s *server) {
	term := &Term{Number: s.raft.CurrentTerm(), Elected: time.Now(), runtime: r, raft: s.raft, ended: ctx.Done()}
	w := &quorumMonitor{term: term, server: s, caller: transport.NewCaller(r.cfg.Port)}
	defer w.checks.Wait()
	for ctx.Err() == nil && !term.Deposed() {
		longest := w.longestSilence()
		if longest < r.effectiveTimeout() {
			wait.Sleep(ctx, r.effectiveTimeout()-longest)
			continue
		}
		round, cancel := context.WithCancel(ctx)
		writable, stuck := w.checkWritableMajority(round)
		if stuck {
			cancel()
			w.stepDown(ctx, writable)
			return
		}
		wait.Sleep(ctx, r.effectiveTimeout())
		cancel() // only after the sleep, because canceling a running call closes its stream
	}
}

// silentFor returns for how long a voter has not answered a heartbeat of this term.
func (w *quorumMonitor) silentFor(voter raft.Server) time.Duration {
	if w.isSelf(voter) {
		return 0
	}
	return min(time.Since(w.term.Elected), time.Since(w.server.trans.heartbeats.lastAnswer(voter.ID)))
}

func (w *quorumMonitor) longestSilence() time.Duration {
	var longest time.Duration
	for _, voter := range w.term.otherVoters() {
		longest = max(longest, w.silentFor(voter))
	}
	return longest
}

func (w *quorumMonitor) isSilent(voter raft.Server) bool {
	return w.silentFor(voter) >= w.term.runtime.effectiveTimeout()
}

func (w *quorumMonitor) isSelf(voter raft.Server) bool {
	return string(voter.ID) == w.term.runtime.Instance()
}

// checkWritableMajority asks the voters to write to their disks. It returns as soon as a majority has done so,
// an entry is committed, or no voter is silent. If none of that happens in time, it reports that the leader is
// stuck, and returns the voters that have written.
func (w *quorumMonitor) checkWritableMajority(ctx context.Context) (writable []raft.Server, stuck bool) {
	r := w.term.runtime
	voters := r.votingServers()
	committed := w.term.CommitIndex()
	pollInterval := r.effectiveTimeout() / pollsPerTimeout
	wrote := make(chan raft.Server, len(voters))
	for _, voter := range voters {
		w.checks.Go(func() {
			for w.isSilent(voter) || !w.canWrite(ctx, voter, pollInterval) {
				if !wait.Sleep(ctx, pollInterval) {
					return
				}
			}
			wrote <- voter
		})
	}
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()
	patience := max(pollsBeforeStepDown, int(stepDownMinWait/pollInterval))
	for polls := 0; len(writable) <= len(voters)/2; {
		select {
		case voter := <-wrote:
			writable = append(writable, voter)
			continue
		case <-ctx.Done():
			return nil, false
		case <-ticker.C:
			polls++
		}
		if w.term.CommitIndex() > committed || !slices.ContainsFunc(voters, w.isSilent) {
			return nil, false
		}
		if polls >= patience || polls >= pollsBeforeHandOver && w.hasSuccessor(voters, writable) {
			return writable, true
		}
	}
	return nil, false
}

// canWrite reports whether a voter can write to its data directory, and its log has not hung for pollInterval.
func (w *quorumMonitor) canWrite(ctx context.Context, voter raft.Server, pollInterval time.Duration) bool {
	r := w.term.runtime
	asked := rpc.TermRequest{Instance: string(voter.ID), Write: true}
	var answer rpc.TermAnswer
	var err error
	if w.isSelf(voter) {
		answer, err = r.AnswerTerm(ctx, transport.Identity{}, asked)
	} else {
		answer, err = rpc.CallTargetOften[rpc.TermAnswer](ctx, w.caller, r.Target(asked.Instance), rpc.MethodTerm, asked)
	}
	return err == nil && answer.Stalled < pollInterval
}

// hasSuccessor reports whether a follower that can write might win an election. Its possible votes are those of
// the voters that can write, and of the voters that this leader cannot reach but gossip lists as alive.
func (w *quorumMonitor) hasSuccessor(voters, writable []raft.Server) bool {
	alive := w.term.runtime.cfg.Gossip()
	votes := 0
	for _, voter := range voters {
		if slices.Contains(writable, voter) || w.isSilent(voter) && alive[string(voter.ID)] != "" {
			votes++
		}
	}
	return votes > len(voters)/2 && len(w.reachableFollowers(writable)) > 0
}

// reachableFollowers returns the given voters without this node and the silent ones.
func (w *quorumMonitor) reachableFollowers(voters []raft.Server) []raft.Server {
	return slices.DeleteFunc(slices.Clone(voters), func(s raft.Server) bool { return w.isSelf(s) || w.isSilent(s) })
}

// stepDown hands leadership to a follower that can write, and then stops sending requests in this term. raft has no
// call for stepping down, but a leader that sends nothing steps down when its lease ends.
func (w *quorumMonitor) stepDown(ctx context.Context, writable []raft.Server) {
	r := w.term.runtime
	if w.term.Deposed() {
		return
	}
	var silent, unable []string
	for _, voter := range r.votingServers() {
		name := string(r.nameOf(string(voter.ID)))
		switch {
		case w.isSilent(voter):
			silent = append(silent, name)
		case !slices.Contains(writable, voter):
			unable = append(unable, name)
		}
	}
	r.log.Warn("the voters that answer and can write are no majority: giving up the lead",
		"silent", silent, "cannot_write", unable)
	if followers := w.reachableFollowers(writable); len(followers) > 0 {
		// The successor must have the whole log, so that this node votes for it too. An error needs no handling, because
		// the term ends either way.
		_ = w.term.handOver(ctx, r.preferredSuccessors(followers), w.server.raft.LastIndex())
	}
	w.server.trans.steppedDownTerm.Store(w.term.Number)
}
