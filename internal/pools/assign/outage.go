package assign

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

const (
	outageGap   = 90 * time.Second // without a failure, an outage ends; longer than a backoff
	outageBrief = 20 * time.Second // an outage that ends so soon costs no trial move

	// slowestStart is a little above TCP's own connect timeout on Linux. A chain that fails later has crashed.
	slowestStart = 140 * time.Second
)

// A start that waits for a database seems to run until its connect timeout, however soon the broken chains fail. So
// balance widens in two steps, which outlast the timeouts of 30 s and of 60 s.
const (
	proofOfFew = 35 * time.Second // once a moved chain has run for so long, fewMoves more may follow
	proofOfAll = 65 * time.Second // and then all others
	proofLasts = 75 * time.Second // after that; longer than proofOfAll, so that later moves renew the proof in time
	fewMoves   = 7
)

// outage is a series of failures that are neither those of one worker nor those of a scanner. If it has several
// chains, either these are broken, or no chain can start, for example because a database is down. Both look the
// same, so balance moves one working chain to find out (docs/internals/rules.md#w16).
type outage struct {
	chain       placement.ChainID // that has failed last
	last, other placement.Time    // of that failure, and of the last one of another chain
	slowest     time.Duration     // the longest time that a start took to fail
	since       placement.Time    // from when several chains have failed
	firstSeen   placement.Time    // like since, but also set if this leader has inherited the outage

	moves    map[placement.ChainID]*trialMove
	open     int                     // moves whose chain has yet to run for proofOfFew
	allowed  int                     // how many moves may be open, by what the others have shown
	failed   placement.Time          // when a moved chain has failed last
	failedOn []placement.Incarnation // workers that have failed at a trial move, until they run several chains
}

// trialMove is the hand-over of a working chain during a suspected outage.
type trialMove struct {
	to          placement.NodeID
	began       placement.Time
	ran         time.Duration // with its previous owner
	failedAfter time.Duration // the longest time that a start has taken to fail since the move
}

func (o *outage) note(id placement.ChainID, now placement.Time) {
	if now.Sub(o.last) >= outageGap {
		o.slowest = 0
	}
	if !o.suspected(now) {
		o.since = now
	}
	if !o.suspected(now) || o.firstSeen == placement.Never {
		o.firstSeen = now
	}
	if id != o.chain {
		o.other = o.last
	}
	o.chain = id
	o.last = now
}

func (o *outage) suspected(now placement.Time) bool {
	return o.other != placement.Never && now.Sub(o.other) < outageGap
}

// isChronic reports whether the failures have gone on for so long that they are taken for those of broken chains. That
// does not hold while a moved chain fails too.
func (o *outage) isChronic(now placement.Time) bool {
	isOld := o.firstSeen != placement.Never && now.Sub(o.firstSeen) >= placement.CrashMemory
	return isOld && now.Sub(o.failed) >= outageGap
}

// inherit lets a new leader suspect an outage if a chain has just failed on several workers. Balance would
// otherwise stop many chains before the next failures are reported.
func (o *outage) inherit(owner *placement.Owner, now placement.Time) {
	if n := len(owner.Backoffs); n > 1 && now.Sub(owner.Backoffs[n-1].Until) < outageGap {
		o.other = max(o.other, min(now, owner.Backoffs[n-1].Until))
		o.last = max(o.last, o.other)
	}
}

// patience returns how long a chain must run to show that it does not fail as the others do.
func (p *Pool) patience(now placement.Time) time.Duration {
	usual := max(SteadyAfter, 2*p.trials.slowest)
	if !p.outage.suspected(now) {
		return usual
	}
	margin := min(p.outage.slowest/2, 20*time.Second)
	return max(usual, p.outage.slowest+margin)
}

