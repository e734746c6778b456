package consensus

import (
	"context"
	"errors"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/internal/testing/simnet"
	"github.com/holdfast-cluster/holdfast/transport"
)

// portTransport runs raft's transport over the node port of an instance until the test ends. It
// expects every server at 10.0.0.2.
func portTransport(t *testing.T, sim *simnet.Net, instance, ip string) (*serialTransport, *transport.Mux) {
	t.Helper()
	port, err := transport.New(transport.Config{
		Network: sim.Host(instance, ip), Listen: ip + ":1", Identity: func() transport.Identity { return transport.Identity{Instance: instance} },
	})
	if err == nil {
		err = port.Bind()
	}
	if err != nil {
		t.Fatal(err)
	}
	admitted := newStreamAdmission()
	admitted.checkPeer = func(transport.Identity) error { return nil }
	close(admitted.ready)
	streams := &raftStreams{
		Listener: port.Accept(transport.KindRaft), port: port, admission: &admitted,
		closed: make(chan struct{}), onDisconnect: func() {}, acceptedByPeer: map[string]*acceptedStreams{},
	}
	trans := newSerialTransport(raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: streams, MaxPool: maxIdleStreams, Timeout: time.Second, Logger: hclog.NewNullLogger(),
		ServerAddressProvider: addressProvider(func(id string) transport.Target {
			return transport.Target{Instance: id, Address: "10.0.0.2:1"}
		}),
	}), time.Second)
	trans.generations = &streams.generations
	trans.onHeartbeatTimeout = streams.largeRequests.abortAllTo
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = port.Run(ctx) })
	running.Go(trans.run)
	t.Cleanup(func() {
		trans.Close()
		cancel()
		running.Wait()
	})
	return trans, port
}

// Each request of raft must reach only the server that it is meant for, even while a stream to
// another server at the same address is in the pool.
func TestRaftRequestsReachOnlyTheirServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := simnet.New(1)
		a, _ := portTransport(t, sim, "a", "10.0.0.1")
		b, _ := portTransport(t, sim, "b", "10.0.0.2")
		go func() {
			for {
				select {
				case rpc := <-b.Consumer():
					if rpc.Reader != nil {
						_, _ = io.Copy(io.Discard, rpc.Reader)
					}
					rpc.Respond(struct{ Success bool }{true}, nil)
				case <-b.closed:
					return
				}
			}
		}()
		const at = "10.0.0.2:1"
		for name, send := range map[string]func(raft.ServerID) error{
			"heartbeat": func(id raft.ServerID) error {
				return a.AppendEntries(id, at, &raft.AppendEntriesRequest{}, new(raft.AppendEntriesResponse))
			},
			"entries": func(id raft.ServerID) error {
				return a.AppendEntries(id, at, &raft.AppendEntriesRequest{Entries: []*raft.Log{{Index: 1}}}, new(raft.AppendEntriesResponse))
			},
			"pre-vote": func(id raft.ServerID) error {
				return a.RequestPreVote(id, at, &raft.RequestPreVoteRequest{}, new(raft.RequestPreVoteResponse))
			},
			"vote": func(id raft.ServerID) error {
				return a.RequestVote(id, at, &raft.RequestVoteRequest{}, new(raft.RequestVoteResponse))
			},
			"snapshot": func(id raft.ServerID) error {
				return a.InstallSnapshot(id, at, &raft.InstallSnapshotRequest{Size: 1}, new(raft.InstallSnapshotResponse), strings.NewReader("x"))
			},
			"transfer": func(id raft.ServerID) error {
				return a.TimeoutNow(id, at, &raft.TimeoutNowRequest{}, new(raft.TimeoutNowResponse))
			},
		} {
			if err := send("b"); err != nil {
				t.Errorf("%s for the server that is there: %v", name, err)
			}
			if err := send("c"); !errors.Is(err, transport.ErrWrongInstance) {
				t.Errorf("%s for another server: %v", name, err)
			}
		}
		if got := string(a.EncodePeer("a", "10.0.0.1:1")); got != "10.0.0.1:1" {
			t.Errorf("other nodes are told the address %q", got)
		}
	})
}

// raft stops only when all its requests have ended, so none may wait for a server that does not answer a dial.
func TestCloseEndsDials(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := simnet.New(1)
		a, _ := portTransport(t, sim, "a", "10.0.0.1")
		portTransport(t, sim, "b", "10.0.0.2")
		sim.Cut("a", "b")
		ended := make(chan error, 1)
		go func() {
			ended <- a.AppendEntries("b", "10.0.0.2:1", &raft.AppendEntriesRequest{}, new(raft.AppendEntriesResponse))
		}()
		synctest.Wait()
		began := time.Now()
		a.Close()
		if err := <-ended; err == nil || time.Since(began) > 0 {
			t.Errorf("the request ended %v after the transport was closed, with error %v", time.Since(began), err)
		}
	})
}
