package consensus

import (
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/internal/testing/simnet"
)

// The tests of this file run raft without any code of this package. They check the behaviour that
// the comment of the package lists.

// bare is the raft server "a" with the default timeouts of one second. The test plays the other
// voter, "b".
type bare struct {
	*raft.Raft
	t     *testing.T
	store *slowStore
	at    raft.ServerAddress
	b     *raft.NetworkTransport
}

// slowStore takes its time for each write of entries.
type slowStore struct {
	*raft.InmemStore
	takes atomic.Int64 // nanoseconds
}

func (s *slowStore) StoreLogs(entries []*raft.Log) error {
	<-time.After(time.Duration(s.takes.Load()))
	return s.InmemStore.StoreLogs(entries)
}

func withBareRaft(t *testing.T, scenario func(t *testing.T, r *bare)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		sim := simnet.New(1)
		a := simTransport(t, sim, "a", "10.0.0.1")
		store := &slowStore{InmemStore: raft.NewInmemStore()}
		r := &bare{t: t, store: store, at: a.LocalAddr(), b: simTransport(t, sim, "b", "10.0.0.2")}
		config, snapshots := raft.DefaultConfig(), raft.NewInmemSnapshotStore()
		config.LocalID, config.Logger, config.NoLegacyTelemetry = "a", hclog.NewNullLogger(), true
		servers := raft.Configuration{Servers: []raft.Server{{ID: "a", Address: r.at}, {ID: "b", Address: r.b.LocalAddr()}}}
		err := raft.BootstrapCluster(config, r.store, r.store, snapshots, a, servers)
		if err == nil {
			r.Raft, err = raft.NewRaft(config, new(raft.MockFSM), r.store, r.store, snapshots, a)
		}
		if err != nil {
			t.Fatal(err)
		}
		defer func() {
			r.b.Close()
			sim.Close()
			_ = r.Shutdown().Error()
			time.Sleep(time.Minute)
		}()
		scenario(t, r)
	})
}

func (r *bare) header() raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("b"), Addr: []byte(r.b.LocalAddr())}
}

// send sends a request as the leader of term 2.
func (r *bare) send(asked raft.AppendEntriesRequest) (answer raft.AppendEntriesResponse) {
	r.t.Helper()
	asked.RPCHeader, asked.Term = r.header(), 2
	if err := r.b.AppendEntries("a", r.at, &asked, &answer); err != nil {
		r.t.Fatal(err)
	}
	return answer
}

// follow grants all votes, and passes the other requests to handle until it returns false.
func (r *bare) follow(handle func(raft.RPC) bool) {
	r.t.Helper()
	for limit := time.After(time.Minute); ; {
		select {
		case rpc := <-r.b.Consumer():
			switch asked := rpc.Command.(type) {
			case *raft.RequestPreVoteRequest:
				rpc.Respond(&raft.RequestPreVoteResponse{Term: asked.Term, Granted: true}, nil)
			case *raft.RequestVoteRequest:
				rpc.Respond(&raft.RequestVoteResponse{Term: asked.Term, Granted: true}, nil)
			default:
				if !handle(rpc) {
					return
				}
			}
		case <-limit:
			r.t.Fatal("the expected request has not come")
		}
	}
}

// beginSnapshot sends half of a snapshot as the leader of term 2.
func (r *bare) beginSnapshot() io.Closer {
	data, more := io.Pipe()
	snapshot := &raft.InstallSnapshotRequest{
		RPCHeader: r.header(), SnapshotVersion: raft.SnapshotVersionMax, Term: 2, LastLogIndex: 9, LastLogTerm: 2,
		Size: 1 << 20, Configuration: raft.EncodeConfiguration(r.GetConfiguration().Configuration()),
	}
	go r.b.InstallSnapshot("a", r.at, snapshot, new(raft.InstallSnapshotResponse), data)
	more.Write(make([]byte, 1<<19))    // more than the transport buffers
	time.Sleep(100 * time.Millisecond) // simulated: the request crosses the network
	return more
}

