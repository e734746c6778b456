package simulator

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/pulls"
	"github.com/holdfast-cluster/holdfast/placement"
)

// node is a simulated machine: a disk, a link, and slots to pull with.
type node struct {
	id          placement.NodeID
	self        *placement.Node // what it announces
	group       *NodeGroup
	bandwidth   float64 // bytes per second of one pull
	disk        map[placement.ChainID]placement.Epoch
	up          bool
	life        int // how often it started or crashed
	incarnation placement.Incarnation

	drops   map[placement.ChainID]placement.Epoch // scheduled
	pulls   map[placement.ChainID]*pull
	waiting []*pull // for a slot, in order
	running []*pull
	reports []placement.ReportItem // to be committed
}

// pull is a copy that is being made, or waits for a slot.
type pull struct {
	chain placement.ChainID
	epoch placement.Epoch
	cause placement.Cause
	size  int64
	ended bool
	done  int64 // bytes that were copied before it was interrupted
	begun placement.Time
	took  time.Duration // how long it takes from then
}

// bytesAt returns how many bytes a running pull has copied.
func (p *pull) bytesAt(now placement.Time) int64 {
	return p.done + int64(float64(p.size-p.done)*min(float64(now.Sub(p.begun))/float64(p.took), 1))
}

// Times and sizes of what nodes do.
const (
	pullOverhead  = 50 * time.Millisecond // to find the source and begin
	pullRetry     = 5 * time.Second       // when no source answers
	unlistedRetry = time.Minute           // until copies without a verdict are reported again
)

// later calls do at a time, unless the node has crashed by then.
func (w *world) later(n *node, at placement.Time, do func() error) {
	life := n.life
	w.queue.add(max(at, w.Clock), func() error {
		if n.life != life {
			return nil
		}
		return do()
	})
}

// boot starts the process on the disk that is there, and reports it.
func (w *world) boot(n *node) error {
	n.up = true
	n.life++
	body := fsm.NewAnnounce(n.self)
	body.Process, body.Role, body.FeatureLevel = fmt.Sprintf("%s-%d", n.id, n.life), placement.RoleServer, fsm.Level
	results, err := w.Do(fsm.Op{Actor: string(n.id), Reason: "start", Body: body})
	if err != nil {
		return err
	}
	n.incarnation = results[0].Incarnation
	return w.inventory(n)
}

// crash ends the process. The disk stays.
func (n *node) crash() {
	n.up, n.reports = false, nil
	n.waiting = nil
	n.running = nil
	n.drops, n.pulls = map[placement.ChainID]placement.Epoch{}, map[placement.ChainID]*pull{}
	n.life++
}

// inventory reports the complete list of what the disk holds.
func (w *world) inventory(n *node) error {
	var items []placement.ReportItem
	for _, id := range slices.Sorted(maps.Keys(n.disk)) {
		items = append(items, w.ready(id, n.disk[id]))
	}
	results, err := w.Do(w.Report(n.id, true, items)...)
	for _, r := range results {
		w.judged(n, r.Copies)
	}
	return err
}

// judged acts on the verdicts about copies that the state does not list. One that
// is adopted comes back as an assignment.
func (w *world) judged(n *node, copies []fsm.CopyAnswer) {
	waiting := false
	for _, c := range copies {
		if c.Verdict == fsm.CopyDiscard {
			w.dropAt(n, c.Chain, c.Epoch, w.Clock)
		}
		waiting = waiting || c.Verdict == fsm.CopyWait
	}
	if waiting {
		w.later(n, w.Clock.Add(unlistedRetry), func() error { return w.inventory(n) })
	}
}

// ready returns the report of a copy that is on a disk.
func (w *world) ready(id placement.ChainID, epoch placement.Epoch) placement.ReportItem {
	item := placement.ReportItem{Chain: id, Epoch: epoch, Phase: placement.ReportReady}
	if c := w.Machine.View().Chain(id); c != nil {
		item.SHA256, item.SizeBytes = c.SHA256(), w.sizeOf(c)
	}
	return item
}

// say reports something with the leader's next pass.
func (w *world) say(n *node, item placement.ReportItem) {
	if len(n.reports) == 0 {
		w.reports = append(w.reports, n)
	}
	n.reports = append(n.reports, item)
	w.planBy(w.Clock)
}

// commitReports commits the time and what nodes have reported.
func (w *world) commitReports() error {
	var ops []fsm.Op
	from := w.reports
	w.reports = nil
	for _, n := range from {
		ops = append(ops, w.Report(n.id, false, n.reports)...)
		n.reports = nil
	}
	_, err := w.Do(ops...)
	return err
}

// instruct begins what the state asks of a node for a chain, and ends what it no
// longer asks. c and h are nil if the chain, or its copy on the node, is gone.
func (w *world) instruct(n *node, id placement.ChainID, c *placement.Chain, h *placement.Holder) {
	p := n.pulls[id]
	if p != nil && (h == nil || h.Epoch != p.epoch || h.Phase != placement.Pulling) {
		w.endPull(n, p)
		p = nil
	}
	switch {
	case h == nil || !n.up:
	case h.Phase == placement.Pulling && p == nil:
		w.beginPull(n, c, h.Epoch)
	case h.Phase == placement.Pulling && p.cause != causeOf(c, n.id): // the move has become a repair
		p.cause = causeOf(c, n.id)
		slices.SortFunc(n.waiting, inQueueOrder)
		w.fillSlots(n)
	case h.Phase == placement.Dropping:
		w.dropAt(n, id, h.Epoch, h.Since.Add(w.Machine.View().Config.DropGrace))
	}
}

