package consensus

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/internal/testing/simnet"
	"github.com/holdfast-cluster/holdfast/transport"
)

// Each request that a failover waits for must succeed although the pooled stream is dead, and so must
// entries after an idle time. The server closes its streams before each request.
func TestRequestsAvoidDeadStreams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := simnet.New(1)
		a, _ := portTransport(t, sim, "a", "10.0.0.1")
		b, port := portTransport(t, sim, "b", "10.0.0.2")
		go func() {
			for {
				select {
				case rpc := <-b.Consumer():
					rpc.Respond(struct{ Success bool }{true}, nil)
				case <-b.closed:
					return
				}
			}
		}()
		const at = "10.0.0.2:1"
		entries := func(term uint64) error {
			request := &raft.AppendEntriesRequest{Term: term, PrevLogEntry: 1}
			return a.AppendEntries("b", at, request, new(raft.AppendEntriesResponse))
		}
		if err := entries(1); err != nil {
			t.Fatal(err)
		}
		for _, c := range []struct {
			name string
			send func() error
		}{
			{"pre-vote", func() error {
				return a.RequestPreVote("b", at, &raft.RequestPreVoteRequest{Term: 2}, new(raft.RequestPreVoteResponse))
			}},
			{"vote", func() error {
				request := &raft.RequestVoteRequest{Term: 2, LeadershipTransfer: true}
				return a.RequestVote("b", at, request, new(raft.RequestVoteResponse))
			}},
			{"hand-over", func() error {
				return a.TimeoutNow("b", at, new(raft.TimeoutNowRequest), new(raft.TimeoutNowResponse))
			}},
			{"first entries of a term", func() error { return entries(3) }},
			{"entries after an idle time", func() error {
				time.Sleep(streamMaxIdle + time.Millisecond)
				return entries(3)
			}},
		} {
			port.CloseStreams(transport.KindRaft)
			if err := c.send(); err != nil {
				t.Errorf("%s: %v", c.name, err)
			}
		}
	})
}

// A server must count as disconnected when the streams that it uses have ended, although the end of one that
// has long been idle never arrives. The end of an idle stream must not have that effect.
func TestIdleStreamIsNoConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disconnects := 0
		streams := &raftStreams{onDisconnect: func() { disconnects++ }, acceptedByPeer: map[string]*acceptedStreams{}}
		accept := func() net.Conn {
			near, _ := net.Pipe()
			return streams.track(near, "a")
		}
		idle := accept()
		accept() // a firewall has dropped it
		time.Sleep(2 * streamAbandonedAfter)
		used := accept()
		idle.Close()
		if !streams.isConnected("a") || disconnects > 0 {
			t.Error("disconnected by the end of an idle stream")
		}
		used.Close()
		if streams.isConnected("a") || disconnects != 1 {
			t.Errorf("still connected, with %d notifications", disconnects)
		}
	})
}
