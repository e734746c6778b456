package server

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/server/internal/strictjson"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// poolsChange is the part of a plan's change that names workers or pools.
type poolsChange struct {
	ops  []fsm.Body
	lost map[placement.Incarnation]bool
}

// resolvePools checks that part against the state.
func (s *Server) resolvePools(ctx context.Context, v *fsm.View, c *api.PlanChange) (*poolsChange, error) {
	out := &poolsChange{lost: map[placement.Incarnation]bool{}}
	err := eachNamedWorker(v, "lose_worker", c.LoseWorker, func(w *placement.Worker) { out.lost[w.ID] = true })
	if err != nil {
		return nil, err
	}
	err = eachNamedWorker(v, "drain_worker", c.DrainWorker, func(w *placement.Worker) {
		out.ops = append(out.ops, &fsm.SetWorkerEligibility{Pool: w.Pool, Session: w.ID, Eligibility: placement.Draining})
	})
	if err == nil && len(c.DrainWorker) > 0 {
		err = s.requireLevel(placement.PoolSettingsLevel, "draining a worker")
	}
	if err != nil {
		return nil, err
	}
	for _, name := range sortedNames(c.SetPool) {
		op, err := s.poolWith(ctx, v, name, c.SetPool[name])
		if p, ok := errors.AsType[*api.Problem](err); ok && p.Code == api.Invalid {
			return nil, api.InvalidField("set_pool", "set_pool: %.80s: %s", name, strings.TrimPrefix(p.Detail, "settings."))
		}
		if err != nil {
			return nil, err
		}
		out.ops = append(out.ops, op)
	}
	return out, nil
}

// eachNamedWorker visits the workers that a list names as POOL:SESSION or POOL/NAME.
func eachNamedWorker(v *fsm.View, field string, names []string, visit func(*placement.Worker)) error {
	if len(names) > api.PlanNodesMax {
		return api.InvalidField(field, "%s: %d workers given, at most %d are allowed", field, len(names), api.PlanNodesMax)
	}
	for _, text := range names {
		pool, name, _ := strings.Cut(text, "/")
		if of, _, ok := placement.ParseWorkerNode(placement.NodeID(text)); ok {
			pool, name = string(of), text
		}
		if name == "" {
			return api.InvalidField(field, "%s: %.80q is neither POOL:SESSION nor POOL/NAME", field, text)
		}
		p, err := openPool(v, pool)
		if err != nil {
			return err
		}
		found := false
		chooseWorkers(p.ID, name).ascend(v, p.ID, 0, func(w *placement.Worker) bool {
			found = true
			visit(w)
			return true
		})
		if !found {
			return noSuchWorker(p.ID, name)
		}
	}
	return nil
}

// openPool returns a pool that is not deleted.
func openPool(v *fsm.View, name string) (*placement.Pool, error) {
	id, err := parsePool(name)
	if err != nil {
		return nil, err
	}
	p := v.Pool(id)
	if p == nil || p.Deleted {
		return nil, noSuchPool(id)
	}
	return p, nil
}

// poolWith returns the operation that changes some settings of a pool.
func (s *Server) poolWith(ctx context.Context, v *fsm.View, name string, keys map[string]any) (*fsm.PutPool, error) {
	p, err := openPool(v, name)
	if err != nil {
		return nil, err
	}
	var all map[string]any
	text, err := json.Marshal(api.PoolSettingsOf(p.Policy()))
	if err == nil {
		err = json.Unmarshal(text, &all)
	}
	if err == nil {
		maps.Copy(all, keys)
		text, err = json.Marshal(all)
	}
	if err != nil {
		return nil, errorf("encode the settings: %w", err)
	}
	put := api.PoolPut{Settings: new(api.PoolSettings)}
	if err := strictjson.Decode(text, put.Settings, false, new(strictjson.Fields)); err != nil {
		return nil, err
	}
	op := &fsm.PutPool{Pool: p.ID, Slots: p.Slots, OnDemand: p.OnDemand, OnSilence: p.OnSilence, ChainsMax: p.ChainsMax}
	return s.withSettings(ctx, op, &put)
}
