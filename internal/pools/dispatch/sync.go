package dispatch

import (
	"context"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/limits"
	"github.com/holdfast-cluster/holdfast/internal/sessions"
	"github.com/holdfast-cluster/holdfast/placement"
)

// partItems limits the releases, and the loads, that a request adds to one batch.
const partItems = 2048

// Sync answers a worker's request. Its errors are of type [*api.Problem].
func (d *Dispatcher) Sync(ctx context.Context, pool placement.PoolID, in *api.SyncRequest) (*api.SyncAnswer, error) {
	arrived := time.Now()
	asked, err := parse(pool, in)
	if err == nil {
		err = checkLevel(d.node.View())
	}
	if err != nil {
		return nil, err
	}
	if asked.Join != nil {
		return d.join(ctx, asked)
	}
	own := subject{session: asked.Session}
	changed := d.watch(own)
	defer d.unwatch(own, changed)
	wait := time.Duration(min(in.WaitMS, limits.Wait.Milliseconds())) * time.Millisecond
	t, err := d.renew(ctx, asked, wait, changed)
	if err != nil {
		return nil, err
	}
	// A worker that has not been renewed learns that at once.
	over := t.verdict.Unrenewed
	limit := time.NewTimer(min(wait, t.answer.TTL/5) - time.Since(arrived))
	defer limit.Stop()
	for {
		view := d.node.View()
		switch w := view.Worker(asked.Session); {
		case view.Lineage != t.answer.Lineage:
			return nil, restored()
		case w == nil:
			return nil, api.NewProblem(api.UnknownSession,
				"session %d has ended: stop all its chains; to go on, join with a new process", asked.Session)
		case over || w.Revision != asked.Revision:
			return d.answer(view, w, t), nil
		}
		select {
		case <-changed:
			continue
		case <-limit.C:
		case <-ctx.Done():
		case <-d.stopped:
		}
		over = true
	}
}

func (d *Dispatcher) join(ctx context.Context, asked *sessions.Sync) (*api.SyncAnswer, error) {
	if err := d.pace.admit(ctx); err != nil {
		return nil, err
	}
	t := &ticket{sync: asked}
	if err := d.submit(ctx, d.joins, t, true, nil); err != nil {
		return nil, err
	}
	view := d.node.View()
	if view.Lineage != t.answer.Lineage {
		return nil, restored()
	}
	return &api.SyncAnswer{
		Session: uint64(t.verdict.Session), OnSilence: onSilence(view, asked.Pool),
		Owned: []api.Assigned{}, Servers: *d.servers.Load(),
	}, nil
}

// renew submits the request of a session, a long one in parts, and returns the ticket of the last.
func (d *Dispatcher) renew(
	ctx context.Context, asked *sessions.Sync, wait time.Duration, changed <-chan struct{},
) (*ticket, error) {
	view := d.node.View()
	w := view.Worker(asked.Session)
	urgent := wait < 2*batchEvery || asked.Stopping || len(asked.Released) > 0 || len(asked.Loads) > partItems ||
		w == nil || w.Revision != asked.Revision
	for released, loads := asked.Released, asked.Loads; ; {
		part := *asked
		part.Released, released = cut(released)
		part.Loads, loads = cut(loads)
		t := &ticket{sync: &part}
		if err := d.submit(ctx, d.renewals, t, urgent, changed); err != nil || len(released)+len(loads) == 0 {
			return t, err
		}
	}
}

func cut[T any](all []T) (part, rest []T) {
	n := min(len(all), partItems)
	return all[:n], all[n:]
}

// answer returns what a view tells a worker whose request the leader has accepted.
func (d *Dispatcher) answer(view *fsm.View, w *placement.Worker, t *ticket) *api.SyncAnswer {
	out := &api.SyncAnswer{
		Session: uint64(w.ID), Revision: uint64(w.Revision), OnSilence: onSilence(view, w.Pool), Servers: *d.servers.Load(),
	}
	if !t.verdict.Unrenewed {
		out.ValidMS = sessions.ValidFor(t.answer.TTL).Milliseconds()
	}
	if w.Revision == t.sync.Revision {
		return out
	}
	owned := view.OwnedOn(w.Node())
	out.Owned = make([]api.Assigned, 0, owned.Len())
	owned.Ascend("", func(id placement.ChainID, _ struct{}) bool {
		if owner, chain := view.Owner(id), view.Chain(id); !owner.Revoked {
			one := api.Assigned{Chain: string(id), Token: owner.Token, Yield: w.Stopping || owner.MustYield(chain) != ""}
			if chain != nil {
				one.Key = api.NullString(chain.Key)
			}
			out.Owned = append(out.Owned, one)
		}
		return true
	})
	return out
}

func onSilence(view *fsm.View, id placement.PoolID) string {
	if pool := view.Pool(id); pool != nil {
		return string(pool.OnSilence)
	}
	return api.OnSilenceStop
}
