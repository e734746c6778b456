package client

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"net/http"
	"strconv"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
)

// watchWait is how long a request waits for changes, without [Heartbeat].
const watchWait = 30 * time.Second

// Position is a point in the history of a cluster. The zero value is the start.
type Position struct {
	Lineage  string
	Revision uint64
}

// Update is a set of changes. Apply it in this order: with Reset, forget all chains; store
// Chains; forget those Deleted. Then everything up to Position is known. After a Reset, this is
// so only from the first update with Complete on.
type Update struct {
	Reset    bool
	Complete bool
	Chains   []api.Chain
	Owners   []api.ChainOwner // in place of Chains, see [OnlyOwners]
	Nodes    []api.NodeState  // with Owners: store them before
	Deleted  []string
	Position Position
	// AsOf is when the answering node last knew that it had missed nothing. It is older than
	// the answer if the node has no contact with the leader, and zero if it never had any.
	AsOf time.Time
}

// WatchOption configures one [Client.Watch].
type WatchOption func(*watch)

// Heartbeat makes a watch yield an update at least that often while any node answers, even if
// nothing has changed. If an answer takes twice as long, the watch asks the next node. By
// default, it yields only changes.
func Heartbeat(every time.Duration) WatchOption {
	return func(w *watch) { w.wait, w.timeout = every, 2*every }
}

// OnlyOwners makes a watch yield Owners and Nodes in place of Chains. This is all that is needed to
// find the owner and the live copies of a chain, and a small part of the work for both sides. A copy
// is live if its node is alive according to Nodes, so the watch keeps nothing in memory. Nodes are
// those that have changed or, after a reset, all.
func OnlyOwners() WatchOption { return func(w *watch) { w.fields = api.FieldsOwners } }

// InPool makes a watch yield only the chains of a pool, and no Nodes. The pool need not exist yet.
func InPool(pool string) WatchOption { return func(w *watch) { w.pool = pool } }

// Watch iterates over changes of the chains whose id has the prefix. From the zero Position it
// starts with a reset and all chains, else with the changes since then. It works with any node,
// also without a leader, and continues after restarts. If the changes are no longer known, or
// the cluster was restored, it yields a reset and all chains again. It ends with ctx or with a
// permanent error, such as a refused token. If a node knows no leader, or refuses the token, the
// watch asks the next one first. It keeps trying through a failed TLS check; [Client.Refused] tells
// the cause. But it ends if the node requires TLS and the client uses none.
//
// When a node fails or returns, Watch yields the chains with a copy there again, at the same
// revision, because the copy's Live has changed. This takes seconds, not until the copy counts as
// lost. For this, the watch keeps every chain in memory, in a few hundred bytes each.
func (c *Client) Watch(ctx context.Context, prefix string, from Position, opts ...WatchOption) iter.Seq2[Update, error] {
	return func(yield func(Update, error) bool) {
		w := &watch{c: c, prefix: prefix, at: from, wait: watchWait, yield: yield, cache: newChainCache()}
		for _, o := range opts {
			o(w)
		}
		for step := w.first(); ; step = w.changes {
			if w.relist {
				step = w.list
			}
			if err := w.retry(ctx, step); err != nil {
				if !errors.Is(err, errStop) {
					yield(Update{}, err)
				}
				return
			}
		}
	}
}

// errStop means that the caller has left the loop.
var errStop = errors.New("the caller has left the loop")

// watch is one running [Client.Watch].
type watch struct {
	c      *Client
	prefix string
	pool   string // see InPool; "" = any
	fields string // see OnlyOwners; "" = all
	at     Position
	relist bool
	yield  func(Update, error) bool

	wait    time.Duration // for changes
	timeout time.Duration // for an answer, with a heartbeat; 0 = none was requested
	asOf    time.Time     // see [Update]

	cache *chainCache
	ahead uint64 // up to this revision, cache may know more than was yielded
}

func (w *watch) first() func(context.Context) error {
	switch {
	case w.at == (Position{}):
		return w.list
	case w.fields != "":
		return w.changes
	}
	return w.fillCache
}

// retry repeats a step until it succeeds or fails permanently.
func (w *watch) retry(ctx context.Context, step func(context.Context) error) error {
	backoff := backoffMin
	untried := len(w.c.addrs) - 1
	for {
		err := step(ctx)
		if isRefusal(http.MethodGet, err) && untried > 0 { // the files of the nodes may differ for a while
			untried--
			w.c.preferNext()
			continue
		}
		if err == nil || !retryable(err) || ctx.Err() != nil {
			return err
		}
		if sleep.For(ctx, backoff) != nil {
			return ended(ctx, err)
		}
		backoff = min(2*backoff, backoffMax)
	}
}

