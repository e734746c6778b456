package story

import (
	"iter"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

const (
	chainsMax = 100             // that a happening lists
	together  = 2 * time.Second // records of one sort are told as one unless they pause for so long
)

// event is a happening that is being put together.
type event struct {
	kind, severity     string
	title, detail, tag string
	at, until          time.Time
	ongoing            bool
	nodes, chains      names
	pool               placement.PoolID
	global             bool // it may concern any chain
	restore            bool // it has replaced the state
	inert              bool // no decision follows from it
	effects            []*event
}

func newEvent(kind string, at time.Time) *event {
	return &event{kind: kind, at: at, until: at, nodes: names{}, chains: names{}}
}

// teller turns entries into events.
type teller struct {
	view    *fsm.View
	entries []entry   // oldest first
	cut     time.Time // see reader
	events  []*event  // without those that are effects of others
}

// Tell returns what happened in a period. Its cost is limited, however long the history is.
func Tell(in *Input) *api.Story {
	r := read(in)
	slices.Reverse(r.entries)
	t := &teller{view: in.View, entries: r.entries, cut: r.cut}
	t.acts()
	t.restores(in.Since, in.Until)
	t.outages()
	t.nodes()
	t.elections()
	t.restarts()
	t.workers()
	t.quarantines()
	sortByTime(t.events)
	t.decisions()
	sortByTime(t.events)

	out := &api.Story{Episodes: []api.Episode{}, Revision: uint64(in.View.Revision), Gaps: r.gaps}
	if !r.cut.IsZero() {
		out.Cut = new(r.cut.UTC())
	}
	for _, e := range slices.Backward(t.events) {
		out.Episodes = append(out.Episodes, e.episode())
	}
	return out
}

func sortByTime(all []*event) {
	slices.SortStableFunc(all, func(a, b *event) int { return a.at.Compare(b.at) })
}

// records visits the accepted records of some kinds, oldest first.
func (t *teller) records(kinds ...placement.Kind) iter.Seq2[entry, Record] {
	return func(yield func(entry, Record) bool) {
		for _, e := range t.entries {
			for _, r := range Records(e.Entry) {
				wanted := r.Verdict == placement.Accepted && slices.Contains(kinds, r.Decision.Kind)
				if wanted && !yield(e, r) {
					return
				}
			}
		}
	}
}

// add adds an event, as an effect of cause unless that is nil.
func (t *teller) add(e, cause *event) {
	if cause == nil {
		t.events = append(t.events, e)
	} else {
		cause.effects = append(cause.effects, e)
	}
}

// counted names what an event concerns. The number is a lower limit if its beginning was not read.
func (t *teller) counted(e *event, ids names, noun string) string {
	if e.at.Sub(t.cut) < together {
		return "At least " + count(len(ids), noun)
	}
	return ids.nameOrCount(noun)
}

func (e *event) episode() api.Episode {
	out := api.Episode{Happening: e.happening(), Effects: []api.Happening{}}
	sortByTime(e.effects)
	for _, effect := range e.effects {
		out.Effects = append(out.Effects, effect.happening())
	}
	return out
}

func (e *event) happening() api.Happening {
	out := api.Happening{
		Kind: e.kind, Severity: api.NullString(e.severity), Time: e.at.UTC(),
		Title: e.title, Detail: e.detail, Tag: e.tag, Pool: api.NullString(e.pool),
		Nodes: e.nodes.sorted(), Chains: slices.Clone(e.chains.sorted()[:min(len(e.chains), chainsMax)]),
	}
	if !e.ongoing {
		out.Until = new(e.until.UTC())
	}
	return out
}
