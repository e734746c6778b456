package holder

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/erasure"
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
// A copy is removed only in one of three cases, and only if [erasure.Allowed] agrees:
//   - Its task is dropping under its epoch, and the grace period is over.
//   - A discard names its epoch, and no task does.
//   - It is superseded, and its chain's task is ready, settled and held in the current
//     version. A task without content supersedes no earlier copy with a hash.
//
// So a copy that the tasks say to keep stays, and a foreign one is removed only by a discard
// (docs/internals/rules.md#s38). A copy without a task waits until the state adopts or discards it. If at most
// one other copy is left, Diff returns a proof or a "kept" report instead of the drop.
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
		task, copies := *tasks[id], copiesOf(held, id)
		p.task(task, keep[id], copies, now)
		if d.EmptyReady && mustRecordCommit(task, keep[id], copies) {
			p.pullLocal(task)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(discards)) {
		p.discards(tasks[id], discards[id], keep[id], copiesOf(held, id))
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
	p.discards(task, discards, keep, copies)
	p.keeps(keep, copies)
}

func (p *Plan) task(task placement.Task, keep []placement.Kept, copies []Copy, now time.Time) {
	switch task.Phase {
	case placement.Pulling:
		p.pulling(task, copies)
	case placement.Ready:
		p.ready(task, keep, copies)
	case placement.Dropping:
		p.dropping(task, keep, copies, now)
	}
}

// keeps reports the copies that are to be kept, but are gone.
func (p *Plan) keeps(keep []placement.Kept, copies []Copy) {
	for _, k := range keep {
		if k.Epoch != 0 && keptAs(k, copies) < 0 {
			p.report(Copy{Chain: k.Chain, Epoch: k.Epoch, SHA256: k.SHA256}, placement.ReportLost)
		}
	}
}

// keptAs returns the index of the copy that k means among those of its chain, or -1. The state may not know
// under which epoch the node has the bytes.
func keptAs(k placement.Kept, copies []Copy) int {
	found := -1
	for i, c := range copies {
		switch {
		case c.foreign() || c.SHA256 != k.SHA256:
		case c.Epoch == k.Epoch:
			return i
		case c.SHA256 != "":
			found = i
		}
	}
	return found
}

// kept reports whether c is to be kept. copies are all of its chain.
func (c Copy) kept(keep []placement.Kept, copies []Copy) bool {
	return slices.ContainsFunc(keep, func(k placement.Kept) bool {
		i := keptAs(k, copies)
		return i >= 0 && copies[i] == c
	})
}

// erasable returns the copies of a chain that may be erased. known returns what the order says about one.
func erasable(copies []Copy, keep []placement.Kept, known func(Copy) erasure.Facts) (list []Copy) {
	for _, c := range copies {
		facts := known(c)
		facts.Kept = facts.Kept || c.kept(keep, copies)
		facts.Unproven = facts.Unproven || c.foreign()
		if erasure.Allowed(facts) {
			list = append(list, c)
		}
	}
	return list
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
		p.pullLocal(task)
	}
	old := erasable(copies, keep, func(c Copy) erasure.Facts {
		return erasure.Facts{Unproven: c.forgottenBy(&task), Obsolete: task.Settled && superseded(task, c)}
	})
	p.Drops = append(p.Drops, old...)
}

// pullLocal adds a pull that uses the bytes that are here already.
func (p *Plan) pullLocal(task placement.Task) {
	task.Adopt = true
	p.Pulls = append(p.Pulls, task)
}

// mustRecordCommit reports whether the current copy is an upload that would look failed after a loss of the logs. The
// usual sign of a commit is that the older contents are gone. If one is kept, a pull records the upload's version
// instead (docs/internals/rules.md#s30). Bytes that were uploaded again stay staged: with their version, they would
// rank below an upload that failed in between.
//
// Only the built-in store can record a commit. Callers know it by [placement.Tasks.EmptyReady].
func mustRecordCommit(task placement.Task, keep []placement.Kept, copies []Copy) bool {
	if task.Phase != placement.Ready || !task.Settled || task.Content == nil {
		return false
	}
	upload := current(task, copies)
	if upload == nil || upload.foreign() || !upload.Staged || upload.Base >= task.Content.Version {
		return false
	}
	return slices.ContainsFunc(copies, func(c Copy) bool {
		return c.Epoch == task.Epoch && superseded(task, c) && c.kept(keep, copies)
	})
}

func (p *Plan) dropping(task placement.Task, keep []placement.Kept, copies []Copy, now time.Time) {
	own := erasable(copies, keep, func(c Copy) erasure.Facts {
		unknown := task.Content == nil && c.SHA256 != "" // the state has to decide about these bytes first
		return erasure.Facts{Unproven: unknown, Obsolete: c.Epoch == task.Epoch}
	})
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
// gone. A task of the same epoch contradicts a discard, and the copy then stays. Another cluster may have used
// that epoch for other bytes, though.
func (p *Plan) discards(task *placement.Task, discards []placement.Discard, keep []placement.Kept, held []Copy) {
	for _, d := range discards {
		assigned := task != nil && task.Epoch == d.Epoch
		if assigned && !d.Foreign {
			continue
		}
		copies := erasable(held, keep, func(c Copy) erasure.Facts {
			return erasure.Facts{
				Kept:     assigned && c.SHA256 == task.SHA256(),
				Released: c.Epoch == d.Epoch && c.foreign() == d.Foreign,
			}
		})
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
	item.Origin = c.Origin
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
// of the same epoch can, until the content has moved past their base.
func superseded(task placement.Task, c Copy) bool {
	switch {
	case c.Epoch != task.Epoch:
		return c.Epoch < task.Epoch
	case c.SHA256 == task.SHA256():
		return false
	case c.Staged:
		return task.Content != nil && task.Content.Version > c.Base
	}
	return true
}

// forgottenBy reports whether c is an earlier content of a chain that has none now. The state has to decide about it.
// Its epoch may be the higher one, if a cluster that has lost its logs made it.
func (c Copy) forgottenBy(task *placement.Task) bool {
	return task.Phase == placement.Ready && task.Content == nil && c.SHA256 != "" && c.Epoch != task.Epoch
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

// named reports whether the state keeps c, and knows its epoch.
func (c Copy) named(keep []placement.Kept) bool {
	return !c.foreign() && slices.Contains(keep, placement.Kept{Chain: c.Chain, Epoch: c.Epoch, SHA256: c.SHA256})
}
