package sim

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// node is a simulated machine. What it does with its copies is decided by the real Diff.
type node struct {
	w        *World
	id       placement.NodeID
	zone     string
	hardware hardware
	instance int
	process  int
	up       bool
	cut      bool          // off the network
	deaf     bool          // it answers no probes, although its own calls reach the leader
	skew     time.Duration // by how much its clock is wrong
	disk     []holder.Copy
	pulls    []pull
	view     *fsm.View // what it knows of the state; may lag
	orders   map[holder.Copy]time.Time
	wrong    map[holder.Copy]bool // copies on the disk that are reported, and have other bytes

	inventoried run              // for which it has sent an inventory
	listed      placement.Time   // when it made its last regular listing
	tasked      []placement.Task // in its last view
	left        bool             // a task has ended since its last inventory, and has left a copy behind
	seen        *fsm.View        // the view that asked for nothing
	idle        placement.Time   // until when nothing happens by time alone

	troubles
	guessed, yielded time.Time // when it last handed the lead to any voter, and when it last tried at all

	service   service
	lingering *service              // of an earlier process that still runs, and only renews its lease
	ended     placement.Incarnation // of an earlier process on the same disk, 0 = not known

	slow  time.Duration // how long pulls take in a script; 0 = a second
	fails bool          // pulls fail, in a script
	holds bool          // reports are held back, in a script
}

// run is one process of a node in one lineage.
type run struct {
	lineage     string
	incarnation placement.Incarnation
}

func newNode(w *World, i int) *node {
	n := &node{w: w, id: placement.NodeID(fmt.Sprintf("n%d", i+1)), hardware: w.hardware(), wrong: map[holder.Copy]bool{}}
	if n.service.runs = w.serves && w.rng.IntN(5) > 0; n.service.runs {
		n.service.slow = clockError * w.rng.Float64()
	}
	if w.zones > 0 {
		n.zone = fmt.Sprintf("z%d", i%w.zones+1)
	}
	return n
}

// start starts the process on the disk that is there.
func (n *node) start() {
	n.up, n.process, n.pulls = true, n.process+1, nil
	n.view, n.seen, n.orders = n.w.Machine.View(), nil, map[holder.Copy]time.Time{}
	n.tasked = nil
	n.service.restart()
	if n.process > 1 && n.w.chance("node changed", 3) {
		n.changeHardware()
	}
	if n.w.chance("node's clock wrong", 3) {
		n.skew = time.Duration(n.w.rng.IntN(48)-24) * time.Hour
	}
	n.w.note("start %s", n.id)
}

// crash ends the process. The disk stays, and reports that it has sent still arrive.
func (n *node) crash() {
	n.w.note("crash %s", n.id)
	n.up = false
	n.pulls = nil
	if m := n.view.Node(n.id); m != nil && m.Process == n.name() && !n.w.chance("end of a process not proven", 2) {
		n.ended = m.Incarnation
	}
}

// restartBeside starts a new process while the old one goes on, as if the volume had moved to another machine.
func (n *node) restartBeside() {
	ended := n.ended
	n.lingering = new(n.service)
	n.crash()
	n.ended = ended
	n.start()
}

// wipe replaces the disk by an empty one.
func (n *node) wipe() {
	n.w.note("wipe %s", n.id)
	for _, c := range n.disk {
		chain := n.w.Machine.View().Chain(c.Chain)
		existing := c.SizeBytes >= existingMin
		other := chain == nil || c.SHA256 != chain.SHA256()
		// The state may count on the copy later, by what was reported of it. Without a hash, no proof stops that.
		counted := chain == nil || existing && (other || c.SHA256 == "") || other && n.w.undoing.rng != nil
		if counted || n.hasDoubted(c) || !n.w.elsewhere(chain, n) {
			n.w.lostDisks[c.Chain] = true
			n.w.givenUp[c.Chain] = n.w.givenUp[c.Chain] || existing
		}
	}
	n.disk, n.instance, n.ended = nil, n.instance+1, 0
}

