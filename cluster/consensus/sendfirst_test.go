package consensus

import (
	"errors"
	"io"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/logstore"
	"github.com/holdfast-cluster/holdfast/cluster/tuning"
	"github.com/holdfast-cluster/holdfast/internal/testing/simnet"
)

// hasty answers every request of raft at once, with yes unless its term has ended.
func hasty(trans *raft.NetworkTransport, stop <-chan struct{}) {
	var term uint64
	for {
		select {
		case rpc := <-trans.Consumer():
			switch asked := rpc.Command.(type) {
			case *raft.AppendEntriesRequest:
				term = max(term, asked.Term)
				rpc.Respond(&raft.AppendEntriesResponse{Term: term, Success: term == asked.Term}, nil)
			case *raft.InstallSnapshotRequest:
				term = max(term, asked.Term)
				rpc.Respond(&raft.InstallSnapshotResponse{Term: term, Success: term == asked.Term}, nil)
			case *raft.RequestPreVoteRequest:
				rpc.Respond(&raft.RequestPreVoteResponse{Term: asked.Term, Granted: true}, nil)
			case *raft.RequestVoteRequest:
				rpc.Respond(&raft.RequestVoteResponse{Term: asked.Term, Granted: true}, nil)
			}
		case <-stop:
			return
		}
	}
}

// slowLeader is a leader with a hasty follower. Both are voters.
type slowLeader struct {
	*raft.Raft
	address  raft.ServerAddress
	follower *raft.NetworkTransport
	beats    heartbeatCounter
	held     atomic.Pointer[chan struct{}] // appends to the leader's log wait for it, if it is set
}

// heartbeatCounter times the heartbeats to a single follower.
type heartbeatCounter struct {
	*serialTransport
	last    time.Time    // when the last one was answered
	longest atomic.Int64 // time between two answers
}

func (c *heartbeatCounter) AppendEntries(id raft.ServerID, to raft.ServerAddress, a *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if a.PrevLogEntry == 0 && len(a.Entries) == 0 {
		defer func() {
			if !c.last.IsZero() {
				c.longest.Store(max(c.longest.Load(), int64(time.Since(c.last))))
			}
			c.last = time.Now()
		}()
	}
	return c.serialTransport.AppendEntries(id, to, a, resp)
}

func withSlowLeader(t *testing.T, scenario func(t *testing.T, l *slowLeader)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		sim := simnet.New(1)
		under := simTransport(t, sim, "a", "10.0.0.1")
		l := &slowLeader{address: under.LocalAddr(), follower: simTransport(t, sim, "b", "10.0.0.2")}
		stop := make(chan struct{})
		go hasty(l.follower, stop)
		store, err := logstore.Open(logstore.Config{Path: filepath.Join(t.TempDir(), "log.db"), WriteLimit: time.Minute, Gate: func(what string) error {
			if held := l.held.Load(); held != nil && what == "append entries" {
				<-*held
			}
			return nil
		}})
		if err != nil {
			t.Fatal(err)
		}
		trans := newSerialTransport(under, time.Second)
		trans.stored = store.Stored
		logs, stable := store.ForRaft(trans.maySendFirst)
		config := raft.DefaultConfig()
		config.LocalID, config.Logger, config.NoLegacyTelemetry = "a", hclog.NewNullLogger(), true
		// raft's default is a multiple of the interval, so that its checks would compete with heartbeats.
		config.LeaderLeaseTimeout = tuning.Lease(time.Second)
		servers := raft.Configuration{Servers: []raft.Server{{ID: "a", Address: l.address}, {ID: "b", Address: l.follower.LocalAddr()}}}
		if err := raft.BootstrapCluster(config, logs, stable, raft.NewInmemSnapshotStore(), trans, servers); err != nil {
			t.Fatal(err)
		}
		l.beats.serialTransport = trans
		if l.Raft, err = raft.NewRaft(config, new(raft.MockFSM), logs, stable, raft.NewInmemSnapshotStore(), &l.beats); err != nil {
			t.Fatal(err)
		}
		trans.raft.Store(l.Raft)
		go trans.run() // ends with the transport
		<-l.LeaderCh()
		if err := l.Barrier(0).Error(); err != nil {
			t.Fatal(err)
		}
		scenario(t, l)
		close(stop)
		for _, end := range []io.Closer{trans, l.follower} {
			_ = end.Close()
		}
		if err := l.Shutdown().Error(); err != nil {
			t.Error(err)
		}
		if err := store.Close(); err != nil {
			t.Error(err)
		}
		under.CloseStreams()
		l.follower.CloseStreams()
		sim.Close()
		time.Sleep(time.Minute)
	})
}

