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
}

// refilled reports whether the node has been emptied and refilled. A bad node that is emptied once and recovers does
// not count: scores must also have sent it the chains of others, or have emptied it again.
func (f Flow) refilled() bool {
	emptied := f.Lost >= swingMin && 2*f.Lost >= f.Had
	return emptied && (2*f.Got >= max(f.Had, f.Lost) || 2*f.Lost >= 3*f.Had)
}

// piled reports whether scores have given the node most of the chains, and more than twice its share.
func (f Flow) piled() bool {
	return f.Got >= swingMin && 2*f.Got >= f.Has && 2*f.Has > f.Total && f.Has*f.Peers > 2*f.Total
}

// swing finds scores that move chains back and forth, or pile them on one node. Without such scores, it looks for
// other futile moves.
func (r *report) swing() {
	flows := r.Rebalancing.Flows
	var f Flow
	var effect string
	if i := slices.IndexFunc(flows, Flow.piled); i >= 0 {
		f = flows[i]
		effect = fmt.Sprintf("they have given %s to %s, which now has %s of all %s.",
			plural.Grouped(f.Got, "chain", "chains"), f.Place, num(f.Has), num(f.Total))
	} else if i := slices.IndexFunc(flows, Flow.refilled); i >= 0 {
		f = flows[i]
		effect = fmt.Sprintf("they have emptied and refilled %s: it has lost %s, although it never had more than %s "+
			"at a time.", f.Place, plural.Grouped(f.Lost, "chain", "chains"), num(f.Had))
		if f.Lost <= f.Had {
			effect = fmt.Sprintf("they have taken %s of its %s chains from %s, and have given it %s.",
				num(f.Lost), num(f.Had), f.Place, num(f.Got))
		}
	} else {
		r.futileMoves()
		return
	}
	r.add(api.SeverityWarning, "scores-swing", fmt.Sprintf("The scores of %s make the cluster swing.", f.ScoredBy),
		"Within the last hour, "+effect+" That happens when scores follow the load of a node.", r.paceAdvice())
}

// paceAdvice says how to calm the moves that a user's score causes.
func (r *report) paceAdvice() string {
	if share := r.Rebalancing.EvictShare; share > 0 && share <= 0.05 {
		return "Make the scores steadier, or let only a lasting one count: holdfast config set evict_after=10m"
	}
	return "To take only a few chains from a node at a time: holdfast config set evict_share=0.05"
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
