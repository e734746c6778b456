package cluster

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/tuning"
	"github.com/holdfast-cluster/holdfast/placement"
)

// In a large cluster, a standby must cost its leader few requests, and still serve a fresh state. The steps
// share one cluster, which is slow to start.
func TestManyStandbys(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		const servers = 12
		w.startAll(3, 3)
		w.settle(3)
		for i := 4; i < servers; i++ {
			w.start(i, 0, joinOnly)
		}
		w.settle(servers - 1)
		w.until("five vote", time.Minute, func() bool { return len(w.voters(w.lead())) == 5 })
		standby := w.start(servers, 0, joinOnly)
		w.settle(servers)
		if got := standby.node.consensus.Heartbeat(); got != tuning.Longest {
			t.Errorf("the last node has joined with a heartbeat of %v, want that of a standby", got)
		}

		w.makeLeader(w.members["n1"])
		w.makeLeader(w.members["n2"])
		advance(5 * time.Second)
		if heard := standby.hears(5 * time.Second); heard > 15 {
			t.Errorf("the standby heard from its new leader %d times in 5 s", heard)
		}

		// When a write meets a heartbeat and the news of a commit, the leader first dials another stream. On
		// short links, those two round trips cannot be mistaken for a pause.
		w.net.Delay("n2", "n1", 100*time.Microsecond)
		w.net.Delay("n2", fmt.Sprint("n", servers), 100*time.Microsecond)

		w.write("lone")
		advance(5 * time.Millisecond)
		if !standby.has("lone") {
			t.Error("the standby does not have a lone write after 5 ms")
		}

		if late := w.lateWrites(standby, "batched", func() {}); late < 20 {
			t.Errorf("only %d of 40 quick writes were held back for a batch", late)
		}
		advance(50 * time.Millisecond)
		if !standby.has("batched-39") {
			t.Error("the standby does not have the last write after two pauses")
		}
		if late := w.lateWrites(w.members["n1"], "voted", func() {}); late > 0 {
			t.Errorf("%d writes were held back from a voter", late)
		}
		if late := w.lateWrites(standby, "read", forwarder(t, standby, w.lead())); late > 0 {
			t.Errorf("%d writes were held back from a standby that forwards requests", late)
		}
	})
}

func (m *member) has(id placement.ChainID) bool { return m.node.View().Chain(id) != nil }

// lateWrites makes 40 writes in quick succession, and counts those that are not in a follower's log 3 ms after
// their commit and a call of then.
func (w *world) lateWrites(follower *member, prefix string, then func()) (late int) {
	for i := range 40 {
		w.write(placement.ChainID(fmt.Sprintf("%s-%d", prefix, i)))
		written := w.lead().node.View().Index
		then()
		advance(3 * time.Millisecond)
		if follower.node.consensus.Raft().LastIndex() < written {
			late++
		}
	}
	return late
}

// forwarder returns a function that forwards a request from one node to another.
func forwarder(t *testing.T, from, to *member) func() {
	server := &http.Server{Handler: http.NotFoundHandler(), ReadHeaderTimeout: time.Minute}
	go func() { _ = server.Serve(to.node.HTTPListener()) }() // it ends with the node
	return func() {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+to.node.Address(), http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		answer, err := from.node.NodeTransport().RoundTrip(request)
		if err != nil {
			t.Fatal(err)
		}
		answer.Body.Close()
	}
}