// twoEntries follows the first configuration.
func twoEntries() raft.AppendEntriesRequest {
	return raft.AppendEntriesRequest{PrevLogEntry: 1, PrevLogTerm: 1, Entries: []*raft.Log{{Index: 2, Term: 2}, {Index: 3, Term: 2}}}
}

// Heartbeats must be recognizable, and continue while a request with entries waits for its answer.
func TestRaftHeartbeats(t *testing.T) {
	withBareRaft(t, func(t *testing.T, r *bare) {
		var last time.Time
		beats, others := 0, 0
		r.follow(func(rpc raft.RPC) bool {
			asked := rpc.Command.(*raft.AppendEntriesRequest)
			if asked.PrevLogEntry != 0 || len(asked.Entries) != 0 {
				others++
				return true
			}
			if gap := time.Since(last); beats > 0 && gap > 205*time.Millisecond { // with the round trip
				t.Errorf("%v between two heartbeats", gap)
			}
			last = time.Now()
			beats++
			rpc.Respond(&raft.AppendEntriesResponse{Term: asked.Term, Success: true}, nil)
			return beats < 50
		})
		if others != 1 {
			t.Errorf("%d requests that are no heartbeats, want the one that was not answered", others)
		}
	})
}

// A request without entries must commit what it says, and no more.
func TestRaftTakesCommitIndex(t *testing.T) {
	withBareRaft(t, func(t *testing.T, r *bare) {
		r.send(twoEntries())
		answer := r.send(raft.AppendEntriesRequest{PrevLogEntry: 2, PrevLogTerm: 2, LeaderCommitIndex: 2})
		if !answer.Success || r.CommitIndex() != 2 || r.LastIndex() != 3 {
			t.Errorf("success %t, %d of %d entries are committed", answer.Success, r.CommitIndex(), r.LastIndex())
		}
	})
}

// A refusal must tell whether the previous entry or a later one is the problem.
func TestRaftRefusals(t *testing.T) {
	withBareRaft(t, func(t *testing.T, r *bare) {
		r.send(twoEntries())
		for _, asked := range []raft.AppendEntriesRequest{{PrevLogEntry: 9, PrevLogTerm: 2}, {PrevLogEntry: 2, PrevLogTerm: 1}} {
			if answer := r.send(asked); answer.Success || !answer.NoRetryBackoff {
				t.Errorf("after entry %d of term %d: %+v", asked.PrevLogEntry, asked.PrevLogTerm, answer)
			}
		}
		r.store.DeleteRange(2, 2)
		if answer := r.send(twoEntries()); answer.Success || answer.NoRetryBackoff {
			t.Errorf("entries that it cannot compare: %+v", answer)
		}
	})
}

// A bare TimeoutNow must start an election at once, which even a voter with a leader takes part in.
func TestRaftTimeoutNow(t *testing.T) {
	withBareRaft(t, func(t *testing.T, r *bare) {
		r.send(twoEntries())
		began := time.Now()
		request := &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}
		if err := r.b.TimeoutNow("a", r.at, request, new(raft.TimeoutNowResponse)); err != nil {
			t.Fatal(err)
		}
		asked, ok := (<-r.b.Consumer()).Command.(*raft.RequestVoteRequest)
		if !ok || !asked.LeadershipTransfer || time.Since(began) > 100*time.Millisecond {
			t.Errorf("after %v: %+v", time.Since(began), asked)
		}
	})
}

// While a snapshot arrives, a server must neither vote nor start an election.
func TestRaftIsBusyDuringSnapshot(t *testing.T) {
	withBareRaft(t, func(t *testing.T, r *bare) {
		r.send(twoEntries())
		defer r.beginSnapshot().Close()
		vote := &raft.RequestVoteRequest{RPCHeader: r.header(), Term: 3, LastLogIndex: 9, LastLogTerm: 2, LeadershipTransfer: true}
		err := r.b.RequestVote("a", r.at, vote, new(raft.RequestVoteResponse))
		if err == nil || r.CurrentTerm() != 2 || r.State() != raft.Follower {
			t.Errorf("it is a %v in term %d; the request for its vote: %v", r.State(), r.CurrentTerm(), err)
		}
	})
}

