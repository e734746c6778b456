package assign

import (
	"math"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Answers of [Pool.Place] that name no worker. The chain then gets none, and is tried again.
const (
	Pending placement.Incarnation = math.MaxUint64 - iota // the scorer has not answered yet
	Refused                                               // it refuses all admitted workers
)

// AdviceLasts is for how long an answer of the scorer counts.
const AdviceLasts = 2 * time.Second

// WhyPending is the reason why a chain gets no owner while the answer is [Pending].
const WhyPending = "the scorer is choosing its owner"

const whyRefused = "the scorer refuses each worker that could take it"

// scored returns the scorer's choice among the admitted workers with room. If no scorer is asked, it returns
// otherwise, which is one of them, or nil if there is none.
func (p *Pool) scored(state *placement.Chain, c *chain, admit func(*worker) bool, otherwise *worker) *worker {
	if otherwise == nil || p.Place == nil || !p.state.Policy().Scored {
		return otherwise
	}
	suits := func(id placement.Incarnation) bool { return p.suits(p.workers[id], c) && admit(p.workers[id]) }
	switch id := p.Place(state, suits); {
	case id == Pending:
		p.whyUnplaced = WhyPending
	case id == Refused:
		p.whyUnplaced = whyRefused
	case suits(id):
		return p.workers[id]
	default:
		return otherwise
	}
	return nil
}

// retryUnplaced returns when to try a chain again for which no worker was chosen. retry may be Never.
func (p *Pool) retryUnplaced(retry, now placement.Time) placement.Time {
	switch later := now.Add(AdviceLasts); {
	case p.whyUnplaced == WhyPending:
		return now + 1
	case p.whyUnplaced != "" && (retry == placement.Never || later < retry):
		return later
	}
	return retry
}