// hasDoubted reports whether the state lists a content on the node as doubted. A chain that is created again with the
// same id adopts such a content, even from a dead node.
func (n *node) hasDoubted(c holder.Copy) (isDoubted bool) {
	n.w.Machine.View().UnlistedCopies(n.id, func(s fsm.UnlistedCopy) bool {
		isDoubted = s.Doubted && s.Chain == c.Chain && s.SHA256 != "" && s.SHA256 == c.SHA256
		return !isDoubted
	})
	return isDoubted
}

func (n *node) reachable() bool { return n.up && !n.cut }

// has reports whether a copy with that hash is on the disk. Without a hash, a copy that
// this cluster did not make does not count.
func (n *node) has(id placement.ChainID, sha string) bool {
	return slices.ContainsFunc(n.disk, func(c holder.Copy) bool {
		return c.Chain == id && c.SHA256 == sha && (sha != "" || !c.Foreign) && !n.wrong[c]
	})
}

// work does what the node does in one tick. If a view asked for nothing, the node does
// not look at it again until a timer is due.
func (n *node) work() error {
	if !n.up {
		return nil
	}
	w := n.w
	if n.reachable() {
		if err := n.announce(); err != nil {
			return err
		}
		if !w.chance("view stale", 4) {
			n.view = w.Machine.View()
		}
	}
	m := n.view.Node(n.id)
	if m == nil || m.Process != n.name() {
		return nil
	}
	if n.seen != nil && n.seen.Revision == n.view.Revision && n.seen.Lineage == n.view.Lineage && w.now < n.idle {
		return nil
	}
	n.seen, n.idle = n.view, n.listed.Add(time.Minute)
	d := n.tasks()
	n.noteEndedTasks(d)
	n.pull(d)
	plan := holder.Diff(d, n.disk, n.wall())
	if err := n.drop(plan.Drops); err != nil {
		return err
	}
	if err := n.prove(d, plan.Proofs); err != nil {
		return err
	}
	n.begin(plan.Pulls)
	regular := w.now.Sub(n.listed) >= time.Minute
	if regular {
		n.listed = w.now
	}
	switch run := (run{d.Lineage, d.Incarnation}); {
	case n.inventoried != run, d.WantInventory, regular && (n.left || n.hasOrphan(d)):
		n.inventoried = run
		n.left = false
		n.send(d, true, n.listing())
	case len(plan.Reports) > 0 && !w.chance("node busy", 2):
		n.send(d, false, plan.Reports)
	}
	if len(plan.Reports)+len(plan.Drops)+len(plan.Proofs)+len(n.pulls) > 0 || !plan.Next.IsZero() || d.WantInventory {
		n.seen = nil
	}
	return nil
}

// prove removes the copies whose successor has the same bytes, and keeps the others. If a
// successor does not answer, it is asked again later.
func (n *node) prove(d placement.Tasks, proofs []holder.Proof) error {
	var kept []placement.ReportItem
	for _, p := range proofs {
		next := n.w.node(p.Successor.Node)
		switch {
		case !n.wrong[p.Copy] && !(n.reachable() && next.reachable()):
		case n.wrong[p.Copy] || next.has(p.Chain, p.SHA256):
			if err := n.drop([]holder.Copy{p.Copy}); err != nil {
				return err
			}
		default:
			n.w.Faults["wrong successor"]++
			kept = append(kept, placement.ReportItem{Chain: p.Chain, Epoch: p.Epoch, Phase: placement.ReportKept, SHA256: p.SHA256, Successor: p.Successor.Node})
		}
	}
	if len(kept) > 0 {
		n.send(d, false, kept)
	}
	return nil
}

