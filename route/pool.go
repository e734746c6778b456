package route

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/placement"
)

// ErrNoAddress is in the error of a request whose owner is a worker that has named no address.
var ErrNoAddress = errors.New("the worker has no address")

// usePause is the time between two first uses of a key, if the first has found no owner.
const usePause = 200 * time.Millisecond

// mapping is how a pool maps keys to chains, as read from the cluster (docs/internals/rules.md#w9). It is
// never changed.
type mapping struct {
	pool placement.Pool // Deleted also if it does not exist
	at   client.Position
}

// byID reports whether keys are the ids of chains.
func (m *mapping) byID() bool { return m.pool.Slots == 0 && !m.pool.OnDemand }

func (m *mapping) chainOf(key string) (string, error) {
	parse := m.pool.ChainOf
	switch {
	case m.pool.Deleted:
		return "", api.NewProblem(api.UnknownPool, "pool %s does not exist", m.pool.ID)
	case m.byID():
		parse = placement.ParseChainID
	}
	id, err := parse(key)
	if err != nil {
		return "", api.NewProblem(api.Invalid, "%v", err)
	}
	return string(id), nil
}

// createdOnDemand reports whether the pool creates chains with ids like this one.
func (m *mapping) createdOnDemand(chain string) bool {
	const hashLength = 32
	return m.pool.OnDemand && len(chain) == len(m.pool.ID)+1+hashLength && strings.HasPrefix(chain, string(m.pool.ID))
}

// Chain returns the chain of a key, without using the network. The chain need not exist. Without
// [Options].Pool, and in a pool with neither slots nor chains on demand, it is the key itself. The error
// is an [*api.Problem]: the key is [api.Invalid], or the pool was deleted ([api.UnknownPool]).
func (d *Directory) Chain(key string) (string, error) { return d.keys.Load().chainOf(key) }

// readPool reads the pool's mapping, and keeps it unless a newer one is known.
func (d *Directory) readPool(ctx context.Context, consistency string) (*mapping, error) {
	var meta client.Meta
	m := &mapping{pool: placement.Pool{ID: placement.PoolID(d.cfg.Pool), Deleted: true}}
	switch p, err := d.client.Pool(ctx, d.cfg.Pool, client.At(consistency), client.WithMeta(&meta)); {
	case err != nil && !hasCode(err, api.UnknownPool):
		return nil, fmt.Errorf("read pool %s: %w", d.cfg.Pool, err)
	case err == nil && !p.Deleted:
		m.pool.Deleted, m.pool.OnDemand = false, p.OnDemand
		if p.Slots != nil {
			m.pool.Slots = *p.Slots
		}
	}
	m.at = client.Position{Lineage: meta.Lineage, Revision: meta.Revision}
	d.mu.Lock()
	defer d.mu.Unlock()
	if old := d.keys.Load().at; old.Lineage != m.at.Lineage || old.Revision <= m.at.Revision {
		d.keys.Store(m)
	}
	return m, nil
}

// checkPool reads the pool again before an update that may come from a successor with the same name.
// With the old number of slots, the new owners would get each other's keys.
func (d *Directory) checkPool(ctx context.Context, u *client.Update) error {
	if d.cfg.Pool == "" || !d.mayBeAnotherPool(u) {
		return nil
	}
	m, err := d.readPool(ctx, api.Stale)
	if err == nil && (m.at.Lineage != u.Position.Lineage || m.at.Revision < u.Position.Revision) {
		m, err = d.readPool(ctx, api.FromLeader)
	}
	if err == nil && m.pool.Deleted && !d.isReady() {
		if _, err = d.readPool(ctx, api.FromLeader); err == nil { // it may have been created just now
			_, err = d.Chain("key")
		}
	}
	return err
}

// mayBeAnotherPool reports whether an update adds or removes chains, other than by their use.
func (d *Directory) mayBeAnotherPool(u *client.Update) bool {
	m := d.keys.Load()
	return u.Reset || d.listing != nil || isFull(u) && !m.pool.OnDemand ||
		slices.ContainsFunc(u.Deleted, func(chain string) bool { return !m.createdOnDemand(chain) }) ||
		slices.ContainsFunc(u.Owners, func(c api.ChainOwner) bool {
			return !m.createdOnDemand(c.Chain) && !d.find(c.Chain).owned
		})
}

func hasCode(err error, code api.Code) bool {
	p, ok := errors.AsType[*api.Problem](err)
	return ok && p.Code == code
}

// refused reports whether the cluster would give the same answer again. If code and status disagree, a gateway sent it.
func refused(err error) bool {
	p, ok := errors.AsType[*api.Problem](err)
	return ok && p.Status < http.StatusInternalServerError && !p.Code.Retryable() && p.Status == api.Status(p.Code)
}

