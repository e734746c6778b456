package dispatch

import (
	"context"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/limits"
	"github.com/holdfast-cluster/holdfast/internal/sessions"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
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
	if err == nil && needsHealth(asked) {
		err = needLevel(d.node.View(), placement.PoolSettingsLevel, "weight, chains_max, ready and reason")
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
		if t.granted.Load() && t.verdict.Code == placement.Overloaded { // else it would ask more often than others
			_ = sleep.For(ctx, sessions.RenewEvery(d.node.View())-time.Since(arrived))
		}
		return nil, err
	}
	// A worker that has not been renewed learns that at once.
	over := t.verdict.Unrenewed
	limit := time.NewTimer(d.untilDue(arrived, min(wait, sessions.RenewEvery(d.node.View()))))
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

// answerEvery is the interval at which long waits end, so that the processor wakes once for many answers.
const answerEvery = 25 * time.Millisecond

// untilDue returns how much longer a request waits for a change.
func (d *Dispatcher) untilDue(arrived time.Time, wait time.Duration) time.Duration {
	due := arrived.Sub(d.began) + wait
	if wait >= 20*answerEvery {
		due = due.Truncate(answerEvery)
	}
	return due - time.Since(d.began)
}

func (d *Dispatcher) join(ctx context.Context, asked *sessions.Sync) (*api.SyncAnswer, error) {
	if err := d.admit(ctx, asked.Pool); err != nil {
		return nil, err
	}
	t := &ticket{sync: asked}
	err := d.submit(ctx, d.joins, t, true, nil)
	if t.granted.Load() && t.verdict.Code == placement.NotReady {
		// The state has overtaken the request, as when its pool has just been created. Told to retry, the worker
		// would wait for up to two seconds.
		t = &ticket{sync: asked}
		err = d.submit(ctx, d.joins, t, true, nil)
	}
	if err != nil {
		return nil, err
	}
	view := d.node.View()
	if view.Lineage != t.answer.Lineage {
		return nil, restored()
	}
	out := d.terms(view, asked.Pool)
	out.Session = uint64(t.verdict.Session)
	out.Owned = []api.Assigned{}
	return out, nil
}

// renew submits the request of a session, a long one in parts, and returns the ticket of the last.
func (d *Dispatcher) renew(
	ctx context.Context, asked *sessions.Sync, wait time.Duration, changed <-chan struct{},
) (*ticket, error) {
	view := d.node.View()
	w := view.Worker(asked.Session)
	urgent := wait < 2*batchEvery || asked.Stopping || len(asked.Released)+len(asked.Lapsed) > 0 ||
		len(asked.Loads) > partItems || w == nil || w.Revision != asked.Revision
	asked.Polls = wait < sessions.RenewEvery(view)/2
	for rest := *asked; ; {
		part := *asked
		part.Released, rest.Released = cut(rest.Released)
		part.Worked = workedOf(part.Released, asked.Worked)
		part.Lapsed, rest.Lapsed = cut(rest.Lapsed)
		part.Loads, rest.Loads = cut(rest.Loads)
		t := &ticket{sync: &part}
		err := d.submit(ctx, d.renewals, t, urgent, changed)
		if err != nil || len(rest.Released)+len(rest.Lapsed)+len(rest.Loads) == 0 {
			return t, err
		}
	}
}

// workedOf returns the entries of all that are about these releases.
func workedOf(released []fsm.WorkerRelease, all map[placement.Token]bool) map[placement.Token]bool {
	if len(all) == 0 {
		return nil
	}
	part := map[placement.Token]bool{}
	for _, r := range released {
		if worked, ok := all[r.Token]; ok {
			part[r.Token] = worked
		}
	}
	return part
}

func cut[T any](all []T) (part, rest []T) {
	n := min(len(all), partItems)
	return all[:n], all[n:]
}

// answer returns what a view tells a worker whose request the leader has accepted.
func (d *Dispatcher) answer(view *fsm.View, w *placement.Worker, t *ticket) *api.SyncAnswer {
	out := d.terms(view, w.Pool)
	out.Session = uint64(w.ID)
	out.Revision = uint64(w.Revision)
	if slices.Contains(out.Offers, api.OfferWorked) {
		out.Fault = faultOf(w, t.verdict)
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

// faultOf returns whose fault it is if chains on demand do not start on a worker, or "" if that is not known.
func faultOf(w *placement.Worker, verdict sessions.Verdict) string {
	switch {
	case w.Condition(placement.WorkerFailing) != nil:
		return api.FaultWorker
	case verdict.Blameless:
		return api.FaultKeys
	}
	return ""
}

// terms returns the part of an answer that is the same for all workers of a pool.
func (d *Dispatcher) terms(view *fsm.View, id placement.PoolID) *api.SyncAnswer {
	out := &api.SyncAnswer{
		OnSilence: api.OnSilenceStop, Servers: *d.servers.Load(), HandoverMS: view.HandoverTimeout(id).Milliseconds(),
	}
	pool := view.Pool(id)
	if pool != nil {
		out.OnSilence = string(pool.OnSilence)
		out.PoolHandover = pool.Policy().HandoverTimeout > 0
	}
	if view.FeatureLevel >= placement.PoolSettingsLevel {
		out.Offers = []string{api.OfferHealth}
	}
	if pool != nil && pool.OnDemand && view.FeatureLevel >= feature.Steady {
		out.Offers = append(out.Offers, api.OfferWorked)
	}
	return out
}
