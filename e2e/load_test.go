//go:build e2e

package e2e

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
)

// register is a value that one client writes repeatedly.
type register struct {
	acked   string
	unknown []string // failed writes, which may have been applied
	writes  int      // number of acknowledged writes
}

func (r *register) wrote(value string, err error) {
	if err != nil {
		r.unknown = append(r.unknown, value)
		return
	}
	r.acked, r.writes = value, r.writes+1
}

func (r *register) check(value string) error {
	if value != r.acked && !slices.Contains(r.unknown, value) {
		return fmt.Errorf("it is %q, the last acknowledged value is %q", value, r.acked)
	}
	return nil
}

// load is a set of clients that write to a cluster during an upgrade, and record what was
// acknowledged. Each of its goroutines has its own fields, which are read after all have
// ended.
type load struct {
	m       *machines
	c       *client.Client
	stop    context.CancelFunc
	running sync.WaitGroup
	busy    sync.RWMutex // locked = the clients are paused
	acts    atomic.Int64 // completed calls

	contents [6]register // sha256 of the content of content-<i>
	specs    [6]register // label round of spec-<i>
	moved    string      // a chain with two copies
	moves    int         // accepted moves of that chain

	kept, deleted []string // ids of chains
}

// load starts clients that write contents, change specs, move a chain with two copies, and
// create and delete chains, until end is called.
func (m *machines) load(moved string) *load {
	m.t.Helper()
	ctx, stop := context.WithCancel(m.t.Context())
	l := &load{m: m, c: m.any(), stop: stop, moved: moved}
	for i := range l.contents {
		if _, err := l.c.PutChain(ctx, fmt.Sprintf("content-%d", i), chainSpec(2+i%2)); err != nil {
			m.t.Fatal(err)
		}
	}
	m.t.Cleanup(l.running.Wait)
	l.repeat(ctx, 50*time.Millisecond, l.putContent)
	l.repeat(ctx, 30*time.Millisecond, l.changeSpec)
	l.repeat(ctx, 500*time.Millisecond, l.move)
	l.repeat(ctx, 200*time.Millisecond, l.createAndDelete)
	return l
}

// repeat calls act with 0, 1, 2 and so on, at most once per pause.
func (l *load) repeat(ctx context.Context, pause time.Duration, act func(ctx context.Context, n int)) {
	l.running.Go(func() {
		pace := time.NewTicker(pause)
		defer pace.Stop()
		for n := 0; ctx.Err() == nil; n++ {
			l.busy.RLock()
			act(ctx, n)
			l.busy.RUnlock()
			l.acts.Add(1)
			<-pace.C
		}
	})
}

func (l *load) putContent(ctx context.Context, n int) {
	i := n % len(l.contents)
	f := newFile(fmt.Sprintf("content-%d", i), 10_000+n, uint64(n))
	_, err := l.c.PutContent(ctx, f.id, bytes.NewReader(f.data), int64(len(f.data)))
	l.contents[i].wrote(f.sha, err)
}

func (l *load) changeSpec(ctx context.Context, n int) {
	i := n % len(l.specs)
	round := strconv.Itoa(n)
	spec := chainSpec(1 + n%3)
	spec.Labels = map[string]string{"round": round}
	_, err := l.c.PutChain(ctx, fmt.Sprintf("spec-%d", i), spec)
	l.specs[i].wrote(round, err)
}

// move forces a copy onto a node that has none.
func (l *load) move(ctx context.Context, _ int) {
	c, err := l.c.Chain(ctx, l.moved)
	if err != nil {
		return
	}
	for i := 1; i <= l.m.count; i++ {
		node := fmt.Sprintf("n%d", i)
		if slices.ContainsFunc(c.Holders, func(h api.Holder) bool { return h.Node == node }) {
			continue
		}
		if _, err := l.c.Move(ctx, l.moved, "", node, "test"); err == nil {
			l.moves++
		}
		return
	}
}

// createAndDelete creates four chains in one request and deletes one of them.
func (l *load) createAndDelete(ctx context.Context, n int) {
	var items []api.BatchItem
	for i := range 4 {
		items = append(items, api.BatchItem{ID: fmt.Sprintf("short-%04d-%d", n, i), Spec: chainSpec(1 + i%3)})
	}
	results, err := l.c.PutChains(ctx, items)
	if err != nil {
		return
	}
	for _, r := range results[1:] {
		if r.Code == "" {
			l.kept = append(l.kept, r.ID)
		}
	}
	if _, err := l.c.DeleteChain(ctx, items[0].ID, "test"); err == nil {
		l.deleted = append(l.deleted, items[0].ID)
	}
}

// equalStates compares the states of the nodes after some more load. It pauses the clients,
// so that all nodes reach the same index.
func (l *load) equalStates() {
	l.m.t.Helper()
	enough := l.acts.Load() + 50
	l.m.eventually(time.Minute, "the clients make progress", func() error {
		if n := l.acts.Load(); n < enough {
			return fmt.Errorf("%d calls are complete, want %d", n, enough)
		}
		return nil
	})
	l.busy.Lock()
	defer l.busy.Unlock()
	l.m.equalStates()
}

// end stops the clients and checks that the cluster has all acknowledged writes.
func (l *load) end() {
	t := l.m.t
	t.Helper()
	l.busy.Lock() // a call that is broken off could commit during the checks
	l.stop()
	l.busy.Unlock()
	l.running.Wait()
	chains := map[string]*api.Chain{}
	for c, err := range l.m.any().AllChains(t.Context(), "") {
		if err != nil {
			t.Fatal(err)
		}
		chains[c.ID] = c
	}
	contents, specs := 0, 0
	for i := range l.contents {
		r, id := &l.contents[i], fmt.Sprintf("content-%d", i)
		contents += r.writes
		if c := chains[id]; c == nil || c.Content == nil {
			t.Errorf("chain %s has lost its content: %+v", id, c)
		} else if err := r.check(c.Content.SHA256); err != nil {
			t.Errorf("content of %s: %v", id, err)
		} else {
			l.m.served([]file{{id: id, sha: c.Content.SHA256}})
		}
	}
	for i := range l.specs {
		r, id := &l.specs[i], fmt.Sprintf("spec-%d", i)
		specs += r.writes
		if c := chains[id]; c == nil {
			t.Errorf("chain %s is missing", id)
		} else if err := r.check(c.Spec.Labels["round"]); err != nil {
			t.Errorf("label round of %s: %v", id, err)
		}
	}
	for _, id := range l.kept {
		if chains[id] == nil {
			t.Errorf("chain %s was created and is missing", id)
		}
	}
	for _, id := range l.deleted {
		if chains[id] != nil {
			t.Errorf("chain %s was deleted and still exists", id)
		}
	}
	if contents == 0 || specs == 0 || l.moves == 0 || len(l.kept) == 0 || len(l.deleted) == 0 {
		t.Error("at least one kind of write was never acknowledged")
	}
	t.Logf("acknowledged: %d contents, %d specs, %d forced moves, %d chains created, %d deleted",
		contents, specs, l.moves, len(l.kept)+len(l.deleted), len(l.deleted))
}
