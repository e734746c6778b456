package holder

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Plan is what to do on a node, and what to report.
type Plan struct {
	Pulls   []placement.Task       // to start, the oldest epoch first
	Drops   []Copy                 // to remove, by chain
	Proofs  []Proof                // to remove after a proof, by chain
	Reports []placement.ReportItem // of tasks by chain, then of discards
	Next    time.Time              // when the plan will change without a new event; zero = never
}

// Proof is a copy that may be removed only after its successor has proved that it has the
// same bytes.
type Proof struct {
	Copy
	Successor placement.Source
}

// Diff compares what the state wants of this node with the copies it holds.
//
// A copy is removed only by one of three rules:
//   - Its task is dropping under its epoch, and the grace period is over.
//   - A discard names its epoch, and no task does.
//   - It is superseded, and its chain's task is ready, settled and held in the current
//     version.
//
// None of them applies to a copy that the tasks say to keep (docs/internals/rules.md#s29).
// Every other copy is kept, too. A copy without a task waits until the state adopts or discards
// it. A foreign copy is removed only by a discard. If at most one other copy is left, Diff
// returns a proof or a "kept" report instead of the drop.
func Diff(d placement.Tasks, held []Copy, now time.Time) Plan {
	held = slices.SortedFunc(slices.Values(held), compareCopies)
	tasks, discards := map[placement.ChainID]*placement.Task{}, map[placement.ChainID][]placement.Discard{}
	for i := range d.List {
		tasks[d.List[i].Chain] = &d.List[i]
	}
	for _, x := range d.Discard {
		discards[x.Chain] = append(discards[x.Chain], x)
	}
	keep := keptByChain(d.Keep)
	var p Plan
	for _, id := range slices.Sorted(maps.Keys(tasks)) {
		p.task(*tasks[id], keep[id], copiesOf(held, id), now)
	}
	for _, id := range slices.Sorted(maps.Keys(discards)) {
		p.discards(tasks[id], discards[id], unkept(copiesOf(held, id), keep[id]))
	}
	for _, id := range slices.Sorted(maps.Keys(keep)) {
		p.keeps(keep[id], copiesOf(held, id))
	}
	p.sort()
	return p
}

// compare adds the work and the reports of one chain. A nil task means that the node has
// none; copies are sorted.
func (p *Plan) compare(task *placement.Task, discards []placement.Discard, keep []placement.Kept, copies []Copy, now time.Time) {
	if task != nil {
		p.task(*task, keep, copies, now)
	}
	p.discards(task, discards, unkept(copies, keep))
	p.keeps(keep, copies)
}

func (p *Plan) task(task placement.Task, keep []placement.Kept, copies []Copy, now time.Time) {
	switch task.Phase {
	case placement.Pulling:
		p.pulling(task, copies)
	case placement.Ready:
		p.ready(task, keep, copies)
	case placement.Dropping:
		p.dropping(task, unkept(copies, keep), now)
	}
}

// keeps reports the copies that are to be kept, but are gone.
func (p *Plan) keeps(keep []placement.Kept, copies []Copy) {
	for _, k := range keep {
		if !slices.ContainsFunc(copies, func(c Copy) bool { return c.kept(keep) && c.Epoch == k.Epoch && c.SHA256 == k.SHA256 }) {
			p.report(Copy{Chain: k.Chain, Epoch: k.Epoch, SHA256: k.SHA256}, placement.ReportLost)
		}
	}
}

// kept reports whether c is one of the copies to keep.
func (c Copy) kept(keep []placement.Kept) bool {
	return !c.foreign() && slices.Contains(keep, placement.Kept{Chain: c.Chain, Epoch: c.Epoch, SHA256: c.SHA256})
}

// unkept returns the copies that need not be kept.
func unkept(copies []Copy, keep []placement.Kept) []Copy {
	if len(keep) == 0 {
		return copies
	}
	return slices.DeleteFunc(slices.Clone(copies), func(c Copy) bool { return c.kept(keep) })
}

func keptByChain(all []placement.Kept) map[placement.ChainID][]placement.Kept {
	byChain := map[placement.ChainID][]placement.Kept{}
	for _, k := range all {
		byChain[k.Chain] = append(byChain[k.Chain], k)
	}
	return byChain
}

// sort orders the plan and removes duplicates.
func (p *Plan) sort() {
	slices.SortStableFunc(p.Pulls, func(a, b placement.Task) int { return cmp.Compare(a.Epoch, b.Epoch) })
	slices.SortFunc(p.Drops, compareCopies)
	p.Drops = slices.Compact(p.Drops)
	slices.SortFunc(p.Proofs, func(a, b Proof) int { return compareCopies(a.Copy, b.Copy) })
	p.Proofs = slices.Compact(p.Proofs)
}

func (p *Plan) pulling(task placement.Task, copies []Copy) {
	if c := current(task, copies); c != nil && !c.foreign() {
		p.report(*c, placement.ReportReady)
		return
	}
	// A copy is never made from nothing (docs/internals/rules.md#s1). Local bytes under another
	// epoch will do: an adopted copy gets a new epoch, and may be the last one.
	local := slices.ContainsFunc(copies, func(c Copy) bool { return c.SHA256 == task.SHA256() })
	if local || len(task.Sources) > 0 || task.First && task.Content == nil {
		p.Pulls = append(p.Pulls, task)
	}
}