// noteFailedStart records what a chain that w has given up says about an outage.
func (p *Pool) noteFailedStart(v *placement.View, w *worker, o *placement.Owner, now placement.Time) {
	first := p.backoff(o, w.id, o.Since) == placement.Never // before later attempts, the worker may pause
	took := now.Sub(o.Since)
	if len(o.Backoffs) > 0 && took < slowestStart && (first || p.outage.slowest == 0) {
		p.outage.slowest = max(p.outage.slowest, took)
	}
	m := p.outage.moves[o.Chain]
	if m == nil {
		return
	}
	p.outage.failed = now
	p.outage.allowed = 0
	if first && m.failedAfter == 0 && o.Node == m.to && took > m.ran {
		delete(p.outage.moves, o.Chain) // it may have been about to fail anyway
		return
	}
	if first {
		m.failedAfter = max(m.failedAfter, took)
		p.distrust(v, w, now) // so that the next trial move goes to another worker
	}
	if first && o.Node == m.to {
		p.outage.failedOn = append(p.outage.failedOn, w.id)
	}
}

// stopped reports whether a chain has failed after a trial move, and is not yet known to run again.
func (o *outage) stopped(id placement.ChainID) bool {
	m := o.moves[id]
	return m != nil && m.failedAfter > 0
}

// watchMove makes a hand-over a trial move, unless the chain is not known to work.
func (p *Pool) watchMove(o *placement.Owner, to placement.NodeID, now placement.Time) {
	ran := now.Sub(o.Since)
	c := p.index.chains[o.Chain]
	works := c.from == nil && !c.starting && ran >= p.patience(now)
	if !works || !p.outage.suspected(now) || p.outage.stopped(o.Chain) {
		return
	}
	if p.outage.moves == nil {
		p.outage.moves = map[placement.ChainID]*trialMove{}
	}
	p.outage.moves[o.Chain] = &trialMove{to: to, began: now, ran: ran}
	p.outage.open++
}

// settleMoves works out what the trial moves show. A move proves nothing if a moved chain has failed since it began,
// or if it was no longer open when the last worker joined.
func (p *Pool) settleMoves(v *placement.View, now placement.Time) {
	out := &p.outage
	out.failedOn = slices.DeleteFunc(out.failedOn, func(id placement.Incarnation) bool {
		return p.workers[id] == nil || p.workers[id].runs.chains > 1 || !out.suspected(now)
	})
	few := max(proofOfFew, p.patience(now))
	all := max(proofOfAll, few)
	var proof time.Duration
	out.open = 0
	for _, id := range slices.Sorted(maps.Keys(out.moves)) {
		m := out.moves[id]
		o := v.Owner(id)
		switch ran := p.runsFor(o, now); {
		case o == nil || now.Sub(m.began) >= placement.CrashMemory: // or one chain could stop balance for good
			delete(out.moves, id)
		case ran < max(few, m.failedAfter*3/2):
			out.open++
		case o.Node != m.to || m.failedAfter > 0 || ran >= all+proofLasts:
			delete(out.moves, id)
		case m.began > out.failed && o.Since.Add(few) > p.roster.lastJoin:
			proof = max(proof, ran)
		}
	}
	switch {
	case proof < few || slices.ContainsFunc(out.failedOn, p.Takes):
		out.allowed = 1
	case proof < all:
		out.allowed = fewMoves
	default:
		out.allowed = math.MaxInt
	}
}

// runsFor returns for how long a chain has been with its owner, or 0 if it is gone, starting or on its way.
func (p *Pool) runsFor(o *placement.Owner, now placement.Time) time.Duration {
	if o.Vacant() || o.Yielding != "" || p.index.chosen[o.Chain] || p.index.chains[o.Chain].starting {
		return 0
	}
	return now.Sub(o.Since)
}

// MayStop returns how many working chains balance may stop now, given that they might not start again.
func (p *Pool) MayStop(now placement.Time) int {
	switch out := &p.outage; {
	case !out.suspected(now), out.isChronic(now):
		return math.MaxInt
	case now.Sub(out.since) < outageBrief && p.roster.lastJoin < out.since:
		return 0
	default:
		return max(out.allowed-out.open, 0)
	}
}