// Entries must count as word from the leader, from the end of their write.
func TestRaftHearsLeaderInEntries(t *testing.T) {
	withBareRaft(t, func(t *testing.T, r *bare) {
		r.store.takes.Store(int64(5 * time.Second))
		r.send(twoEntries())
		synctest.Wait()
		if quiet := time.Since(r.LastContact()); quiet >= time.Second || r.State() != raft.Follower {
			t.Errorf("it is a %v, and has not heard from its leader for %v", r.State(), quiet)
		}
	})
}

// A leader must cope with a log that was shortened behind its back, up to its snapshot.
func TestRaftSendsSnapshotForDeletedEntries(t *testing.T) {
	withBareRaft(t, func(t *testing.T, r *bare) {
		var wiped atomic.Bool
		go func() {
			<-r.LeaderCh()
			applied := r.Apply([]byte("x"), 0)
			if applied.Error() != nil || r.Snapshot().Error() != nil || r.store.DeleteRange(1, applied.Index()-1) != nil {
				t.Error("cannot compact the log")
			}
			wiped.Store(true)
		}()
		r.follow(func(rpc raft.RPC) bool {
			asked, ok := rpc.Command.(*raft.AppendEntriesRequest)
			if ok {
				rpc.Respond(&raft.AppendEntriesResponse{Term: asked.Term, Success: !wiped.Load() || asked.PrevLogEntry == 0}, nil)
			}
			return ok
		})
	})
}

// tracedStreams reports what raft's transport does with its streams. It dials only itself.
type tracedStreams struct {
	simStreams
	events chan string
}

type tracedStream struct {
	net.Conn
	name   string
	events chan string
}

func (s tracedStreams) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	return raft.ServerAddress(id + "@anywhere"), nil
}

func (s tracedStreams) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	s.events <- "dial " + string(address)
	conn, err := s.simStreams.Dial(raft.ServerAddress(s.Addr().String()), timeout)
	return tracedStream{conn, "dialed", s.events}, err
}

func (s tracedStreams) Accept() (net.Conn, error) {
	conn, err := s.simStreams.Accept()
	return tracedStream{conn, "accepted", s.events}, err
}

func (c tracedStream) SetDeadline(t time.Time) error {
	c.events <- "deadline " + c.name
	return c.Conn.SetDeadline(t)
}

func (c tracedStream) Close() error {
	c.events <- "close " + c.name
	return c.Conn.Close()
}

// The transport must use its streams as raftStreams and dialedStream expect.
func TestRaftStreams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host := simnet.New(1).Host("a", "10.0.0.1")
		listener, err := host.Listen("10.0.0.1:1")
		if err != nil {
			t.Fatal(err)
		}
		streams := tracedStreams{simStreams{listener, host}, make(chan string, 100)}
		trans := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
			Stream: streams, ServerAddressProvider: streams, MaxPool: 1, Timeout: time.Second, Logger: hclog.NewNullLogger(),
		})
		defer trans.Close()
		for range 2 {
			go func() { (<-trans.Consumer()).RespChan <- raft.RPCResponse{Response: new(raft.AppendEntriesResponse)} }()
			if err := trans.AppendEntries("b", "unused", new(raft.AppendEntriesRequest), new(raft.AppendEntriesResponse)); err != nil {
				t.Error(err)
			}
		}
		trans.CloseStreams()
		time.Sleep(time.Millisecond)
		for _, want := range []string{"dial b@anywhere", "deadline dialed", "deadline dialed", "close dialed", "close accepted"} {
			if got := <-streams.events; got != want {
				t.Errorf("%q, want %q", got, want)
			}
		}
	})
}
