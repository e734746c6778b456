package consensus

import (
	"bytes"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/internal/testing/simnet"
	"github.com/holdfast-cluster/holdfast/transport"
)

// A snapshot must get through a link of 150 kbit/s, which takes longer than raft allows. When the
// link is cut, both sides must give up soon, although the sender's own deadline is minutes away.
func TestSnapshotOnSlowLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := simnet.New(1)
		a, _ := portTransport(t, sim, "a", "10.0.0.1")
		b, port := portTransport(t, sim, "b", "10.0.0.2")
		b.onSnapshotStall = func() { port.CloseStreams(transport.KindRaft) }
		received := make(chan error, 2)
		go func() {
			for range 2 {
				rpc := <-b.Consumer()
				_, err := io.Copy(io.Discard, rpc.Reader)
				rpc.Respond(&raft.InstallSnapshotResponse{Success: err == nil}, err)
				received <- err
			}
		}()
		const at, size = "10.0.0.2:1", 2 << 20
		send := func() error {
			return a.InstallSnapshot("b", at, &raft.InstallSnapshotRequest{Size: size}, new(raft.InstallSnapshotResponse), bytes.NewReader(make([]byte, size)))
		}
		sim.Throttle("a", "b", 150_000)
		if err := send(); err != nil || <-received != nil {
			t.Fatalf("on a slow link: %v", err)
		}

		sent := make(chan error, 1)
		go func() { sent <- send() }()
		time.Sleep(time.Second)
		heartbeat := func() error {
			return a.NetworkTransport.AppendEntries("b", at, new(raft.AppendEntriesRequest), new(raft.AppendEntriesResponse))
		}
		sim.Cut("a", "b")
		if heartbeat() == nil {
			t.Fatal("a heartbeat has passed the cut")
		}
		synctest.Wait()
		if len(sent) == 0 || <-sent == nil {
			t.Error("the leader still sends after a heartbeat has timed out")
		}
		time.Sleep(snapshotStallTimeout)
		if len(received) == 0 || <-received == nil {
			t.Error("the follower still waits for the snapshot")
		}
	})
}

// A commit notice may wait behind a snapshot until it times out. The snapshot must go on then, and end only
// when a heartbeat gets no answer.
func TestOnlyHeartbeatEndsSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := simnet.New(1)
		a, _ := portTransport(t, sim, "a", "10.0.0.1")
		b, _ := portTransport(t, sim, "b", "10.0.0.2")
		go func() {
			rpc := <-b.Consumer() // like raft, it takes nothing else meanwhile
			_, err := io.Copy(io.Discard, rpc.Reader)
			rpc.Respond(new(raft.InstallSnapshotResponse), err)
		}()
		const at, size = "10.0.0.2:1", 2 << 20
		sim.Throttle("a", "b", 300_000)
		sent := make(chan error, 1)
		go func() {
			request := &raft.InstallSnapshotRequest{Size: size}
			sent <- a.InstallSnapshot("b", at, request, new(raft.InstallSnapshotResponse), bytes.NewReader(make([]byte, size)))
		}()
		time.Sleep(time.Second)

		news := &raft.AppendEntriesRequest{Term: 1, PrevLogEntry: 5, LeaderCommitIndex: 5}
		if a.commitNotifier.send("b", at, news, new(raft.AppendEntriesResponse)) == nil {
			t.Fatal("the news has overtaken the snapshot")
		}
		synctest.Wait()
		if len(sent) > 0 {
			t.Fatalf("the snapshot has ended with the news: %v", <-sent)
		}

		if a.AppendEntries("b", at, &raft.AppendEntriesRequest{Term: 1}, new(raft.AppendEntriesResponse)) == nil {
			t.Fatal("a server without raft has answered a heartbeat")
		}
		synctest.Wait()
		if len(sent) == 0 || <-sent == nil {
			t.Error("the leader still sends after a heartbeat has timed out")
		}
	})
}
