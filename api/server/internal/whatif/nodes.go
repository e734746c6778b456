package whatif

import (
	"cmp"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/reconcile"
	"github.com/holdfast-cluster/holdfast/placement"
)

// step is the least time that a node needs for a task and its report.
const step = 100 * time.Millisecond

// task is a copy that a node makes or drops or, with a token, a chain that it gives back.
type task struct {
	chain placement.ChainID
	node  placement.NodeID
	epoch placement.Epoch
	phase placement.Phase
	token placement.Token
}

type timedTask struct {
	task
	done placement.Time // when the node reports it
	ends placement.Time // when it would be done if it were not part of a wave
}

// nodes plays the nodes that are alive. Each receives one copy after the other, and sends so, too.
//
// In a large cluster a pass for each copy would take too long. There, the pulls that begin together
// are a wave: all end after their mean duration, which uses the budgets for as long.
type nodes struct {
	waves              bool
	stranded           stranded
	bandwidth          int64
	seen               placement.Revision // 0 = none
	tasks              []timedTask
	known              map[task]bool
	receiving, sending map[placement.NodeID]placement.Time // until when
}

func newNodes(bandwidth int64, waves bool, stranded stranded) *nodes {
	return &nodes{
		waves: waves, stranded: stranded, bandwidth: bandwidth, known: map[task]bool{},
		receiving: map[placement.NodeID]placement.Time{}, sending: map[placement.NodeID]placement.Time{},
	}
}

// follow begins the tasks that are new in v.
func (w *nodes) follow(v *fsm.View, now placement.Time) {
	old := len(w.tasks)
	changed := func(id placement.ChainID) { w.begin(v, id, now) }
	if w.seen == 0 || !v.Touched(w.seen, changed, func(placement.NodeID) {}) {
		v.Chains.Ascend("", func(id placement.ChainID, _ *placement.Chain) bool {
			changed(id)
			return true
		})
	}
	w.seen = v.Revision
	if w.waves {
		makeWave(w.tasks[old:], now)
	}
}

// makeWave lets the pulls among the tasks end together.
func makeWave(tasks []timedTask, now placement.Time) {
	sum, pulls := 0.0, 0.0
	for i := range tasks {
		if tasks[i].phase == placement.Pulling {
			sum, pulls = sum+float64(tasks[i].ends.Sub(now)), pulls+1
		}
	}
	for i := range tasks {
		if tasks[i].phase == placement.Pulling {
			tasks[i].done = rounded(now, time.Duration(sum/pulls))
		}
	}
}

// begin begins the new tasks about one chain.
func (w *nodes) begin(v *fsm.View, id placement.ChainID, now placement.Time) {
	if w.stranded[id] {
		return
	}
	add := func(t task, takes func() time.Duration) {
		if !w.known[t] && alive(v.Node(t.node)) {
			ends := rounded(now, takes())
			w.known[t], w.tasks = true, append(w.tasks, timedTask{t, ends, ends})
		}
	}
	if o := v.Owner(id); !o.Vacant() && o.Yielding != "" {
		add(task{chain: id, node: o.Node, token: o.Token}, func() time.Duration { return 0 })
	}
	c := v.Chain(id)
	for i := 0; c != nil && i < len(c.Holders); i++ {
		h := &c.Holders[i]
		switch t := (task{chain: id, node: h.Node, epoch: h.Epoch, phase: h.Phase}); h.Phase {
		case placement.Pulling:
			add(t, func() time.Duration { return w.transfer(v, c, h, now) })
		case placement.Dropping:
			add(t, func() time.Duration { return h.Since.Add(v.Config.DropGrace).Sub(now) })
		default:
		}
	}
}

// transfer queues a pull at its target and its source, and returns how long it takes from now.
func (w *nodes) transfer(v *fsm.View, c *placement.Chain, h *placement.Holder, now placement.Time) time.Duration {
	if needsNoSource(v, c, h) {
		return 0
	}
	left := sizeOf(c)
	if m := moveTo(c, h); m != nil {
		left = max(left-m.BytesDone, 0)
	}
	takes := time.Duration(min(float64(left)/float64(w.bandwidth), horizon.Seconds()) * float64(time.Second))
	queue := func(busy map[placement.NodeID]placement.Time, node placement.NodeID) placement.Time {
		busy[node] = min(max(busy[node], now).Add(takes), now.Add(2*horizon))
		return busy[node]
	}
	return max(queue(w.receiving, h.Node), queue(w.sending, cmp.Or(h.Source, h.Node))).Sub(now)
}