func (p *Plan) ready(task placement.Task, keep []placement.Kept, copies []Copy) {
	now := current(task, copies)
	if now == nil {
		p.report(Copy{Chain: task.Chain, Epoch: task.Epoch, SHA256: task.SHA256()}, placement.ReportLost)
		return
	}
	if now.foreign() { // two clusters used the same epoch, so the inventory alone made it ready
		task.Adopt = true
		p.Pulls = append(p.Pulls, task)
	}
	for _, c := range copies {
		if task.Settled && superseded(task, c) && !c.kept(keep) {
			p.Drops = append(p.Drops, c)
		}
	}
}

func (p *Plan) dropping(task placement.Task, copies []Copy, now time.Time) {
	own := ofEpoch(copies, task.Epoch, false)
	if task.Content == nil { // the state does not know these bytes, and has to decide about them first
		own = slices.DeleteFunc(own, func(c Copy) bool { return c.SHA256 != "" })
	}
	switch {
	case len(own) == 0:
		p.report(Copy{Chain: task.Chain, Epoch: task.Epoch}, placement.ReportDropped)
	case task.DropAfter.IsZero():
	case now.Before(task.DropAfter):
		if p.Next.IsZero() || task.DropAfter.Before(p.Next) {
			p.Next = task.DropAfter
		}
	case task.Prove:
		p.dropProved(own, task.SHA256(), task.Successors)
	default:
		p.Drops = append(p.Drops, own...)
	}
}

// ofEpoch returns the copies of an epoch: either those that this cluster made, or the
// foreign ones.
func ofEpoch(copies []Copy, epoch placement.Epoch, foreign bool) []Copy {
	return slices.DeleteFunc(slices.Clone(copies), func(c Copy) bool { return c.Epoch != epoch || c.foreign() != foreign })
}

// dropProved drops copies of one epoch. If one of them has the current content, none is
// dropped before a successor has proved that it has that content. Without a successor, that
// copy is reported as kept.
func (p *Plan) dropProved(copies []Copy, sha string, successors []placement.Source) {
	i := slices.IndexFunc(copies, func(c Copy) bool { return c.SHA256 == sha && sha != "" })
	switch {
	case i < 0:
		p.Drops = append(p.Drops, copies...)
	case len(successors) == 0:
		p.report(copies[i], placement.ReportKept)
	default:
		p.Proofs = append(p.Proofs, Proof{copies[i], successors[0]})
	}
}

// discards drops the copies that the state refused to adopt, and reports those that are
// gone. A task of the same epoch contradicts a discard; the copy then stays.
func (p *Plan) discards(task *placement.Task, discards []placement.Discard, held []Copy) {
	for _, d := range discards {
		if task != nil && task.Epoch == d.Epoch {
			continue
		}
		copies := ofEpoch(held, d.Epoch, d.Foreign)
		switch {
		case len(copies) == 0:
			p.report(Copy{Chain: d.Chain, Epoch: d.Epoch, Foreign: d.Foreign}, placement.ReportDropped)
		case d.Successor.Node != "":
			p.dropProved(copies, d.SHA256, []placement.Source{d.Successor})
		default:
			p.Drops = append(p.Drops, copies...)
		}
	}
}

func (p *Plan) report(c Copy, phase placement.ReportPhase) {
	p.Reports = append(p.Reports, itemOf(c, phase))
}

func itemOf(c Copy, phase placement.ReportPhase) placement.ReportItem {
	return placement.ReportItem{Chain: c.Chain, Epoch: c.Epoch, Phase: phase, SHA256: c.SHA256, SizeBytes: c.SizeBytes, Foreign: c.foreign(), Staged: c.Staged}
}

// Item returns c as an item of an inventory.
func (c Copy) Item() placement.ReportItem {
	item := itemOf(c, placement.ReportReady)
	if item.Version = c.Version; c.Staged {
		item.Version = c.Base
	}
	return item
}

// current returns the copy with the epoch and content of the task, or nil.
func current(task placement.Task, copies []Copy) *Copy {
	i := slices.IndexFunc(copies, func(c Copy) bool { return c.Epoch == task.Epoch && c.SHA256 == task.SHA256() })
	if i < 0 {
		return nil
	}
	return &copies[i]
}

// superseded reports whether c is not the task's current copy and can never become it. A
// copy of an older epoch cannot, since the state compares epochs for equality. Staged bytes
// of the same epoch can, until the content has moved past their base. Foreign copies are
// never superseded (docs/internals/rules.md#s1).
func superseded(task placement.Task, c Copy) bool {
	switch {
	case c.foreign():
		return false
	case c.Epoch != task.Epoch:
		return c.Epoch < task.Epoch
	case c.SHA256 == task.SHA256():
		return false
	case c.Staged:
		return task.Content != nil && task.Content.Version > c.Base
	}
	return true
}

// copiesOf returns the copies of one chain. sorted is sorted by chain.
func copiesOf(sorted []Copy, chain placement.ChainID) []Copy {
	at := func(id placement.ChainID, after int) int {
		i, _ := slices.BinarySearchFunc(sorted, id, func(c Copy, id placement.ChainID) int {
			return cmp.Or(cmp.Compare(c.Chain, id), after)
		})
		return i
	}
	return sorted[at(chain, 1):at(chain, -1)]
}
