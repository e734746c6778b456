package story

import (
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// changesMax limits the changes that one pass over the history reads.
const changesMax = 20_000

// Input selects a part of a node's history.
type Input struct {
	View         *fsm.View
	Walk         func(fsm.Walk)
	Since, Until time.Time // zero: no limit
}

// entry is an entry of the history.
type entry struct {
	*fsm.Entry
	losses map[placement.NodeID]*loss // of the nodes that failed, as far as that is known
	brief  bool                       // the entries around it were not read, so its decisions are not told
}

// reader reads entries, newest first.
type reader struct {
	*Input
	entries []entry
	oldest  *fsm.Entry // that was passed
	past    *rewound   // the state before oldest; nil: not known
	gaps    []api.Gap
	cut     time.Time // decisions before it were not read; zero: all were
}

// read reads the newest decisions of the period. Failures and acts reach back further, because the
// decisions that follow from one may be very many.
func read(in *Input) *reader {
	r := &reader{Input: in, past: newRewound(in.View), gaps: []api.Gap{}}
	if r.pass(fsm.Walk{}) {
		return r
	}
	r.past = nil
	if !in.Until.IsZero() && r.pass(fsm.Walk{Until: in.Until}) {
		return r
	}
	r.cut = r.oldest.Wall
	r.pass(fsm.Walk{Until: in.Until, Kind: fsm.ChangedNodes | fsm.ChangedActs})
	return r
}

// pass reads on, and reports whether it has reached the beginning of the period.
func (r *reader) pass(w fsm.Walk) bool {
	changes := 0
	next := r.View.Index + 1
	if r.oldest != nil {
		next = r.oldest.Index
		w.Below = r.oldest.Base + 1
	}
	w.Since = r.Since
	w.Entry = func(e *fsm.Entry) bool {
		if e.Index < next {
			r.add(e)
			changes += e.Changes()
		}
		return changes < changesMax
	}
	w.Gap = func(g fsm.Gap) bool { return g.Until >= next || r.addGap(g) }
	r.Walk(w)
	return changes < changesMax
}

func (r *reader) add(e *fsm.Entry) {
	r.oldest = e
	wanted := r.Until.IsZero() || !e.Wall.After(r.Until)
	one := entry{Entry: e, brief: !r.cut.IsZero()}
	if r.past != nil {
		r.past.undoChains(e)
		if wanted {
			one.losses = r.past.losses(e)
		}
		r.past.undoNodes(e)
	}
	if wanted {
		r.entries = append(r.entries, one)
	}
}

// addGap reports whether the history before a gap is that of this cluster.
func (r *reader) addGap(g fsm.Gap) bool {
	r.past = nil
	imported := g.Base < r.View.Imported() && g.Revision >= r.View.Imported()
	switch {
	case imported || g.Began.IsZero():
		r.gaps = append(r.gaps, api.Gap{Until: g.Ended})
	case !g.LineageChanged:
		r.gaps = append(r.gaps, api.Gap{After: &g.Began, Until: g.Ended})
	}
	return !imported
}
