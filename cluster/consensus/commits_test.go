package consensus

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// A follower must not learn a commit index together with entries of an earlier term: it
// may have kept entries that the cluster has replaced. A node leads term 1, is deposed,
// and leads again in term 3. Only then does a follower that missed all this accept the
// last request of term 1.
func TestCommitNewsOfOneTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sent []raft.AppendEntriesRequest
		news := commitNotifier{send: func(
			_ raft.ServerID, _ raft.ServerAddress, a *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
		) error {
			sent = append(sent, *a)
			resp.Success = true
			return nil
		}}
		closed := make(chan struct{})
		go news.run(closed)
		news.recordCommitIndex(3, 12)
		news.beginRequest("b", "b:1", &raft.AppendEntriesRequest{
			Term: 1, PrevLogEntry: 10, PrevLogTerm: 1,
			Entries: []*raft.Log{{Index: 11, Term: 1}, {Index: 12, Term: 1}}, LeaderCommitIndex: 10,
		})(true)
		synctest.Wait()
		if len(sent) > 0 {
			t.Errorf("the follower was told in term %d to commit up to %d", sent[0].Term, sent[0].LeaderCommitIndex)
		}
		close(closed)
	})
}

// A follower must hear of a few commits at once, of a flood of them at a limited rate, and always
// of the last one.
func TestCommitNewsAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const commits, every = 1000, commitNoticeGap / 10
		var sent, told atomic.Uint64
		news := commitNotifier{send: func(
			_ raft.ServerID, _ raft.ServerAddress, a *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
		) error {
			sent.Add(1)
			told.Store(a.LeaderCommitIndex)
			resp.Success = true
			return nil
		}}
		go news.run(t.Context().Done())
		news.beginRequest("b", "b:1", &raft.AppendEntriesRequest{Term: 1, PrevLogEntry: commits, PrevLogTerm: 1})(true)
		for index := uint64(1); index <= commits; index++ {
			time.Sleep(every)
			news.recordCommitIndex(1, index)
			synctest.Wait()
			if index <= commitNoticeBurst && told.Load() != index {
				t.Errorf("commit %d was not told at once", index)
			}
		}
		time.Sleep(2 * commitNoticeGap)
		if limit := uint64(commits/10 + 2*commitNoticeBurst); sent.Load() > limit || told.Load() != commits {
			t.Errorf("%d requests told commit %d, want at most %d and commit %d", sent.Load(), told.Load(), limit, commits)
		}
	})
}
