package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/scoretable"
	"github.com/holdfast-cluster/holdfast/placement"
)

// pushingEvery says that one seed in so many has pushed scores.
const pushingEvery = 5

// pushing plays the sources of pushed scores.
type pushing struct {
	// rng is nil in a world without them. It is a source of its own, so that the seeds of other worlds keep
	// their histories.
	rng     *rand.Rand
	shares  *rand.Rand                // for evict_share, for the same reason
	last    map[string]*fsm.PutScores // by source
	expired map[*placement.ScoreTable]bool
}

func newPushing(o Options) pushing {
	if o.Seed%pushingEvery != 1 || o.Quiet {
		return pushing{}
	}
	return pushing{
		rng:     rand.New(rand.NewPCG(o.Seed, feature.Steady)),
		shares:  rand.New(rand.NewPCG(o.Seed, feature.Paced)),
		last:    map[string]*fsm.PutScores{},
		expired: map[*placement.ScoreTable]bool{},
	}
}

// push now and then puts, renews or clears the table of one of three sources, or changes evict_after and
// evict_share. Some tables expire in the liveness phase, and some outlast it.
func (w *World) push() {
	p, v := &w.pushing, w.Machine.View()
	if p.rng == nil || v.FeatureLevel < feature.Steady {
		return
	}
	for _, table := range v.Scores {
		if w.Clock >= table.Expires && !p.expired[table] {
			p.expired[table] = true
			w.Faults["scores expired"]++
			w.note("the scores of %s have expired", table.Source)
		}
	}
	source := fmt.Sprint("s", p.rng.IntN(3))
	var kind string
	var body fsm.Body
	switch n := p.rng.IntN(100); {
	case n < 4:
		ttl := []time.Duration{3 * time.Second, 30 * time.Second, 10 * time.Minute, placement.DurationMax}[p.rng.IntN(4)]
		rows := w.drawRows()
		w.note("source %s has %v for %v", source, rows, ttl)
		p.last[source] = fsm.NewPutScores(source, rows, ttl)
		kind, body = "scores pushed", p.last[source]
	case n < 7 && p.last[source] != nil: // it is refused after a clear, and after some restores
		kind, body = "scores renewed", p.last[source].Renewal()
	case n == 7:
		kind, body = "scores cleared", &fsm.ClearScores{Source: source}
	case n == 8:
		config := v.Config
		config.EvictAfter = []time.Duration{0, 0, 5 * time.Second, time.Minute}[p.rng.IntN(4)]
		config.EvictShare = []float64{0, 0, 0.25, 0.5}[p.shares.IntN(4)]
		kind, body = "evict_after changed", fsm.NewPutConfig(config)
	default:
		return
	}
	w.keepError(w.apply(fsm.Op{Actor: "pusher", Reason: "measured", Body: body}))
	if w.Machine.View().Revision != v.Revision {
		w.Faults[kind]++
		w.note("%s (source %s)", kind, source)
	}
}

// drawRows returns a table for all chains, some ids and some labels. It leaves out some nodes and zones, and may
// name chains and zones that do not exist.
func (w *World) drawRows() (rows []placement.ScoreRow) {
	rng := w.pushing.rng
	score := func() placement.Score { return placement.Score(rng.IntN(11)) * placement.ScoreOne / 10 }
	for _, chain := range []string{"*", "app=a", "app=b", string(chainID(1)), string(chainID(2 + rng.IntN(8)))} {
		if rng.IntN(2) == 0 {
			continue
		}
		for _, n := range w.nodes {
			if rng.IntN(3) > 0 {
				rows = append(rows, placement.ScoreRow{Chain: chain, Node: n.id, Score: score()})
			}
		}
		if rng.IntN(2) == 0 {
			rows = append(rows, placement.ScoreRow{Chain: chain, Zone: fmt.Sprint("z", 1+rng.IntN(3)), Score: score()})
		}
	}
	slices.SortFunc(rows, scoretable.Compare)
	return rows
}
