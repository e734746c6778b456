package bench

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/holder/filestore"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Sizes and times of Copy.
const (
	copyChain = "content"
)

// Copy measures how fast content is copied from one node to another: read from disk, sent over
// the node port, hashed, written and synced. The baselines are one TCP stream whose bytes are
// only hashed, and a file that is only written and synced.
func Copy(ctx context.Context, cfg Config) (_ *Report, err error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	dir, remove, err := cfg.directory()
	if err != nil {
		return nil, err
	}
	defer remove()
	cfg.progress("starting 2 agents")
	a, err := cfg.newAgents(ctx, dir, 2, 1)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, a.close()) }()
	cfg.progress("storing the content")
	raw, err := newBulk(ctx, dir, cfg.Size)
	if err != nil {
		return nil, err
	}
	content, source, err := a.store(ctx, raw.path, cfg.Size)
	if err != nil {
		return nil, err
	}
	var puller *agent.Agent
	for _, one := range a.all {
		if one != source {
			puller = one
		}
	}
	p, err := newPull(filepath.Join(dir, "pulled"), source, puller, content)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, p.store.Close()) }()
	cfg.progress("copying it")
	var pulled []float64 // seconds
	for range bulkRounds {
		if err := raw.measure(ctx); err != nil {
			return nil, err
		}
		took, err := p.pull(ctx)
		if err != nil {
			return nil, err
		}
		pulled = append(pulled, took.Seconds())
	}
	repaired, err := a.repair(ctx)
	if err != nil {
		return nil, err
	}
	r, rate := new(Report), func(seconds float64) float64 { return float64(cfg.Size) / seconds }
	r.add(
		Figure{Key: "content_bytes", What: "content", Value: float64(cfg.Size), Unit: Bytes},
		raw.limit(Figure{Key: "copy_bytes_per_second", What: "pulled, hashed and synced", Value: rate(median(pulled)), Unit: BytesRate}, raw.diskRate()),
		raw.limit(Figure{Key: "repair_bytes_per_second", What: "a whole repair: decided, pulled, reported", Value: rate(repaired.Seconds()), Unit: BytesRate}, raw.diskRate()),
		raw.streamRate(), raw.diskRate(),
	)
	return r, nil
}

// store stores the file as the content of a chain with one copy, and returns that and the
// agent that holds it.
func (a *agents) store(ctx context.Context, path string, size int64) (*placement.Content, *agent.Agent, error) {
	leader, err := a.awaitLeader(ctx)
	if err != nil {
		return nil, nil, err
	}
	calls, err := a.client(leader)
	if err != nil {
		return nil, nil, err
	}
	one := 1
	if _, err := calls.PutChain(ctx, copyChain, api.Spec{Desired: &one}); err != nil {
		return nil, nil, err
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, nil, err
	}
	defer f.Close()
	if _, err := calls.PutContent(ctx, copyChain, f, size); err != nil {
		return nil, nil, err
	}
	var source *agent.Agent
	var content *placement.Content
	err = until(ctx, "the content has a live copy", func() bool {
		view := leader.Node().View()
		c := view.Chain(copyChain)
		for i := range c.Holders {
			if h := &c.Holders[i]; c.Content != nil && view.Live(c, h) {
				source, content = a.byAddress(view.Node(h.Node).Addresses.Node), c.Content
			}
		}
		return source != nil
	})
	return content, source, err
}

func (a *agents) byAddress(addr string) *agent.Agent {
	for _, one := range a.all {
		if one.Addr() == addr {
			return one
		}
	}
	return nil
}

// repair requests a second copy and waits until it is ready.
func (a *agents) repair(ctx context.Context) (time.Duration, error) {
	leader, err := a.awaitLeader(ctx)
	if err != nil {
		return 0, err
	}
	calls, err := a.client(leader)
	if err != nil {
		return 0, err
	}
	two := 2
	ctx, cancel := context.WithTimeoutCause(ctx, patience, fmt.Errorf("no second copy within %v", patience))
	defer cancel()
	return timed(func() error {
		if _, err := calls.PutChain(ctx, copyChain, api.Spec{Desired: &two}); err != nil {
			return err
		}
		for {
			view := leader.Node().View()
			if view.LiveCount(view.Chain(copyChain)) == two {
				return nil
			}
			select {
			case <-view.Next():
			case <-ctx.Done():
				return context.Cause(ctx)
			}
		}
	})
}

// pull copies content as an agent does, from another agent's node port into a directory of its
// own.
type pull struct {
	store  *filestore.Store
	assign holder.Assignment
}

func newPull(dir string, from, to *agent.Agent, content *placement.Content) (*pull, error) {
	store, err := filestore.Open(dir, filestore.Config{
		Fetch: filestore.Client{HTTP: &http.Client{Transport: to.Node().PullTransport()}}, Reserve: 1,
	})
	if err != nil {
		return nil, err
	}
	return &pull{store, holder.Assignment{Task: placement.Task{
		Chain: copyChain, Epoch: 1, Content: content,
		Sources: []placement.Source{{Node: from.Node().Status().Node, Address: from.Addr()}},
	}}}, nil
}

// pull makes the copy, removes it, and returns how long copying took.
func (p *pull) pull(ctx context.Context) (time.Duration, error) {
	took, err := timed(func() error { return p.store.Pull(ctx, p.assign) })
	if err != nil {
		return 0, err
	}
	held, err := p.store.Held(ctx)
	if err != nil {
		return 0, err
	}
	for _, c := range held {
		if err := p.store.Drop(ctx, c); err != nil {
			return 0, err
		}
	}
	return took, nil
}