// final reports whether it is of no use to repeat a lookup.
func final(err error) bool { return refused(err) && !hasCode(err, api.CannotStart) }

// use is one POST of a key's lookup, for all requests that need it (docs/internals/rules.md#w10). Its
// answer is not kept: the watch brings the same news, and later that of the chain's deletion.
type use struct {
	done  chan struct{}
	chain string
	owner Target // zero if err is set
	err   error
}

// use starts a lookup, unless one is under way. It does not depend on any one request.
func (d *Directory) use(key string) *use {
	u := &use{done: make(chan struct{})}
	found, _ := d.uses.LoadOrStore(key, u)
	if other, ok := found.(*use); ok && other != u {
		return other
	}
	go func() {
		defer close(u.done)
		defer d.uses.Delete(key)
		u.err = d.lookUp(key, u)
		if u.err != nil && !final(u.err) {
			select {
			case <-time.After(usePause):
			case <-d.life.Done():
			}
		}
	}()
	return u
}

func (d *Directory) lookUp(key string, u *use) error {
	answer, err := d.client.Use(d.life, d.cfg.Pool, key)
	if chain, _ := d.Chain(key); final(err) && !hasCode(err, api.PoolFull) || err == nil && answer.Chain != chain {
		if _, readErr := d.readPool(d.life, api.FromLeader); readErr != nil {
			return readErr
		}
	}
	switch {
	case err != nil:
		return err
	case answer.Owner == nil:
		return fmt.Errorf("chain %s has no owner yet", answer.Chain)
	}
	u.chain, u.owner = answer.Chain, Target{Node: answer.Owner.Node, Address: answer.Owner.Address, Token: answer.Owner.Token}
	return nil
}

// inPool returns what is known about the chain of the request's key, and starts a lookup if one is
// needed. It does not wait for that: the map's owner may be right, and all servers down.
func (s *search) inPool(ctx context.Context) (*entry, error) {
	if err := s.collect(); err != nil {
		return nil, err
	}
	m := s.d.keys.Load()
	chain, err := m.chainOf(s.key)
	e := s.d.find(chain)
	if m.byID() && (err != nil || !e.owned) && !s.confirmed {
		s.confirmed = true
		if err := s.confirmInPool(ctx); err != nil {
			return nil, err
		}
		return s.inPool(ctx)
	}
	if err != nil {
		return nil, err
	}
	if u := s.used; u != nil && u.chain == chain && u.owner.Token > e.owner.Token && !s.d.ended(chain, u.owner.Token) {
		e = &entry{owned: true, worker: true, owner: u.owner}
	}
	if m.pool.OnDemand && s.using == nil && (!e.owned || s.misdirected) {
		s.using, s.misdirected = s.d.use(s.key), false
	}
	s.chain = chain
	return e, nil
}

// collect takes the result of the request's lookup, if that has ended.
func (s *search) collect() error {
	select {
	case <-s.lookedUp():
	default:
		return nil
	}
	u := s.using
	s.using = nil
	switch {
	case u.err == nil:
		s.used = u
	case s.d.life.Err() != nil:
		return context.Cause(s.d.life)
	case hasCode(u.err, api.CannotStart):
		s.why = u.err
		if s.starts.dropped(s.attempts > 0 || s.used != nil) {
			return fmt.Errorf("%w: %w", ErrCannotStart, u.err)
		}
	case refused(u.err) && s.d.keys.Load().pool.OnDemand:
		return u.err
	default:
		s.why = u.err
	}
	return nil
}

// lookedUp returns a channel that is closed when the request's lookup has ended, or nil.
func (s *search) lookedUp() <-chan struct{} {
	if s.using == nil {
		return nil
	}
	return s.using.done
}

// confirmInPool is [search.confirm] for a pool whose keys are ids, or which was deleted. It only uses
// requests that the role worker allows.
func (s *search) confirmInPool(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, min(confirmMax, s.d.cfg.Wait))
	defer cancel()
	m, err := s.d.readPool(ctx, api.FromLeader)
	if err == nil && m.byID() {
		if _, err = m.chainOf(s.key); err != nil {
			return err
		}
		var list *api.ChainList
		list, err = s.d.client.Chains(ctx, client.Page{Pool: s.d.cfg.Pool, Prefix: s.key, Limit: 1})
		if err == nil && (len(list.Chains) == 0 || list.Chains[0].ID != s.key) {
			return api.NewProblem(api.UnknownChain, "pool %s has no chain %s", s.d.cfg.Pool, s.key)
		}
	}
	if refused(err) {
		return err
	}
	return nil // without an answer, wait for the map
}
