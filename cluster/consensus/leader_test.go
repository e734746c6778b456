package consensus

import (
	"context"
	"errors"
	"io"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/logstore"
	"github.com/holdfast-cluster/holdfast/cluster/metrics"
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
		logs, stable := store.ForRaft(nil)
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

// The next holder of the lock must not plan while raft may still make a change whose caller has given
// up, and the term of a deposed leader must change nothing.
func TestChangesAreSerial(t *testing.T) {
	withSlowLeader(t, func(t *testing.T, l *slowLeader) {
		r := New(Config{Metrics: new(metrics.Metrics)})
		s := &server{raft: l.Raft, trans: l.beats.serialTransport, pendingConfigChange: make(chan struct{}, 1)}
		r.server.Store(s)
		term := &Term{
			Number: l.CurrentTerm(), runtime: r, raft: l.Raft,
			membershipLock: make(chan struct{}, 1), pendingConfigChange: s.pendingConfigChange,
		}
		hold := make(chan struct{})
		l.held.Store(&hold)
		impatient, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		if err := errors.Join(term.Lock(t.Context()), term.Demote(impatient, "b")); !errors.Is(err, ErrOutcomeUnknown) {
			t.Errorf("a change that raft is still writing: %v", err)
		}
		term.Unlock()
		time.AfterFunc(time.Second, func() { close(hold) })
		if err := term.Lock(t.Context()); err != nil || term.Servers()[1].Suffrage != raft.Nonvoter {
			t.Errorf("the next holder plans with %v: %v", term.Servers(), err)
		}
		time.Sleep(time.Second)
		r.server.Store(nil) // the error names no leader
		term.Number--
		if err := term.Remove(t.Context(), "b"); err == nil || len(term.Servers()) != 2 {
			t.Errorf("an earlier term has left %v: %v", term.Servers(), err)
		}
	})
}
