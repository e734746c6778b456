package consensus

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/wait"
)

// Rate limit of commit notices: after noticeBurst broadcasts in a row, only one is sent per noticeGap. When
// entries follow each other faster than that, each carries the commit index anyway, and extra requests would only
// delay them.
const (
	noticeBurst = 8
	noticeGap   = 10 * time.Millisecond
)

// commitNotifier sends the commit index to the followers as soon as it advances. Such a commit notice is an
// AppendEntries request without entries. raft itself sends the index only with the next entries or after
// CommitTimeout. Until then, a follower would serve old reads, and not start its new copies.
type commitNotifier struct {
	send func(id raft.ServerID, to raft.ServerAddress, a *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error

	mu        sync.Mutex
	term      uint64 // the latest term in which this node has led
	commit    uint64 // the leader's commit index in that term
	followers map[raft.ServerID]*followerLog
	changed   wait.Notifier // notified when a follower may need a newer commit index
	confirmed wait.Notifier // notified when a request has succeeded
}

// followerLog is the part of a follower's log that the leader knows to match its own.
type followerLog struct {
	address raft.ServerAddress
	// matched is the template for the next commit notice. Its PrevLogEntry is the last entry that the follower has
	// confirmed, and its LeaderCommitIndex the highest commit index that the follower has received.
	matched  raft.AppendEntriesRequest
	inFlight int // requests that have not been answered
}

// needsNotice reports whether the follower needs a newer commit index and no request that may
// bring it is in flight.
func (f *followerLog) needsNotice(commit uint64) bool {
	return f.inFlight == 0 && f.matched.LeaderCommitIndex < min(commit, f.matched.PrevLogEntry)
}

// begin records that a request is sent. The caller calls end with its outcome.
func (n *commitNotifier) begin(
	id raft.ServerID, to raft.ServerAddress, a *raft.AppendEntriesRequest,
) (end func(success bool)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.enterTerm(a.Term) {
		return func(bool) {}
	}
	f := n.followers[id]
	if f == nil {
		f = new(followerLog)
		n.followers[id] = f
	}
	f.inFlight++
	return func(success bool) {
		n.mu.Lock()
		defer n.mu.Unlock()
		f.inFlight--
		if !success {
			// Send nothing more until one of raft's own requests succeeds.
			f.matched = raft.AppendEntriesRequest{}
			return
		}
		f.recordSuccess(to, a)
		n.confirmed.Notify()
		if f.needsNotice(n.commit) {
			n.changed.Notify()
		}
	}
}

// recordSuccess records that the follower has accepted a request. Answers may arrive out of order.
func (f *followerLog) recordSuccess(to raft.ServerAddress, a *raft.AppendEntriesRequest) {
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

// awaitMatch waits until at least count servers have confirmed the log up to index, or ctx ends. It returns the
// servers that have confirmed.
func (n *commitNotifier) awaitMatch(ctx context.Context, servers []raft.Server, count int, index uint64) []raft.Server {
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

// enterTerm switches to the given term if it is newer, and returns false if it is outdated. The caller must hold n.mu.
//
// The commit index of a term must not be sent with a request of an earlier one: if the
// follower has missed all later terms, it accepts the request, and may have entries up to
// that index that the cluster has replaced.
func (n *commitNotifier) enterTerm(term uint64) bool {
	if term > n.term {
		n.term, n.commit, n.followers = term, 0, map[raft.ServerID]*followerLog{}
	}
	return term == n.term
}

// committed records the commit index that this node knew in the given term, and wakes run if it has advanced.
func (n *commitNotifier) committed(term, index uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.enterTerm(term) && index > n.commit {
		n.commit = index
		n.changed.Notify()
	}
}

// reset forgets the followers' logs, which a restore has replaced.
func (n *commitNotifier) reset() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.commit, n.followers = 0, map[raft.ServerID]*followerLog{}
}

// run sends commit notices until the channel is closed, and then waits for those in flight.
func (n *commitNotifier) run(closed <-chan struct{}) {
	var sending sync.WaitGroup
	var next time.Time // when the next broadcast would be allowed without a burst
	for {
		changed := n.changed.Next()
		due := n.pendingNotices()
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
			ahead := max(time.Until(next), 0) + noticeGap
			next = time.Now().Add(ahead)
			if ahead > noticeBurst*noticeGap {
				changed, rested = nil, time.After(noticeGap)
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

// pendingNotices returns the followers that need a newer commit index, each with the request to send.
func (n *commitNotifier) pendingNotices() map[raft.ServerID]followerLog {
	n.mu.Lock()
	defer n.mu.Unlock()
	due := map[raft.ServerID]followerLog{}
	for id, f := range n.followers {
		if f.needsNotice(n.commit) {
			news := *f
			// A follower commits all its entries up to this index without checking them, so
			// the index must not exceed the last entry that matches the leader's log.
			news.matched.LeaderCommitIndex = min(n.commit, f.matched.PrevLogEntry)
			due[id] = news
		}
	}
	return due
}
