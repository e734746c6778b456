package findings

import (
	"cmp"
	"fmt"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
)

// Some repeated moves are normal while a cluster settles. They are a finding once the last hour has so
// many of them, and they are such a share of the rebalancer's moves.
const (
	repeatedMin        = 8
	repeatedPercentMin = 40
)

// builtInScorer is the name of the default scorer in [api.ClusterStatus].
const builtInScorer = "built-in"

// Rebalancing is what the rebalancer has done in the last hour.
type Rebalancing struct {
	Opened   int    // moves
	Repeated int    // those of copies that it had moved shortly before
	Example  string // a chain with a repeated move
	Measured bool   // some chains with copies have measured loads

	Flows      []Flow
	EvictShare float64 // as in the configuration; 0 means 1
}

// futileMoves finds a rebalancer that keeps moving the copies that it has just placed.
func (r *report) futileMoves() {
	b := r.Rebalancing
	if b.Repeated < repeatedMin || 100*b.Repeated < repeatedPercentMin*b.Opened {
		return
	}
	cause := fmt.Sprintf("%s of its %s moves in the last hour took a copy that it had placed itself "+
		"less than 6 hours before, such as one of %s.", num(b.Repeated), num(b.Opened), b.Example)
	const damp = "raise cooldown, hysteresis_gap or return_ban_cooldowns."
	advice, trail := "", " To see its moves: holdfast decisions --chain "+b.Example
	switch scoredBy := b.mainScore(); {
	case scoredBy != "":
		cause += " Many were for the scores of " + scoredBy + "."
		advice = r.paceAdvice()
		trail = ""
	case r.leadersScorer() != builtInScorer:
		advice = "Make the scorer's answers steadier, or " + damp
	case b.Measured:
		advice = "To make copies follow a slower average of the measured loads, raise load_half_life."
	default:
		advice = "Change the declared weights less often, or " + damp
	}
	f := r.add(api.SeverityWarning, "moves-futile", "The rebalancer keeps moving the same copies.", cause, advice+trail)
	f.Chain = api.NullString(b.Example)
}

// leadersScorer returns the name of the scorer that places the chains. If that is not known, it assumes
// that the leader has the answering node's scorer, or else the default.
func (in *Input) leadersScorer() string {
	s := in.Status
	leader := s.Node
	if s.Leader != nil {
		leader = s.Leader.Node
	}
	return cmp.Or(s.Scorers[leader], s.Scorers[s.Node], builtInScorer)
}

// lastHour returns a sentence about the moves of the last hour, or "" if none is known.
func (in *Input) lastHour() string {
	churn := in.Status.LastHour
	if churn == nil || churn.Moves == 0 {
		return ""
	}
	return fmt.Sprintf("In the last hour: %s, %s.", plural.Grouped(churn.Moves, "move", "moves"), Bytes(churn.Bytes))
}