// list yields all chains, starting with a reset.
func (w *watch) list(ctx context.Context) error {
	start, err := w.pages(ctx, func(u Update) error {
		if !w.yield(u, nil) {
			return errStop
		}
		return nil
	})
	if err == nil {
		w.at, w.ahead, w.relist = start, 0, false
	}
	return err
}

// fillCache reads all chains without yielding them, for a watch that continues from a position.
func (w *watch) fillCache(ctx context.Context) error {
	if _, err := w.since(ctx, 0, 1); err != nil || w.relist {
		return err
	}
	_, err := w.pages(ctx, func(Update) error { return nil })
	return err
}

// pages reads all chains into the cache, and calls each for every page. Continue from the
// returned position to get the changes made meanwhile.
func (w *watch) pages(ctx context.Context, each func(Update) error) (start Position, err error) {
	w.cache = newChainCache()
	page := Page{Prefix: w.prefix, Pool: w.pool, Limit: api.LimitMax}
	for first := true; ; first = false {
		var meta Meta
		list, err := w.c.Chains(ctx, page, At(api.Stale), WithMeta(&meta), func(k *call) { k.set("fields", w.fields) })
		if err != nil {
			return start, err
		}
		if first {
			start, w.asOf = Position{meta.Lineage, meta.Revision}, meta.asOf()
		}
		start.Revision = min(start.Revision, meta.Revision) // another node may be behind the first
		w.ahead = max(w.ahead, meta.Revision)
		if err := w.keep(list); err != nil {
			return start, err
		}
		done := list.Next == ""
		u := Update{Reset: first, Complete: done, Chains: list.Chains, Owners: list.Owners, Position: start, AsOf: w.asOf}
		if w.fields != "" {
			u.Nodes = list.Nodes
		}
		if err := each(u); err != nil || done {
			return start, err
		}
		page.After = string(list.Next)
	}
}

// keep updates the cache.
func (w *watch) keep(list *api.ChainList) error {
	for _, id := range list.Deleted {
		w.cache.remove(id)
	}
	for i := range list.Chains {
		if err := w.cache.put(&list.Chains[i]); err != nil {
			return err
		}
	}
	return nil
}

// changes waits for changes after the position and yields them.
func (w *watch) changes(ctx context.Context) error {
	list, err := w.since(ctx, w.wait, api.LimitMax)
	if err != nil || w.relist {
		return err
	}
	if err := w.keep(list); err != nil {
		return err
	}
	return w.send(list)
}

// since requests the changes after the position. It sets relist if they are no longer known.
func (w *watch) since(ctx context.Context, wait time.Duration, max int) (*api.ChainList, error) {
	var meta Meta
	k := newCall(http.MethodGet, "/v1/chains", []CallOption{At(api.Stale), WithMeta(&meta)}).
		set("since", strconv.FormatUint(w.at.Revision, 10), "prefix", w.prefix, "pool", w.pool).
		set("limit", limit(max), "fields", w.fields)
	k.setWait(wait)
	k.follows = true
	k.wantsLeader = true
	k.timeout = cmp.Or(w.timeout, k.timeout)
	k.header.Set(api.HeaderLineage, w.at.Lineage)
	list, err := get[api.ChainList](ctx, w.c, k)
	if err != nil {
		return nil, err
	}
	w.relist = list.Reset || meta.Lineage != w.at.Lineage
	if len(list.Chains)+len(list.Owners)+len(list.Deleted) < max { // else there may be more
		w.asOf = meta.asOf()
	}
	if !meta.KnownLeader {
		w.c.preferNext()
		w.c.avoid(k)
	}
	return list, nil
}

// asOf returns when the answering node last heard from a leader, or zero.
func (m *Meta) asOf() time.Time {
	if !m.KnownLeader && m.LastContact == 0 {
		return time.Time{}
	}
	return time.Now().Add(-m.LastContact)
}

// send yields the changes of an answer, and the chains with a copy whose Live has changed with
// its node.
func (w *watch) send(list *api.ChainList) error {
	affected := w.cache.observe(list.Nodes, w.at.Revision < w.ahead)
	u := Update{Complete: true, Chains: list.Chains, Owners: list.Owners, Position: w.at, AsOf: w.asOf}
	if w.fields != "" {
		u.Nodes = list.Nodes
	}
	for _, id := range affected {
		if len(u.Chains) >= api.LimitMax {
			if !w.yield(u, nil) {
				return errStop
			}
			u.Chains = nil
		}
		chain, err := w.cache.get(id)
		if err != nil {
			return err
		}
		u.Chains = append(u.Chains, chain)
	}
	w.at.Revision = max(w.at.Revision, list.Revision)
	u.Deleted, u.Position = list.Deleted, w.at
	if (len(u.Chains)+len(u.Owners)+len(u.Nodes)+len(u.Deleted) > 0 || w.timeout > 0) && !w.yield(u, nil) {
		return errStop
	}
	return nil
}