// mustWait checks that a call ends only once the leader's disk has taken all entries.
func (l *slowLeader) mustWait(t *testing.T, what string, call func() error) {
	t.Helper()
	hold := make(chan struct{})
	l.held.Store(&hold)
	done := make(chan error, 1)
	go func() { done <- call() }()
	time.Sleep(300 * time.Millisecond) // simulated; enough for a call that does not wait
	if len(done) > 0 {
		t.Errorf("%s did not wait for the leader's disk", what)
	}
	l.held.Store(nil)
	close(hold)
	if err := <-done; err != nil {
		t.Errorf("%s: %v", what, err)
	}
}

// raft counts a leader among those that have an entry while its disk still writes it. That must
// commit nothing, also when the leader becomes the only voter.
func TestCommitWaitsForLeadersDisk(t *testing.T) {
	withSlowLeader(t, func(t *testing.T, l *slowLeader) {
		l.mustWait(t, "a write", func() error { return l.Apply([]byte("x"), 0).Error() })
		l.mustWait(t, "the removal of the other voter", func() error { return l.RemoveServer("b", 0, 0).Error() })
		l.mustWait(t, "a write of the only voter", func() error { return l.Apply([]byte("y"), 0).Error() })
	})
}

// raft's own sleep before a heartbeat must not add to the transport's pause, or the lease would have
// less room for late timers. Heartbeats also continue while raft's main thread waits for the disk.
func TestHeartbeatInterval(t *testing.T) {
	withSlowLeader(t, func(t *testing.T, l *slowLeader) {
		const length = 40 * time.Second // simulated
		time.Sleep(length)
		hold := make(chan struct{})
		l.held.Store(&hold)
		written := l.AddVoter("b", l.follower.LocalAddr(), 0, 0) // the main thread itself writes configurations
		time.Sleep(length)
		got, want := time.Duration(l.beats.longest.Load()), time.Second/tuning.HeartbeatsSent
		if got == 0 || got > want+want/10 || l.State() != raft.Leader {
			t.Errorf("up to %v between two heartbeats, want %v; the leader is now a %v", got, want, l.State())
		}
		l.held.Store(nil)
		close(hold)
		if err := written.Error(); err != nil {
			t.Error(err)
		}
	})
}

// raft must not get the refusal of a request from an earlier term of this leader, because it would
// step down. It must get a refusal that names a term which it does not know yet.
func TestRefusalOfEndedTerm(t *testing.T) {
	withSlowLeader(t, func(t *testing.T, l *slowLeader) {
		send := func(term uint64) (entries, snapshot error) {
			to := l.follower.LocalAddr()
			return l.beats.AppendEntries("b", to, &raft.AppendEntriesRequest{Term: term, PrevLogEntry: 1}, new(raft.AppendEntriesResponse)),
				l.beats.InstallSnapshot("b", to, &raft.InstallSnapshotRequest{Term: term}, new(raft.InstallSnapshotResponse), strings.NewReader(""))
		}
		term := l.CurrentTerm()
		if entries, snapshot := send(term - 1); !errors.Is(entries, errTermEnded) || !errors.Is(snapshot, errTermEnded) {
			t.Errorf("earlier term: entries: %v; snapshot: %v", entries, snapshot)
		}
		_, _ = send(term + 1) // stands for another leader
		if entries, snapshot := send(term); entries != nil || snapshot != nil {
			t.Errorf("unknown term: entries: %v; snapshot: %v", entries, snapshot)
		}
	})
}

// A leader that is deposed while its disk writes an entry must not confirm that entry to its
// successor before it is on disk.
func TestDeposedLeaderConfirmsFromDisk(t *testing.T) {
	withSlowLeader(t, func(t *testing.T, l *slowLeader) {
		l.mustWait(t, "the answer to the next leader", func() error {
			go l.Apply([]byte("x"), 0)
			synctest.Wait()
			asked := raft.AppendEntriesRequest{
				RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("b"), Addr: []byte(l.follower.LocalAddr())},
				Term:      l.CurrentTerm() + 1, PrevLogEntry: l.LastIndex(), PrevLogTerm: l.CurrentTerm(),
			}
			var answer raft.AppendEntriesResponse
			err := l.follower.AppendEntries("a", l.address, &asked, &answer)
			if err == nil && !answer.Success {
				t.Error("the deposed leader does not have its last entry")
			}
			return err
		})
	})
}