// drop removes copies from the disk. It checks on the disks themselves, not in the state,
// that none of them was the last one.
func (n *node) drop(drops []holder.Copy) error {
	w := n.w
	for _, c := range drops {
		w.note("%s removes its copy of %s of epoch %d", n.id, c.Chain, c.Epoch)
		n.disk = slices.DeleteFunc(n.disk, func(x holder.Copy) bool { return x == c })
		if n.wrong[c] {
			delete(n.wrong, c)
			continue
		}
		if err := w.keepsExisting(n, c); err != nil {
			return err
		}
		if err := w.keepsNewest(n, c); err != nil {
			return err
		}
		v := w.Machine.View()
		chain := v.Chain(c.Chain)
		if chain == nil || !chain.EverReady || chain.SHA256() != c.SHA256 || w.excused(chain) {
			continue
		}
		if w.wasPurged(n, c) { // it may have been the last copy (docs/internals/rules.md#s1)
			w.lostDisks[c.Chain] = w.gone(chain)
			continue
		}
		if tomb, deleted := v.Tombstone(c.Chain); deleted && c.Epoch <= tomb.Epoch {
			continue // it belonged to a deleted chain of that name
		}
		if w.deletedIn(n.view.Lineage, c) { // the same, and the node has not heard of the restore since
			w.lostDisks[c.Chain] = w.gone(chain)
			continue
		}
		if chain.Content == nil && w.emptyReady() {
			continue // it has no bytes, and the others are on no disk
		}
		if !slices.ContainsFunc(w.nodes, func(o *node) bool { return o.has(c.Chain, c.SHA256) }) {
			return fmt.Errorf("never-last: node %s was told to remove the last copy of chain %s that is on any disk", n.id, c.Chain)
		}
	}
	return nil
}

func (n *node) instanceName() string { return string(n.id) + "-" + strconv.Itoa(n.instance) }

func (n *node) name() string { return fmt.Sprintf("%s-%d-%d", n.id, n.instance, n.process) }

// wall returns the time on the clock of the node, which the grace of drops is measured with.
func (n *node) wall() time.Time { return n.w.start.Add(n.w.Elapsed() + n.skew) }

// announce commits the process's start until the state knows it.
func (n *node) announce() error {
	v := n.w.Machine.View()
	if m := v.Node(n.id); m != nil && m.Process == n.name() && (!n.w.hasGoals() || m.State == placement.NodeLeft || n.announcement().RecordedIn(m)) {
		return nil
	}
	op := fsm.Op{Actor: string(n.id), Reason: "start", Body: n.announcement()}
	if n.w.Judged {
		n.w.leader.Flush() // it may be the last attempt
		if m := n.w.Machine.View().Node(n.id); m != nil && m.Process != n.name() {
			n.w.Verdicts["process superseded"]++
			n.w.leader.Announce(m, op)
			return n.w.failed
		}
	}
	return n.w.apply(op)
}

// changeRole now and then restarts a node with a runner in place of the built-in store, or the other way round. That
// process ends before it lists anything, as when an operator corrects a wrong flag.
func (w *World) changeRole() {
	v := w.Machine.View()
	if w.Seed%8 < 6 || w.Quiet || w.Judged || v.FeatureLevel < feature.Unheard {
		return
	}
	n, odds := w.nodes[w.roles.IntN(len(w.nodes))], 200
	v.UnlistedCopies(n.id, func(s fsm.UnlistedCopy) bool {
		if s.Doubted { // the role matters most for such a copy
			odds = 2
		}
		return true
	})
	if !n.reachable() || v.Node(n.id) == nil || w.roles.IntN(odds) > 0 {
		return
	}
	n.crash()
	n.start()
	a := n.announcement()
	a.Process += "-other"
	var other placement.Capabilities
	if !w.emptyReady() {
		other = placement.Capabilities{{Key: placement.CapabilityEmptyCopies, Text: "ready"}}
	}
	a.SetCapabilities(other)
	w.Faults["role changed"]++
	w.note("%s starts in another role", n.id)
	w.keepError(w.apply(fsm.Op{Actor: string(n.id), Reason: "start", Body: a}))
}

// tasks returns what the state asks, as a node's holder loop sees it. The grace of a
// drop counts from when the node first saw the order.
func (n *node) tasks() placement.Tasks {
	tasks := n.view.Tasks(n.id)
	for i := range tasks.List {
		t := &tasks.List[i]
		if t.Phase != placement.Dropping {
			continue
		}
		order := holder.Copy{Chain: t.Chain, Epoch: t.Epoch}
		if _, seen := n.orders[order]; !seen {
			n.orders[order] = n.wall()
		}
		t.DropAfter = n.orders[order].Add(tasks.DropGrace)
	}
	return tasks
}

// store puts a copy on the disk, once.
func (n *node) store(c holder.Copy) {
	n.disk = slices.DeleteFunc(n.disk, func(x holder.Copy) bool {
		return x.Chain == c.Chain && x.Epoch == c.Epoch && x.SHA256 == c.SHA256
	})
	n.disk = append(n.disk, c)
}
