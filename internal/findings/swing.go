package findings

import (
	"fmt"
	"slices"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
)

// swingMin is how many chains the scores must have taken from a node, or given it, before that can be a swing.
const swingMin = 4

// Flow is what users' scores have taken from a node or worker within the last hour, and what they have given it.
type Flow struct {
	Place     string // such as "node n1"
	ScoredBy  string // such as "source heat"
	Lost, Got int
	Had       int // the most that it had when it lost one

	Has, Total int // its chains now, and those of all its peers with it
	Peers      int // the nodes, or the workers of its pool

	Wanted    bool // the pushed table still wants chains there
	SameTable bool // the scores have not changed, so only a drain, a failover or the like can have brought chains back
}

// refilled reports whether scores have emptied the node, and then have flooded it or have emptied it again. A bad
// node that is emptied once and recovers does not count, even if it then takes the chains of the next bad one.
func (f Flow) refilled() bool {
	emptied := f.Lost >= swingMin && 2*f.Lost >= f.Had
	return emptied && 2*max(f.Lost, f.Got) > 3*f.Had
}

// piled reports whether scores have given the node most of the chains, and more than twice its share. That is
// no swing if the table has only been obeyed, and has not turned against the node.
func (f Flow) piled() bool {
	if f.Wanted && f.Lost == 0 {
		return false
	}
	return f.Got >= swingMin && 2*f.Got >= f.Has && 2*f.Has > f.Total && f.Has*f.Peers > 2*f.Total
}

// swing finds scores that move chains back and forth, or pile them on one node. Without such scores, it looks for
// other futile moves.
func (r *report) swing() {
	flows := slices.DeleteFunc(slices.Clone(r.Rebalancing.Flows), func(f Flow) bool { return f.SameTable })
	var title, effect string
	if i := slices.IndexFunc(flows, Flow.refilled); i >= 0 {
		f := flows[i]
		title = fmt.Sprintf("The scores of %s make the cluster swing.", f.ScoredBy)
		effect = fmt.Sprintf("emptied and refilled %s. It had up to %s, has lost %s, and has got %s from other low nodes.",
			f.Place, plural.Grouped(f.Had, "chain", "chains"), num(f.Lost), num(f.Got))
	} else if i := slices.IndexFunc(flows, Flow.piled); i >= 0 {
		f := flows[i]
		title = fmt.Sprintf("The scores of %s pile most chains on %s.", f.ScoredBy, f.Place)
		effect = fmt.Sprintf("given it %s. It now has %s of all %s.",
			plural.Grouped(f.Got, "chain", "chains"), num(f.Has), num(f.Total))
	} else {
		r.futileMoves()
		return
	}
	r.add(api.SeverityWarning, "scores-swing", title, "Within the last hour, they have "+effect, r.paceAdvice())
}

// paceAdvice says how to calm the moves that a user's score causes.
func (r *report) paceAdvice() string {
	if share := r.Rebalancing.EvictShare; share > 0 && share <= 0.05 {
		return "Make the scores steadier, or let only a lasting one count: holdfast config set evict_after=10m"
	}
	return "If they follow the load of a node, let them take a few chains at a time: " +
		"holdfast config set evict_share=0.05"
}

// mainScore returns the user's score that has caused many of the rebalancer's moves, or "".
func (b *Rebalancing) mainScore() (scoredBy string) {
	lost, most := 0, 0
	for _, f := range b.Flows {
		lost += f.Lost
		if f.Lost > most {
			most = f.Lost
			scoredBy = f.ScoredBy
		}
	}
	if 3*lost < b.Opened { // load balance may answer each of these moves with one or two of its own
		return ""
	}
	return scoredBy
}