// causeOf returns why a copy of c is made on a node.
func causeOf(c *placement.Chain, node placement.NodeID) placement.Cause {
	if i := slices.IndexFunc(c.Moves, func(m placement.Move) bool { return m.To == node }); i >= 0 {
		return c.Moves[i].Cause
	}
	return ""
}

func inQueueOrder(a, b *pull) int {
	return cmp.Compare(pulls.Rank(a.cause, a.epoch), pulls.Rank(b.cause, b.epoch))
}

// beginPull makes a copy as soon as there is a slot. One that is on the disk
// already is reported at once.
func (w *world) beginPull(n *node, c *placement.Chain, epoch placement.Epoch) {
	p := &pull{chain: c.ID, epoch: epoch, cause: causeOf(c, n.id), size: w.sizeOf(c)}
	if _, present := n.disk[c.ID]; present {
		w.pulled(n, p)
		return
	}
	n.enqueue(p)
	w.fillSlots(n)
}

func (n *node) enqueue(p *pull) {
	n.pulls[p.chain] = p
	i, _ := slices.BinarySearchFunc(n.waiting, p, inQueueOrder)
	n.waiting = slices.Insert(n.waiting, i, p)
}

// fillSlots starts waiting pulls by the rules of a real node.
func (w *world) fillSlots(n *node) {
	for len(n.waiting) > 0 {
		p, slots := n.waiting[0], pulls.Slots{Max: w.scenario.Pulls}
		for _, running := range n.running {
			slots.Add(running.cause, running.size)
		}
		if slots.Interrupts(p.cause) {
			w.interruptBalance(n)
			continue
		}
		if !slots.Admit(p.cause) {
			return
		}
		n.waiting = n.waiting[1:]
		n.running = append(n.running, p)
		jitter := 0.9 + 0.2*w.rng.Float64()
		p.begun = w.Clock
		p.took = pullOverhead + time.Duration(float64(p.size-p.done)/n.bandwidth*jitter*float64(time.Second))
		w.continuePull(n, p, w.Clock.Add(p.took))
	}
}

// interruptBalance puts the rebalancer's running pulls back into the queue.
func (w *world) interruptBalance(n *node) {
	n.running = slices.DeleteFunc(n.running, func(p *pull) bool {
		if p.cause != placement.CauseBalance {
			return false
		}
		p.ended = true
		n.enqueue(&pull{chain: p.chain, epoch: p.epoch, cause: p.cause, size: p.size, done: p.bytesAt(w.Clock)})
		return true
	})
}

// continuePull returns to a pull when it is done, or earlier to report progress
// before its deadline.
func (w *world) continuePull(n *node, p *pull, at placement.Time) {
	at = min(at, w.Clock.Add(w.Machine.View().Config.MoveDeadline/4))
	w.later(n, at, func() error {
		switch {
		case p.ended:
		case w.Clock.Sub(p.begun) < p.took:
			w.say(n, placement.ReportItem{
				Chain: p.chain, Epoch: p.epoch, Phase: placement.ReportPulling, BytesDone: p.bytesAt(w.Clock), BytesTotal: p.size,
			})
			w.continuePull(n, p, p.begun.Add(p.took))
		case !w.hasSource(n, p.chain):
			w.continuePull(n, p, w.Clock.Add(pullRetry))
		default:
			w.pulled(n, p)
		}
		return nil
	})
}

// hasSource reports whether the bytes can be had: a first copy is made from
// nothing, every other from a live one.
func (w *world) hasSource(n *node, id placement.ChainID) bool {
	v := w.Machine.View()
	c := v.Chain(id)
	if c == nil || !c.EverReady {
		return c != nil
	}
	for i := range c.Holders {
		if h := &c.Holders[i]; h.Node != n.id && v.Live(c, h) && w.byID[h.Node].up {
			return true
		}
	}
	return false
}

// pulled puts the copy on the disk and reports it.
func (w *world) pulled(n *node, p *pull) {
	n.disk[p.chain] = p.epoch
	w.say(n, w.ready(p.chain, p.epoch))
	w.endPull(n, p)
}

// endPull gives the pull's slot to the next one.
func (w *world) endPull(n *node, p *pull) {
	p.ended = true
	delete(n.pulls, p.chain)
	is := func(other *pull) bool { return other == p }
	n.running = slices.DeleteFunc(n.running, is)
	n.waiting = slices.DeleteFunc(n.waiting, is)
	w.fillSlots(n)
}

// dropAt deletes a copy at a time, and reports it.
func (w *world) dropAt(n *node, chain placement.ChainID, epoch placement.Epoch, at placement.Time) {
	if old, ok := n.drops[chain]; ok && old == epoch {
		return
	}
	n.drops[chain] = epoch
	w.later(n, at, func() error {
		if n.drops[chain] == epoch {
			delete(n.drops, chain)
		}
		if held, ok := n.disk[chain]; ok && held <= epoch {
			delete(n.disk, chain)
		}
		w.say(n, placement.ReportItem{Chain: chain, Epoch: epoch, Phase: placement.ReportDropped})
		return nil
	})
}
