package simulator

import (
	"errors"
	"fmt"
	"strings"

	"github.com/holdfast-cluster/holdfast/placement"
)

// pickChains returns the chains that p selects: those of a group by their number, others by id.
func (w *world) pickChains(p *PickChains) ([]placement.ChainID, error) {
	v, named := w.Machine.View(), map[placement.ChainID]bool{}
	for _, id := range p.Chains {
		named[placement.ChainID(id)] = true
		if v.Chain(placement.ChainID(id)) == nil {
			return nil, fmt.Errorf("chains: there is no chain %q", id)
		}
	}
	var list []placement.ChainID
	visit := func(id placement.ChainID, c *placement.Chain) (more bool) {
		if c != nil && strings.HasPrefix(string(id), p.Prefix) && (len(named) == 0 || named[id]) {
			list = append(list, id)
		}
		return p.Count == 0 || len(list) < p.Count
	}
	if p.Group == "" {
		v.Chains.Ascend("", visit)
	}
	for i := range w.groups[p.Group] {
		if id := chainID(p.Group, i); !visit(id, v.Chain(id)) {
			break
		}
	}
	if len(list) == 0 {
		return nil, errors.New("it selects no chain")
	}
	return list, nil
}

func (w *world) changeLoads(l *SetLoad) error {
	chains, err := w.pickChains(&l.PickChains)
	if err != nil {
		return err
	}
	if l.To != nil {
		for i, load := range w.draw(l.To, len(chains)) {
			w.setLoad(chains[i], load)
		}
		return nil
	}
	for _, id := range chains {
		load, measured := w.loads.values[id]
		if !measured {
			return fmt.Errorf("factor: chain %s has no measured load; give its group a load, or this event a to", id)
		}
		w.setLoad(id, load**l.Factor)
	}
	return nil
}

// sizeOf returns the bytes that a copy of c has on a disk.
func (w *world) sizeOf(c *placement.Chain) int64 {
	if size, ok := w.sizes[c.ID]; ok {
		return size
	}
	return c.SizeBytes()
}

func (w *world) beginGrowth(g *Grow) error {
	chains, err := w.pickChains(&g.PickChains)
	if err != nil {
		return err
	}
	w.measured.pending++
	w.grow(g, chains, w.Clock.Add(g.For.Duration))
	return nil
}

// grow changes the size of chains now, and again until the growth ends.
func (w *world) grow(g *Grow, chains []placement.ChainID, until placement.Time) {
	w.measured.event, w.measured.active = w.Clock, w.Clock
	for _, id := range chains {
		c := w.Machine.View().Chain(id)
		if c == nil || c.Content != nil {
			continue
		}
		w.sizes[id] = int64(min(float64(w.sizeOf(c))*g.Factor+float64(g.By), placement.SizeBytesMax))
		for _, h := range c.Holders {
			if n := w.byID[h.Node]; n != nil && n.up && n.disk[id] == h.Epoch && h.Phase != placement.Dropping {
				w.say(n, w.ready(id, h.Epoch))
			}
		}
	}
	next := w.Clock.Add(g.Every.Duration)
	if g.Every.Duration == 0 || next >= until {
		w.measured.pending--
		return
	}
	w.queue.add(next, func() error {
		w.grow(g, chains, until)
		return nil
	})
}
