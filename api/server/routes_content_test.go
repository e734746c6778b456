package server

import (
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// A read must wait for the only holder while that is restarting, but not for one that is away.
func TestContentWaitsForRestartedHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBackend(t)
		_, leader := b.serve("n1")
		b.must(fsm.NewPutChain("c", placement.Spec{Desired: 1}))
		b.settle()
		put := into[api.ContentPut](t, ask(t, leader, http.MethodPut, "/v1/chains/c/content", "text"), http.StatusOK)
		h := b.m.View().Chain("c").Holders[0]
		b.announce("n4", "d")
		_, holder := b.serve(h.Node)
		_, other := b.serve("n4")
		read := func(what string, s *Server, status int, after time.Duration) {
			t.Helper()
			began := time.Now()
			w := ask(t, s, http.MethodGet, "/v1/chains/c/content?consistency=stale&timeout=3s", "")
			if took := time.Since(began); w.Code != status || took != after {
				t.Errorf("%s: %d %s after %v, want %d after %v", what, w.Code, w.Body, took, status, after)
			}
		}

		n := b.m.View().Node(h.Node)
		b.must(&fsm.Observe{Node: n.ID, Incarnation: n.Incarnation, State: placement.NodeSuspect})
		read("the holder is away", other, http.StatusServiceUnavailable, 0)
		var waiters sync.WaitGroup
		for range copyWaitersMax {
			waiters.Go(func() { read("it runs, but is not admitted", holder, http.StatusServiceUnavailable, 3*time.Second) })
		}
		synctest.Wait()
		read("too many wait", holder, http.StatusServiceUnavailable, 0)
		waiters.Wait()

		again := b.must(&fsm.Announce{Node: n.ID, Instance: n.Instance, Process: "again", Role: n.Role, FeatureLevel: 1})
		time.AfterFunc(time.Second, func() {
			b.must(&fsm.Report{
				Node: n.ID, Lineage: lineage, Incarnation: again.Incarnation, Inventory: true,
				Items: []placement.ReportItem{{Chain: "c", Epoch: h.Epoch, Phase: placement.ReportReady, SHA256: put.SHA256, SizeBytes: put.Size}},
			})
		})
		read("it reports its copy", other, http.StatusOK, time.Second)
	})
}
