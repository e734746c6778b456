package dispatch_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/limits"
	"github.com/holdfast-cluster/holdfast/internal/sessions"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// soon is less than the time for which a request waits for others.
const soon = 50 * time.Millisecond

func joinAll(t *testing.T, via syncFunc, count int) []*session {
	all := make([]*session, count)
	for i := range all {
		all[i] = join(t, via)
	}
	return all
}

// W1: requests share a call to the leader, and each is sent once, however long it stays open.
func TestBatches(t *testing.T) {
	bubble(t, 1, api.PoolPut{}, func(t *testing.T, c *testcluster.Cluster) {
		s := serve(t, c, 1)
		workers := joinAll(t, s.sync, 20)
		s.sent()
		time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(time.Second))) // an interval of batches begins
		var open []<-chan outcome
		for _, w := range workers {
			open = append(open, w.start(t.Context(), api.SyncRequest{WaitMS: 1 << 62}))
			time.Sleep(4 * time.Millisecond)
		}
		lease := c.View(1).LeaseTTL()
		for _, done := range open {
			o := <-done
			early := lease/5 - o.took // answers are sent together, every 25 ms
			if o.err != nil || early < 0 || early >= 25*time.Millisecond || o.answer.Owned != nil ||
				o.answer.ValidMS != sessions.ValidFor(lease).Milliseconds() {
				t.Fatalf("after %v: %+v, %v", o.took, o.answer, o.err)
			}
		}
		if calls, syncs := s.sent(); calls != 1 || syncs != len(workers) {
			t.Errorf("%d requests took %d calls with %d items", len(workers), calls, syncs)
		}

		gone, leave := context.WithCancel(t.Context())
		done := workers[0].start(gone, api.SyncRequest{WaitMS: 1000})
		synctest.Wait()
		leave()
		<-done
		time.Sleep(lease + time.Second)
		if calls, _ := s.sent(); calls != 0 {
			t.Errorf("%d calls while no worker waits", calls)
		}
		if _, err := workers[0].ask(t.Context(), api.SyncRequest{}); codeOf(err) != api.UnknownSession {
			t.Errorf("a lease after the last request: %v", err)
		}
	})
}

// W1: a request that cannot wait goes to the leader at once.
func TestUrgentRequests(t *testing.T) {
	bubble(t, 1, api.PoolPut{OnDemand: true}, func(t *testing.T, c *testcluster.Cluster) {
		s := serve(t, c, 1)
		w := join(t, s.sync)
		use := func(key string) {
			if _, err := c.Client().Use(t.Context(), pool, key); err != nil {
				t.Fatal(err)
			}
		}
		quick := func(what string, done <-chan outcome, want api.Code) {
			t.Helper()
			if o := <-done; o.took >= soon || codeOf(o.err) != want {
				t.Fatalf("%s: after %v: %v", what, o.took, o.err)
			}
		}
		quick("no wait", w.start(t.Context(), api.SyncRequest{}), "")
		use("a")
		quick("outdated revision", w.start(t.Context(), api.SyncRequest{WaitMS: 1000}), "")
		queued := w.start(t.Context(), api.SyncRequest{WaitMS: 1000})
		synctest.Wait()
		use("b")
		quick("change while queued", queued, "")
		release := w.release(true)
		release.WaitMS = 1000
		quick("release", w.start(t.Context(), release), "")
		quick("stopping", w.start(t.Context(), api.SyncRequest{WaitMS: 1000, Stopping: true}), "")
		if len(w.owned) != 1 || !w.owned[0].Yield || w.owned[0].Key == "" {
			t.Fatalf("a stopping worker owns %+v", w.owned)
		}
		quick("last release", w.start(t.Context(), w.release(false)), api.UnknownSession)
	})
}

// W2 and W6: a server that lags neither lists a chain that was released, nor sends away a worker of which
// it has not heard. It answers when it has caught up, or says that it is behind.
func TestLaggingServer(t *testing.T) {
	bubble(t, 3, api.PoolPut{OnDemand: true}, func(t *testing.T, c *testcluster.Cluster) {
		s, current := serve(t, c, follower(c)), overHTTP(c, c.Leader())
		w := join(t, s.sync)
		if _, err := c.Client().Use(t.Context(), pool, "a"); err != nil {
			t.Fatal(err)
		}
		w.await(1)

		c.StallDisk(follower(c)) // it applies nothing, but reaches the leader
		newcomer := join(t, current)
		newcomer.via = s.sync
		first, second := w.start(t.Context(), w.release(true)), newcomer.start(t.Context(), api.SyncRequest{})
		time.Sleep(time.Second)
		if len(first)+len(second) != 0 {
			t.Errorf("%d answers from an old state", len(first)+len(second))
		}
		c.MendDisk(follower(c))
		if o := <-first; o.err != nil || o.answer.Owned == nil || len(o.answer.Owned) != 0 {
			t.Errorf("W2: after the release: %+v, %v", o.answer, o.err)
		}
		if o := <-second; o.err != nil || o.answer.ValidMS == 0 {
			t.Errorf("W6: the new worker: %+v, %v", o.answer, o.err)
		}

		c.StallDisk(follower(c))
		defer c.MendDisk(follower(c))
		join(t, current)
		if o := <-w.start(t.Context(), api.SyncRequest{}); codeOf(o.err) != api.NotReady || o.took > 5*time.Second {
			t.Errorf("a server that stays behind, after %v: %v", o.took, o.err)
		}
	})
}

