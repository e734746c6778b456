package dispatch_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cluster"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/pools/dispatch"
	"github.com/holdfast-cluster/holdfast/internal/sessions"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

const pool = "p"

// bubble runs a test on a cluster of real nodes with one pool.
func bubble(t *testing.T, nodes int, put api.PoolPut, test func(*testing.T, *testcluster.Cluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Nodes: nodes})
		if _, err := c.Client().PutPool(t.Context(), pool, put); err != nil {
			t.Fatal(err)
		}
		test(t, c)
	})
}

// follower returns a node that does not lead.
func follower(c *testcluster.Cluster) int { return c.WaitLeader()%c.Len() + 1 }

// server is a dispatcher on a real node. It records what the dispatcher asks of the node.
type server struct {
	*dispatch.Dispatcher
	node *cluster.Node

	views atomic.Int64
	used  atomic.Int64         // processor time
	full  atomic.Bool          // whatever the leader says
	gate  func(sessions.Batch) // called before each call to the leader

	mu      sync.Mutex
	batches []sessions.Batch
}

func serve(t *testing.T, c *testcluster.Cluster, node int) *server {
	s := &server{node: c.Node(node).Node(), gate: func(sessions.Batch) {}}
	s.Dispatcher = dispatch.New(s, func() (time.Duration, float64) { return time.Duration(s.used.Load()), 0.5 })
	var running sync.WaitGroup
	running.Go(func() { s.Run(t.Context()) })
	t.Cleanup(running.Wait)
	return s
}

func (s *server) View() *fsm.View {
	s.views.Add(1)
	return s.node.View()
}

func (s *server) LeaderChanged() <-chan struct{} { return s.node.LeaderChanged() }

func (s *server) WorkerBacklog() sessions.Backlog {
	if s.full.Load() {
		return sessions.Backlog{Full: true}
	}
	return s.node.WorkerBacklog()
}

func (s *server) SyncWorkers(ctx context.Context, b sessions.Batch) (sessions.Answer, error) {
	s.mu.Lock()
	s.batches = append(s.batches, b)
	s.mu.Unlock()
	s.gate(b)
	return s.node.SyncWorkers(ctx, b)
}

// sent returns how many calls and requests have gone to the leader since the last time.
func (s *server) sent() (calls, syncs int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, b := range s.batches {
		syncs += len(b.Syncs)
	}
	calls, s.batches = len(s.batches), nil
	return calls, syncs
}

func (s *server) sync(ctx context.Context, in api.SyncRequest) (*api.SyncAnswer, error) {
	return s.Sync(ctx, pool, &in)
}

// syncFunc sends a worker's request.
type syncFunc func(context.Context, api.SyncRequest) (*api.SyncAnswer, error)

// overHTTP sends requests to the API of a node.
func overHTTP(c *testcluster.Cluster, node int) syncFunc {
	client := c.Client(node)
	return func(ctx context.Context, in api.SyncRequest) (*api.SyncAnswer, error) {
		return client.Sync(ctx, pool, in)
	}
}

// session is a worker that asks only when the test says so.
type session struct {
	t        *testing.T
	via      syncFunc
	process  string
	id       uint64
	revision uint64
	owned    []api.Assigned
}

// join returns a session that has made its first renewal.
func join(t *testing.T, via syncFunc) *session {
	t.Helper()
	w := &session{t: t, via: via, process: uuid.NewString()}
	a, err := via(t.Context(), api.SyncRequest{Process: w.process, Address: "10.0.0.7:8080"})
	if err != nil || a.Session == 0 || a.Revision != 0 || a.ValidMS != 0 || a.Owned == nil || len(a.Owned) != 0 {
		t.Fatalf("join: %+v, %v", a, err)
	}
	w.id = a.Session
	if a := w.must(api.SyncRequest{}); a.Owned == nil {
		t.Fatalf("the first answer has no list: %+v", a)
	}
	return w
}

// ask completes a request and sends it.
func (w *session) ask(ctx context.Context, in api.SyncRequest) (*api.SyncAnswer, error) {
	in.Process, in.Session, in.Revision = w.process, &w.id, w.revision
	a, err := w.via(ctx, in)
	if err == nil && a.Owned != nil {
		w.revision, w.owned = a.Revision, a.Owned
	}
	return a, err
}

func (w *session) must(in api.SyncRequest) *api.SyncAnswer {
	w.t.Helper()
	a, err := w.ask(w.t.Context(), in)
	if err != nil {
		w.t.Fatalf("session %d: %v", w.id, err)
	}
	return a
}

// await asks until the session owns that many chains.
func (w *session) await(chains int) {
	w.t.Helper()
	for try := 0; len(w.owned) != chains; try++ {
		if try == 10 {
			w.t.Fatalf("session %d owns %v, want %d chains", w.id, w.owned, chains)
		}
		w.must(api.SyncRequest{WaitMS: 1000})
	}
}

// release returns a request that gives back the first chain.
func (w *session) release(idle bool) api.SyncRequest {
	return api.SyncRequest{Released: []api.Released{{Chain: w.owned[0].Chain, Token: w.owned[0].Token, Idle: idle}}}
}

// outcome is the end of a request.
type outcome struct {
	answer *api.SyncAnswer
	err    error
	took   time.Duration
}

// start sends a request in the background.
func (w *session) start(ctx context.Context, in api.SyncRequest) <-chan outcome {
	done, began := make(chan outcome, 1), time.Now()
	go func() {
		a, err := w.ask(ctx, in)
		done <- outcome{a, err, time.Since(began)}
	}()
	return done
}

func codeOf(err error) api.Code {
	if p, ok := errors.AsType[*api.Problem](err); ok {
		return p.Code
	}
	return ""
}
