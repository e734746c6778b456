package simulator

import (
	"maps"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/reconcile"
	"github.com/holdfast-cluster/holdfast/internal/smooth"
	"github.com/holdfast-cluster/holdfast/placement"
)

// loads is the way of measured loads from the services to the log. All holders of a chain measure the same,
// so one average stands for theirs.
type loads struct {
	values   map[placement.ChainID]float64 // what the services measure now
	changing []changingLoad
	listed   map[placement.ChainID]bool  // the chains in changing
	sent     map[placement.ChainID]int64 // to the leader, which has not looked at them yet
	log      *reconcile.LoadLog          // nil until the first pass
}

// changingLoad is a chain whose average on the nodes has not reached its load yet.
type changingLoad struct {
	chain   placement.ChainID
	average *smooth.Load
}

func newLoads() loads {
	return loads{
		values: map[placement.ChainID]float64{}, listed: map[placement.ChainID]bool{}, sent: map[placement.ChainID]int64{},
	}
}

// setLoad changes what the service of a chain measures.
func (w *world) setLoad(id placement.ChainID, load float64) {
	l := &w.loads
	before, measured := l.values[id]
	l.values[id] = min(load, loadMax)
	if l.listed[id] {
		return
	}
	if !measured {
		before = l.values[id]
	}
	if len(l.changing) == 0 {
		w.queue.add(w.Clock.Add(smooth.LoadSendEvery), w.reportLoads)
	}
	l.listed[id] = true
	l.changing = append(l.changing, changingLoad{id, smooth.NewLoad(before, time.Duration(w.Clock))})
}

// reportLoads lets the services report, and the nodes send what is due, until no average changes any more.
func (w *world) reportLoads() error {
	l, now := &w.loads, time.Duration(w.Clock)
	l.changing = slices.DeleteFunc(l.changing, func(c changingLoad) bool {
		reading := l.values[c.chain]
		c.average.Add(reading, now)
		if load, due := c.average.Due(now); due {
			c.average.Sent(load, now)
			l.sent[c.chain] = load
		}
		if !c.average.Settled(reading) {
			return false
		}
		delete(l.listed, c.chain)
		return true
	})
	if len(l.changing) > 0 {
		w.queue.add(w.Clock.Add(smooth.LoadSendEvery), w.reportLoads)
	}
	if len(l.sent) > 0 {
		w.planBy(w.Clock)
	}
	return nil
}

// commitFirstLoads commits the loads with which the scenario begins, however many they are.
func (w *world) commitFirstLoads() error {
	for part := range slices.Chunk(slices.Sorted(maps.Keys(w.loads.values)), fsm.ItemsMax) {
		body := &fsm.SetLoads{Chains: part}
		for _, id := range part {
			load, _ := placement.LoadOf(w.loads.values[id]) // setLoad keeps it in range
			body.Loads = append(body.Loads, load)
		}
		if _, err := w.Do(reconcile.Op("leader", "measured", body)); err != nil {
			return err
		}
	}
	w.loads.changing = nil
	clear(w.loads.listed)
	return nil
}

// commitLoads commits what a leader would of the loads and their slow averages.
func (w *world) commitLoads() error {
	l := &w.loads
	if l.log == nil {
		l.log = reconcile.NewLoadLog(w.Clock)
	}
	if l.log.Ready(w.Clock) {
		body, _ := l.log.Next(&w.Machine.View().View, w.Clock, l.sent)
		clear(l.sent)
		if body != nil {
			if _, err := w.Do(reconcile.Op("leader", "measured", body)); err != nil {
				return err
			}
		}
	}
	if len(l.sent) > 0 {
		w.planBy(w.Clock.Add(smooth.LoadSendEvery))
	}
	w.planBy(l.log.Wake(&w.Machine.View().View))
	return nil
}

// loadsSettled reports whether the state will get no more loads or averages, unless a load changes.
func (w *world) loadsSettled() bool {
	l := &w.loads
	return len(l.changing)+len(l.sent) == 0 && (l.log == nil || l.log.Wake(&w.Machine.View().View) == placement.Never)
}

// realLoads returns the total of the measured chains on each node, in thousandths. A chain counts with what its
// service measures now, whatever the state knows, and only where its copy is ready.
func (w *world) realLoads() map[placement.NodeID]int64 {
	v, onNode := w.Machine.View(), map[placement.NodeID]int64{}
	if v.Loads.Chains == nil {
		return onNode
	}
	v.Loads.Chains.Ascend("", func(id placement.ChainID, load placement.Load) bool {
		load.Value, _ = placement.LoadOf(w.loads.values[id])
		c := v.Chain(id)
		for _, h := range c.Holders {
			if h.Phase == placement.Ready {
				onNode[h.Node] += load.On(c, h.Node)
			}
		}
		return true
	})
	return onNode
}

// realWeight is [placement.View.Weight] for a node whose measured chains have that load.
func realWeight(v *fsm.View, node placement.NodeID, load int64) int64 {
	if v.Loads.Chains == nil {
		return v.Weight(node)
	}
	measured, _ := v.Loads.Nodes.Get(node)
	return v.Usage(node).Weight - measured.Weight + v.Loads.WeightOf(load)
}