// W11: a change wakes only the request that it concerns. Each that wakes reads the state.
func TestChangeWakesOne(t *testing.T) {
	bubble(t, 1, api.PoolPut{OnDemand: true}, func(t *testing.T, c *testcluster.Cluster) {
		s := serve(t, c, 1)
		var open []<-chan outcome
		for _, w := range joinAll(t, s.sync, 30) {
			open = append(open, w.start(t.Context(), api.SyncRequest{WaitMS: 1000}))
		}
		time.Sleep(200 * time.Millisecond)
		s.views.Store(0)
		if _, err := c.Client().Use(t.Context(), pool, "a"); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		answered := 0
		for _, done := range open {
			answered += len(done)
		}
		if reads := s.views.Load(); answered != 1 || reads > 5 {
			t.Errorf("one grant: %d answers, %d reads of the state", answered, reads)
		}
	})
}

// W14: a request that the leader has not confirmed goes to the next one, also if the old one hangs. Without
// any, the server says so in time.
func TestLeaderChange(t *testing.T) {
	bubble(t, 3, api.PoolPut{Slots: new(2)}, func(t *testing.T, c *testcluster.Cluster) {
		old, at := c.WaitLeader(), follower(c)
		w := join(t, overHTTP(c, at))
		w.await(2)
		if a := w.must(api.SyncRequest{}); len(a.Servers) != 3 || !slices.Contains(a.Servers, "http://"+c.Node(at).HTTPAddr()) {
			t.Errorf("servers: %v", a.Servers)
		}
		c.Pause(old)
		began, done := time.Now(), w.start(t.Context(), api.SyncRequest{})
		third := 6 - old - at
		c.WaitFor("a new leader", time.Minute, func() bool { return c.Node(at).Node().Status().IsLeader || c.Node(third).Node().Status().IsLeader })
		elected := time.Since(began)
		if o := <-done; o.err != nil || o.answer.ValidMS == 0 || o.took > elected+2*soon {
			t.Fatalf("a new leader after %v; after %v: %+v, %v", elected, o.took, o.answer, o.err)
		}
		c.Kill(third)
		if o := <-w.start(t.Context(), api.SyncRequest{}); codeOf(o.err) != api.NoLeader || o.took > 5*time.Second+soon {
			t.Errorf("without a majority, after %v: %+v, %v", o.took, o.answer, o.err)
		}
		c.Resume(old)
	})
}

// W14: renewals do not wait behind joins, which are refused when too many wait.
func TestRenewalsBeforeJoins(t *testing.T) {
	bubble(t, 1, api.PoolPut{}, func(t *testing.T, c *testcluster.Cluster) {
		s := serve(t, c, 1)
		w := join(t, s.sync)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		s.gate = func(b sessions.Batch) {
			if b.Syncs[0].Join != nil {
				<-ctx.Done() // the leader is slow to commit them
			}
		}
		ask := func() error {
			_, err := s.sync(ctx, api.SyncRequest{Process: uuid.NewString()})
			return err
		}
		go ask()
		synctest.Wait()
		for range limits.WaitingJoins {
			go ask()
		}
		synctest.Wait()
		if err := ask(); codeOf(err) != api.Overloaded {
			t.Errorf("one join too many: %v", err)
		}
		if o := <-w.start(ctx, api.SyncRequest{}); o.err != nil || o.took >= soon {
			t.Errorf("a renewal, after %v: %v", o.took, o.err)
		}
	})
}

// A server that stops answers a waiting request at once. Before that, it takes a release that is larger
// than a call to the leader may be.
func TestLongReleaseAndStop(t *testing.T) {
	bubble(t, 3, api.PoolPut{OnDemand: true}, func(t *testing.T, c *testcluster.Cluster) {
		at := follower(c)
		w := join(t, serve(t, c, at).sync)
		if _, err := c.Client().Use(t.Context(), pool, "a"); err != nil {
			t.Fatal(err)
		}
		w.await(1)
		var long api.SyncRequest
		for i := range 26_000 {
			long.Released = append(long.Released, api.Released{Chain: fmt.Sprintf("%0128d", i), Token: 1 << 60})
		}
		long.Released = append(long.Released, w.release(true).Released...)
		if w.must(long); len(w.owned) != 0 {
			t.Errorf("after the release: %v", w.owned)
		}

		w.via = overHTTP(c, at)
		done := w.start(t.Context(), api.SyncRequest{WaitMS: 1000})
		time.Sleep(200 * time.Millisecond)
		c.Stop(at)
		if o := <-done; o.err != nil || o.answer.ValidMS == 0 || o.took > 200*time.Millisecond+soon {
			t.Errorf("after %v: %+v, %v", o.took, o.answer, o.err)
		}
	})
}

// A worker that keeps naming an outdated revision gets its list, but no time.
func TestUnrenewed(t *testing.T) {
	bubble(t, 1, api.PoolPut{}, func(t *testing.T, c *testcluster.Cluster) {
		w := join(t, overHTTP(c, 1))
		for range 20 {
			w.revision = 1
			if a := w.must(api.SyncRequest{}); a.Owned == nil {
				t.Fatalf("no list: %+v", a)
			} else if a.ValidMS == 0 {
				return
			}
			time.Sleep(time.Second)
		}
		t.Error("it is still renewed")
	})
}