// needsNoSource reports whether h is the first copy of c, is being uploaded, is being adopted, or is filled by
// a primary that is no holder.
func needsNoSource(v *fsm.View, c *placement.Chain, h *placement.Holder) bool {
	return h.Source == "" && (!c.EverReady || c.AwaitsContent || v.HasUnlisted(h.Node, c.ID) ||
		c.Spec.Acks != nil && !v.Owner(c.ID).Vacant())
}

// rounded returns when a task ends that takes d, give or take an eighth. Tasks of similar length
// end together, and need only one pass.
func rounded(now placement.Time, d time.Duration) placement.Time {
	d = max(d, step)
	grid := step
	for grid*8 <= d {
		grid *= 2
	}
	return placement.Time(time.Duration(now.Add(d)).Round(grid))
}

func moveTo(c *placement.Chain, h *placement.Holder) *placement.Move {
	if i := slices.IndexFunc(c.Moves, func(m placement.Move) bool { return m.To == h.Node && m.ToEpoch == h.Epoch }); i >= 0 {
		return &c.Moves[i]
	}
	return nil
}

// next returns when the next report is due, or Never. Other reports wait for the end of a wave.
func (w *nodes) next() placement.Time {
	next, wave := placement.Never, placement.Never
	for i := range w.tasks {
		t := &w.tasks[i]
		if next = reconcile.Earlier(next, t.done); w.waves && t.phase == placement.Pulling {
			wave = reconcile.Earlier(wave, t.done)
		}
	}
	return cmp.Or(wave, next)
}

// ending is the end of a task.
type ending struct {
	cause placement.Cause // of its move; "" = it has none
	at    placement.Time
}

// finish returns what the nodes report now, and the tasks that have ended.
func (w *nodes) finish(v *fsm.View, now placement.Time) (bodies []fsm.Body, ended []ending) {
	var all reports
	var released []fsm.Release
	w.tasks = slices.DeleteFunc(w.tasks, func(t timedTask) bool {
		if t.token != 0 {
			if t.done > now {
				return false
			}
			released, ended = append(released, fsm.Release{Chain: t.chain, Token: t.token}), append(ended, ending{placement.CauseOwner, now})
		} else if item, cause, wanted := t.report(v, now); wanted {
			if item.Phase != "" {
				all.add(v, t.node, item)
			}
			if t.done > now {
				return false
			}
			ended = append(ended, ending{cause, t.ends})
		}
		delete(w.known, t.task)
		return true
	})
	for part := range slices.Chunk(released, fsm.ItemsMax) {
		all.bodies = append(all.bodies, &fsm.ReleaseOwners{Items: part})
	}
	return all.bodies, ended
}

// report returns what the node says about its copy now, if anything, and the cause of its move.
// wanted is false if the task was called off, or cannot be done.
func (t *timedTask) report(v *fsm.View, now placement.Time) (item placement.ReportItem, cause placement.Cause, wanted bool) {
	c := v.Chain(t.chain)
	h := c.Holder(t.node)
	if h == nil || h.Epoch != t.epoch || h.Phase != t.phase {
		return item, "", false
	}
	m := moveTo(c, h)
	if r := c.Rebalance(); r != nil && r.From == t.node {
		m = r
	}
	if m != nil {
		cause = m.Cause
	}
	switch {
	case t.done > now:
		if t.phase == placement.Pulling && m != nil && m.Deadline != placement.Never && m.Deadline <= now {
			// Any count will do that is so near the end that the copy does not look slow.
			done := max(m.BytesDone+1, m.BytesTotal, v.SizeOf(c))
			item = placement.ReportItem{Chain: c.ID, Epoch: h.Epoch, Phase: placement.ReportPulling, BytesDone: done}
		}
		return item, cause, true
	case t.phase == placement.Dropping:
		return placement.ReportItem{Chain: c.ID, Epoch: h.Epoch, Phase: placement.ReportDropped}, cmp.Or(cause, placement.CauseExcess), true
	}
	return readyItem(c, h), cause, needsNoSource(v, c, h) || v.LiveCount(c) > 0
}
