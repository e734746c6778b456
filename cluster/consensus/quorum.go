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

// Times for a leader that cannot write with a majority. A tick is a part of the heartbeat timeout. The
// leader counts ticks instead of reading a clock, so that a pause of its own process does not count.
const (
	quorumTicks = 4 // in one heartbeat timeout
	// handOverTicks is how long it waits if another voter may have a majority. That one must lead before a
	// lease of six timeouts ends.
	handOverTicks = 2 * quorumTicks
	// Otherwise it waits for both of these, because an election would only prolong a short stall.
	stepDownTicks = 5 * quorumTicks
	stepDownMin   = 3 * time.Second
)

// errYielded fails the requests of a leader that has given up its term.
var errYielded = errors.New("this leader has yielded, because it cannot write with a majority")

// quorumWatch ends the term of a leader if some voters are silent, and those that answer and can write
// are no majority (docs/internals/rules.md#s17). raft counts each answer to a heartbeat, also that of a
// voter whose disk hangs. So it would lead on, and its followers would refuse to vote for anyone else.
type quorumWatch struct {
	term   *Term
	server *server
	caller *transport.Caller
	checks sync.WaitGroup
}

// watchQuorum runs a [quorumWatch] until ctx ends or this node has yielded. It needs no barrier, which
// such a leader could not commit.
func (r *Runtime) watchQuorum(ctx context.Context, s *server) {
	term := &Term{Number: s.raft.CurrentTerm(), Elected: time.Now(), runtime: r, raft: s.raft, ended: ctx.Done()}
	w := &quorumWatch{term: term, server: s, caller: transport.NewCaller(r.cfg.Port)}
	defer w.checks.Wait()
	for ctx.Err() == nil && !term.Deposed() {
		longest := w.longestSilence()
		if longest < r.timeout() {
			wait.Sleep(ctx, r.timeout()-longest)
			continue
		}
		round, cancel := context.WithCancel(ctx)
		able, stuck := w.check(round)
		if stuck {
			cancel()
			w.yield(ctx, able)
			return
		}
		wait.Sleep(ctx, r.timeout())
		cancel() // only now, because to cancel a call costs its stream
	}
}

// silence returns for how long a voter has not answered a heartbeat of this term.
func (w *quorumWatch) silence(voter raft.Server) time.Duration {
	if w.isSelf(voter) {
		return 0
	}
	return min(time.Since(w.term.Elected), time.Since(w.server.trans.trips.lastAnswer(voter.ID)))
}

func (w *quorumWatch) longestSilence() time.Duration {
	var longest time.Duration
	for _, voter := range w.term.otherVoters() {
		longest = max(longest, w.silence(voter))
	}
	return longest
}

func (w *quorumWatch) isSilent(voter raft.Server) bool {
	return w.silence(voter) >= w.term.runtime.timeout()
}

func (w *quorumWatch) isSelf(voter raft.Server) bool {
	return string(voter.ID) == w.term.runtime.Instance()
}

// check has the voters write to their disks. It returns as soon as a majority has done so, an entry is
// committed, or no voter is silent. If none of that happens in time, it reports that the leader is stuck,
// and returns the voters that have written.
func (w *quorumWatch) check(ctx context.Context) (able []raft.Server, stuck bool) {
	r := w.term.runtime
	voters := r.votingServers()
	committed := w.term.CommitIndex()
	tick := r.timeout() / quorumTicks
	wrote := make(chan raft.Server, len(voters))
	for _, voter := range voters {
		w.checks.Go(func() {
			for w.isSilent(voter) || !w.canWrite(ctx, voter, tick) {
				if !wait.Sleep(ctx, tick) {
					return
				}
			}
			wrote <- voter
		})
	}
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	patience := max(stepDownTicks, int(stepDownMin/tick))
	for ticks := 0; len(able) <= len(voters)/2; {
		select {
		case voter := <-wrote:
			able = append(able, voter)
			continue
		case <-ctx.Done():
			return nil, false
		case <-ticker.C:
			ticks++
		}
		if w.term.CommitIndex() > committed || !slices.ContainsFunc(voters, w.isSilent) {
			return nil, false
		}
		if ticks >= patience || ticks >= handOverTicks && w.hasSuccessor(voters, able) {
			return able, true
		}
	}
	return nil, false
}

// canWrite reports whether a voter writes to its data directory, and its log has not hung for a tick.
func (w *quorumWatch) canWrite(ctx context.Context, voter raft.Server, tick time.Duration) bool {
	r := w.term.runtime
	asked := rpc.TermRequest{Instance: string(voter.ID), Write: true}
	var answer rpc.TermAnswer
	var err error
	if w.isSelf(voter) {
		answer, err = r.AnswerTerm(ctx, transport.Identity{}, asked)
	} else {
		answer, err = rpc.CallTargetOften[rpc.TermAnswer](ctx, w.caller, r.Target(asked.Instance), rpc.MethodTerm, asked)
	}
	return err == nil && answer.Stalled < tick
}

// hasSuccessor reports whether a follower can write, and may find a majority among the voters that can
// write and the silent ones that gossip knows to be alive.
func (w *quorumWatch) hasSuccessor(voters, able []raft.Server) bool {
	alive := w.term.runtime.cfg.Gossip()
	votes := 0
	for _, voter := range voters {
		if slices.Contains(able, voter) || w.isSilent(voter) && alive[string(voter.ID)] != "" {
			votes++
		}
	}
	return votes > len(voters)/2 && len(w.followers(able)) > 0
}

// followers returns the given voters without this node and the silent ones.
func (w *quorumWatch) followers(voters []raft.Server) []raft.Server {
	return slices.DeleteFunc(slices.Clone(voters), func(s raft.Server) bool { return w.isSelf(s) || w.isSilent(s) })
}

// yield hands over to a follower that can write. If none takes over, it stops sending: raft has no call
// for stepping down, but does so when its lease ends.
func (w *quorumWatch) yield(ctx context.Context, able []raft.Server) {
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
		case !slices.Contains(able, voter):
			unable = append(unable, name)
		}
	}
	r.log.Warn("the voters that answer and can write are no majority: giving up the lead",
		"silent", silent, "cannot_write", unable)
	if followers := w.followers(able); len(followers) > 0 {
		// With the whole log, the successor gets the vote of this node, too. An error needs no handling,
		// because the term ends either way.
		_ = w.term.handOver(ctx, r.successors(followers), w.server.raft.LastIndex())
	}
	w.server.trans.yielded.Store(w.term.Number)
}
