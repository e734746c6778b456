package consensus

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/wait"
)

// After a burst of newsBurst rounds of news, only one is sent per newsGap. If entries keep following
// each other faster, each brings the news of the one before, and extra requests would delay it.
const (
	newsBurst = 8
	newsGap   = 10 * time.Millisecond
)

// commitNews sends the commit index to the followers as soon as it advances. raft itself
// sends it only with the next entries or after CommitTimeout. Until then, a follower serves
// old reads and does not start its new copies.
type commitNews struct {
	send func(id raft.ServerID, to raft.ServerAddress, a *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error

	mu        sync.Mutex
	term      uint64 // the latest term in which this node has led
	commit    uint64 // the leader's commit index in that term
	followers map[raft.ServerID]*followerLog
	changed   wait.Notifier // a follower may be behind
	confirmed wait.Notifier // a request has succeeded
}

// followerLog is the part of a follower's log that the leader knows to match its own.
type followerLog struct {
	address raft.ServerAddress
	// matched is a request without entries. Its previous entry is the last one that the
	// follower has confirmed, its commit index the last one that the follower got.
	matched raft.AppendEntriesRequest
	sending int // requests that have not been answered
}

// behind reports whether the follower needs a newer commit index and no request that may
// bring it is in flight.
func (f *followerLog) behind(commit uint64) bool {
	return f.sending == 0 && f.matched.LeaderCommitIndex < min(commit, f.matched.PrevLogEntry)
}

// begin records that a request is sent. The caller calls end with its outcome.
func (n *commitNews) begin(id raft.ServerID, to raft.ServerAddress, a *raft.AppendEntriesRequest) (end func(success bool)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.enter(a.Term) {
		return func(bool) {}
	}
	f := n.followers[id]
	if f == nil {
		f = new(followerLog)
		n.followers[id] = f
	}
	f.sending++
	return func(success bool) {
		n.mu.Lock()
		defer n.mu.Unlock()
		f.sending--
		if !success {
			// Send nothing more until one of raft's own requests succeeds.
			f.matched = raft.AppendEntriesRequest{}
			return
		}
		f.answered(to, a)
		n.confirmed.Notify()
		if f.behind(n.commit) {
			n.changed.Notify()
		}
	}
}

// answered takes a request that succeeded. Requests may overtake each other.
func (f *followerLog) answered(to raft.ServerAddress, a *raft.AppendEntriesRequest) {
	told := max(a.LeaderCommitIndex, f.matched.LeaderCommitIndex)
	matched := *a
	matched.Entries = nil
	if last := len(a.Entries) - 1; last >= 0 {
		matched.PrevLogEntry, matched.PrevLogTerm = a.Entries[last].Index, a.Entries[last].Term
	}
	if matched.PrevLogEntry >= f.matched.PrevLogEntry {
		f.address, f.matched = to, matched
	}
	f.matched.LeaderCommitIndex = told
}

// awaitMatch waits until count of the servers have confirmed the log up to index, or ctx ends. It
// returns those that have.
func (n *commitNews) awaitMatch(ctx context.Context, servers []raft.Server, count int, index uint64) []raft.Server {
	for {
		confirmed := n.confirmed.Next()
		n.mu.Lock()
		matching := slices.DeleteFunc(slices.Clone(servers), func(s raft.Server) bool {
			f := n.followers[s.ID]
			return f == nil || f.matched.PrevLogEntry < index
		})
		n.mu.Unlock()
		if len(matching) >= count {
			return matching
		}
		select {
		case <-confirmed:
		case <-ctx.Done():
			return matching
		}
	}
}

// enter begins a term if it is later than the current one, and reports whether it is
// current now. The caller must hold n.mu.
//
// The commit index of a term must not be sent with a request of an earlier one: if the
// follower has missed all later terms, it accepts the request, and may have entries up to
// that index that the cluster has replaced.
func (n *commitNews) enter(term uint64) bool {
	if term > n.term {
		n.term, n.commit, n.followers = term, 0, map[raft.ServerID]*followerLog{}
	}
	return term == n.term
}

// committed takes a commit index that this node knew in the given term.
func (n *commitNews) committed(term, index uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.enter(term) && index > n.commit {
		n.commit = index
		n.changed.Notify()
	}
}

// reset forgets the followers' logs, which a restore has replaced.
func (n *commitNews) reset() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.commit, n.followers = 0, map[raft.ServerID]*followerLog{}
}

// run sends the news until closed closes, and returns when all are answered.
func (n *commitNews) run(closed <-chan struct{}) {
	var sending sync.WaitGroup
	var next time.Time // of the next round, if there were no bursts
	for {
		changed := n.changed.Next()
		due := n.due()
		for id, f := range due {
			sending.Go(func() {
				end := n.begin(id, f.address, &f.matched)
				var resp raft.AppendEntriesResponse
				err := n.send(id, f.address, &f.matched, &resp)
				end(err == nil && resp.Success)
			})
		}
		var rested <-chan time.Time
		if len(due) > 0 {
			ahead := max(time.Until(next), 0) + newsGap
			next = time.Now().Add(ahead)
			if ahead > newsBurst*newsGap {
				changed, rested = nil, time.After(newsGap)
			}
		}
		select {
		case <-changed:
		case <-rested:
		case <-closed:
			sending.Wait()
			return
		}
	}
}

// due returns the followers that are behind, each with the request that tells it.
func (n *commitNews) due() map[raft.ServerID]followerLog {
	n.mu.Lock()
	defer n.mu.Unlock()
	due := map[raft.ServerID]followerLog{}
	for id, f := range n.followers {
		if f.behind(n.commit) {
			news := *f
			// A follower commits all its entries up to this index without checking them, so
			// the index must not exceed the last entry that matches the leader's log.
			news.matched.LeaderCommitIndex = min(n.commit, f.matched.PrevLogEntry)
			due[id] = news
		}
	}
	return due
}
