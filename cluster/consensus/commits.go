package consensus

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/wait"
)

// Rate limit of commit notices: after commitNoticeBurst broadcasts in a row, only one is sent per
// commitNoticeGap. When entries follow each other faster than that, each carries the commit index anyway, and
// extra requests would only delay them.
const (
	commitNoticeBurst = 8
	commitNoticeGap   = 10 * time.Millisecond
)

// commitNotifier sends the commit index to the followers as soon as it advances. Such a commit notice is an
// AppendEntries request without entries. raft itself sends the index only with the next entries or after
// CommitTimeout. Until then, a follower would serve old reads, and not start its new copies.
type commitNotifier struct {
	send func(id raft.ServerID, to raft.ServerAddress, a *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error

	mu               sync.Mutex
	term             uint64 // the latest term in which this node has led
	commitIndex      uint64 // the leader's commit index in that term
	followers        map[raft.ServerID]*followerProgress
	noticeNeeded     wait.Notifier // notified when a follower may need a newer commit index
	requestSucceeded wait.Notifier // notified when a request has succeeded
}

// followerProgress is the part of a follower's log that the leader knows to match its own.
type followerProgress struct {
	address raft.ServerAddress
	// nextNotice is the template for the next commit notice. Its PrevLogEntry is the last entry that the follower has
	// confirmed, and its LeaderCommitIndex the highest commit index that the follower has received.
	nextNotice raft.AppendEntriesRequest
	inFlight   int // requests that have not been answered
}

// needsNotice reports whether the follower's commit index is behind. It returns false while a request is in
// flight, because that request may carry the new index.
func (f *followerProgress) needsNotice(commit uint64) bool {
	return f.inFlight == 0 && f.nextNotice.LeaderCommitIndex < min(commit, f.nextNotice.PrevLogEntry)
}

// beginRequest records that a request is sent. The caller calls end with its outcome.
func (n *commitNotifier) beginRequest(
	id raft.ServerID, to raft.ServerAddress, a *raft.AppendEntriesRequest,
) (end func(success bool)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.enterTerm(a.Term) {
		return func(bool) {}
	}
	f := n.followers[id]
	if f == nil {
		f = new(followerProgress)
		n.followers[id] = f
	}
	f.inFlight++
	return func(success bool) {
		n.mu.Lock()
		defer n.mu.Unlock()
		f.inFlight--
		if !success {
			// Send nothing more until one of raft's own requests succeeds.
			f.nextNotice = raft.AppendEntriesRequest{}
			return
		}
		f.recordSuccess(to, a)
		n.requestSucceeded.Notify()
		if f.needsNotice(n.commitIndex) {
			n.noticeNeeded.Notify()
		}
	}
}

// recordSuccess records that the follower has accepted a request. Answers may arrive out of order.
func (f *followerProgress) recordSuccess(to raft.ServerAddress, a *raft.AppendEntriesRequest) {
	told := max(a.LeaderCommitIndex, f.nextNotice.LeaderCommitIndex)
	matched := *a
	matched.Entries = nil
	if last := len(a.Entries) - 1; last >= 0 {
		matched.PrevLogEntry, matched.PrevLogTerm = a.Entries[last].Index, a.Entries[last].Term
	}
	if matched.PrevLogEntry >= f.nextNotice.PrevLogEntry {
		f.address = to
		f.nextNotice = matched
	}
	f.nextNotice.LeaderCommitIndex = told
}

// awaitMatch waits until the given number of servers have stored the log up to the given index, or ctx ends. It
// returns the servers that have done so.
func (n *commitNotifier) awaitMatch(ctx context.Context, servers []raft.Server, count int, index uint64) []raft.Server {
	for {
		confirmed := n.requestSucceeded.Next()
		n.mu.Lock()
		matching := slices.DeleteFunc(slices.Clone(servers), func(s raft.Server) bool {
			f := n.followers[s.ID]
			return f == nil || f.nextNotice.PrevLogEntry < index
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
// A commit index must never be sent in a request of an earlier term. A follower that has missed all later terms
// would accept the request, and commit entries that the cluster has since replaced.
func (n *commitNotifier) enterTerm(term uint64) bool {
	if term > n.term {
		n.term = term
		n.commitIndex = 0
		n.followers = map[raft.ServerID]*followerProgress{}
	}
	return term == n.term
}

// recordCommitIndex records the commit index that this node knew in the given term, and wakes run if it has advanced.
func (n *commitNotifier) recordCommitIndex(term, index uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.enterTerm(term) && index > n.commitIndex {
		n.commitIndex = index
		n.noticeNeeded.Notify()
	}
}

// reset forgets the followers' logs, which a restore has replaced.
func (n *commitNotifier) reset() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.commitIndex = 0
	n.followers = map[raft.ServerID]*followerProgress{}
}

// run sends commit notices until the channel is closed, and then waits for those in flight.
func (n *commitNotifier) run(closed <-chan struct{}) {
	var sending sync.WaitGroup
	var next time.Time // when the next broadcast would be allowed without a burst
	for {
		changed := n.noticeNeeded.Next()
		due := n.pendingNotices()
		for id, f := range due {
			sending.Go(func() {
				end := n.beginRequest(id, f.address, &f.nextNotice)
				var resp raft.AppendEntriesResponse
				err := n.send(id, f.address, &f.nextNotice, &resp)
				end(err == nil && resp.Success)
			})
		}
		var rested <-chan time.Time
		if len(due) > 0 {
			ahead := max(time.Until(next), 0) + commitNoticeGap
			next = time.Now().Add(ahead)
			if ahead > commitNoticeBurst*commitNoticeGap {
				changed = nil
				rested = time.After(commitNoticeGap)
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
func (n *commitNotifier) pendingNotices() map[raft.ServerID]followerProgress {
	n.mu.Lock()
	defer n.mu.Unlock()
	due := map[raft.ServerID]followerProgress{}
	for id, f := range n.followers {
		if f.needsNotice(n.commitIndex) {
			news := *f
			// A follower commits all its entries up to this index without checking them, so
			// the index must not exceed the last entry that matches the leader's log.
			news.nextNotice.LeaderCommitIndex = min(n.commitIndex, f.nextNotice.PrevLogEntry)
			due[id] = news
		}
	}
	return due
}
