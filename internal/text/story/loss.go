package story

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// copiesMax limits the copies that are looked at for all failures of one story.
const copiesMax = 200_000

// loss is what the failure of some nodes has cost.
type loss struct {
	chains names // that had a copy on one of them
	last   names // of those, the ones that had no live copy left
}

func newLoss() *loss { return &loss{chains: names{}, last: names{}} }

func (l *loss) words(nodes int) string {
	if len(l.chains) == 0 {
		return "no chain lost a copy"
	}
	var some, last string
	if n := len(l.chains) - len(l.last); n > 0 {
		some = count(n, "chain") + either(nodes == 1, " lost a copy", " lost one or more copies")
	}
	if len(l.last) > 0 {
		last = l.last.list() + " lost " + either(len(l.last) == 1, "its", "their") + " last live copy"
	}
	return join(last, some)
}

// rewound is an earlier state: the present one, and what was different then. nil = it did not exist.
type rewound struct {
	view   *fsm.View
	chains map[placement.ChainID]*placement.Chain
	nodes  map[placement.NodeID]*placement.Node
	on     map[placement.NodeID][]*placement.Chain // every value that chains has had, by holder
	seen   int                                     // copies
}

func newRewound(v *fsm.View) *rewound {
	return &rewound{
		view:   v,
		chains: map[placement.ChainID]*placement.Chain{},
		nodes:  map[placement.NodeID]*placement.Node{},
		on:     map[placement.NodeID][]*placement.Chain{},
	}
}

func (p *rewound) undoChains(e *fsm.Entry) {
	for _, c := range slices.Backward(e.Chains) {
		p.chains[c.ID] = c.Was
		if c.Was == nil {
			continue
		}
		for i := range c.Was.Holders {
			node := c.Was.Holders[i].Node
			p.on[node] = append(p.on[node], c.Was)
		}
	}
}

func (p *rewound) undoNodes(e *fsm.Entry) {
	for _, n := range slices.Backward(e.Nodes) {
		p.nodes[n.ID] = n.Was
	}
}

func (p *rewound) alive(id placement.NodeID) bool {
	n, changed := p.nodes[id]
	if !changed {
		n = p.view.Node(id)
	}
	return n != nil && n.State == placement.NodeAlive
}

// losses returns what each node that failed in e held. The chains must be as before e, and the nodes as
// after it.
func (p *rewound) losses(e *fsm.Entry) map[placement.NodeID]*loss {
	if len(e.Nodes) == 0 {
		return nil
	}
	all := map[placement.NodeID]*loss{}
	for _, r := range Records(e) {
		if r.failed() {
			all[r.Decision.To] = p.lossOf(r.Decision.To)
		}
	}
	return all
}

// lossOf returns nil if there are too many copies to look at.
func (p *rewound) lossOf(node placement.NodeID) *loss {
	p.seen += p.view.Usage(node).Ready + len(p.on[node])
	if p.seen > copiesMax {
		return nil
	}
	l := newLoss()
	p.view.ChainsOn(node, func(c *placement.Chain, _ *placement.Holder) bool {
		if _, changed := p.chains[c.ID]; !changed {
			p.charge(l, node, c)
		}
		return true
	})
	for _, c := range p.on[node] {
		if p.chains[c.ID] == c {
			p.charge(l, node, c)
		}
	}
	return l
}

// charge adds c to the loss if the node had a complete copy of it.
func (p *rewound) charge(l *loss, node placement.NodeID, c *placement.Chain) {
	var held, others bool
	for i := range c.Holders {
		switch h := &c.Holders[i]; {
		case h.Phase != placement.Ready || h.Lost:
		case h.Node == node:
			held = true
		case p.alive(h.Node):
			others = true
		}
	}
	if held {
		l.chains.add(string(c.ID))
	}
	if held && !others {
		l.last.add(string(c.ID))
	}
}
