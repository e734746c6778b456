package fsm_test

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/testing/invariant"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
	"github.com/holdfast-cluster/holdfast/placement"
)

func keysOf[K placement.ChainID | placement.Incarnation, V any](t placement.Table[K, V], list ...K) []K {
	var first K
	if t != nil {
		t.Ascend(first, func(key K, _ V) bool {
			list = append(list, key)
			return true
		})
	}
	return list
}

// pooling draws an operation about pools. Its ids also pass between pools and nodes.
func (h history) pooling() fsm.Body {
	pool, id := pick[placement.PoolID](h, "pool", "p", "d"), pick(h, "id", keysOf(h.v.Owners, "c0", "p-0")...)
	session := pick(h, "session", keysOf(h.v.Workers, 1)...)
	o := h.v.Owner(id)
	if o == nil {
		o = new(placement.Owner)
	}
	held := []fsm.Ownership{{Chain: id, Token: pick(h, "token", o.Token, o.Token, o.Token, 1)}}
	switch what := rapid.IntRange(0, 19).Draw(h.T, "pooling"); {
	case h.v.Pool(pool) == nil:
		return &fsm.PutPool{Pool: pool, Slots: map[placement.PoolID]int{"p": 2}[pool], OnDemand: pool == "d", ChainsMax: pick(h, "max", 0, 3)}
	case what < 2:
		return &fsm.JoinPool{Pool: pool, Name: "pod", Process: placement.ProcessHash{pick[byte](h, "process", 1, 2, 3)}}
	case what < 4:
		return &fsm.UseKeys{Pool: "d", Items: []fsm.Use{{Key: pick(h, "key", "ann", "bob", ""), To: session}}}
	case what == 4:
		return pick[fsm.Body](h, "chain", &fsm.DeleteChain{Chain: id}, &fsm.UndeleteChain{Chain: id}, fsm.NewPutChain(id, placement.Spec{Pool: pool}),
			&fsm.SetLoads{Chains: []placement.ChainID{id}, Loads: []int64{h.number()}})
	case what == 5:
		return pick[fsm.Body](h, "end", &fsm.StopWorker{Session: session}, &fsm.ExpireLease{Incarnation: session}, &fsm.DeletePool{Pool: pool},
			&fsm.SetBrake{Pool: pool, For: h.duration(), ChainsMax: 1}, &fsm.ResumePools{Lineage: h.v.Lineage})
	case what > 15:
		return h.workerHealth(h.v.Pool(pool), session, held)
	case o.Vacant():
		return &fsm.GrantChains{Items: []fsm.Grant{{Chain: id, To: session}}}
	case what < 10:
		return &fsm.ReleaseChains{Session: pick(h, "by", o.Incarnation, o.Incarnation, session), Items: []fsm.WorkerRelease{
			{Chain: id, Token: held[0].Token, Idle: rapid.Bool().Draw(h.T, "idle"), To: session},
		}}
	case what == 10 || o.Revoked:
		return &fsm.FreeChains{Items: held}
	case what == 11 || o.Yielding != "":
		return &fsm.RevokeChains{Items: held}
	}
	return &fsm.HandOver{Chain: id, To: pick(h, "to", "", placement.WorkerNode(o.Pool, session)), Cause: placement.YieldBalance}
}

// workerHealth draws an operation about the settings of a pool, or the health of a worker.
func (h history) workerHealth(p *placement.Pool, session placement.Incarnation, held []fsm.Ownership) fsm.Body {
	put := fsm.PutPool{Pool: p.ID, Slots: p.Slots, OnDemand: p.OnDemand}
	hold := pick(h, "eligibility", placement.Eligible, placement.Cordoned, placement.Draining)
	return pick[fsm.Body](h, "health",
		put.WithSettings(placement.PoolSettings{
			WorkerChainsMax: pick(h, "most", 0, 1), WorkersMin: pick(h, "least", 0, 2),
			Weight: pick[int64](h, "weight", 0, 7), Require: pick(h, "require", nil, []string{"ssd"}),
		}),
		&fsm.ResizeWorker{Session: session, Weight: h.number(), ChainsMax: pick(h, "its most", -1, 0, 1)},
		&fsm.SetWorkerCondition{
			Session: session, Kind: pick(h, "kind", placement.WorkerNotReady, "odd"), Why: pick(h, "why", "", "why"),
		},
		&fsm.SetWorkerEligibility{Pool: p.ID, Session: session, Eligibility: hold},
		&fsm.SetWorkerEligibility{Pool: p.ID, Name: "pod", Eligibility: hold},
		&fsm.EvictWorker{Pool: p.ID, Session: session},
		&fsm.RegrantChains{Session: session, Items: held},
		&fsm.RecordCrash{Session: session, Alone: true})
}

// Whatever is proposed for pools and nodes, and whichever earlier state is restored, every invariant and
// all totals must hold. A machine that has just read a snapshot must get the same state.
func TestPropertyPools(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m, check := fsm.New(), invariant.New()
		commit := func(b fsm.Batch, others ...*fsm.Machine) {
			index := m.View().Index + 1
			for _, machine := range append(others, m) {
				apply(t, machine, index, 1, b)
			}
			data, _ := fsm.EncodeBatch(b) // apply has checked it
			if err := check.Entry(index, 1, data); err != nil {
				t.Fatal(err)
			}
		}
		commit(began(fsm.Level))
		var states [][]byte
		for round := range int(sweep.Seeds(1, 4)) {
			states = append(states, stateOf(t, m.View()))
			twin := fsm.New()
			if err := twin.Restore(bytes.NewReader(states[round])); err != nil {
				t.Fatal(err)
			}
			for range 20 {
				h := history{t, m.View()}
				draw := pick(h, "about", h.pooling, h.pooling, h.pooling, h.pooling, h.body)
				commit(fsm.Batch{Now: h.v.Now.Add(time.Second), Ops: []fsm.Op{{Reason: "because", Body: draw()}}}, twin)
			}
			if !bytes.Equal(stateOf(t, m.View()), stateOf(t, twin.View())) || m.View().Size() != twin.View().Size() {
				t.Fatal("same-state: the machine that has read a snapshot has another state or size")
			}
			if saved := rapid.IntRange(-3, round).Draw(t, "restored"); saved >= 0 {
				var out bytes.Buffer
				if err := fsm.Rewrite(bytes.NewReader(states[saved]), m.View(), fmt.Sprint("l", round), &out); err != nil {
					t.Fatal(err)
				}
				if check.Restored(out.Bytes()) != nil || m.Restore(&out) != nil {
					t.Fatal("the rewritten snapshot cannot be read")
				}
			}
			for _, v := range []*fsm.View{m.View(), twin.View()} {
				if err := invariant.Accounting(v); err != nil {
					t.Fatal(err)
				}
			}
		}
	})
}
