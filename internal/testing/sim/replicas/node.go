package replicas

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/lessor"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/origin"
	"github.com/holdfast-cluster/holdfast/internal/replicas/steps"
	"github.com/holdfast-cluster/holdfast/placement"
)

// trouble is what can be wrong with a node for a while.
type trouble int

const (
	off       trouble = iota
	cut               // from the leader
	unplugged         // its servers reach no others
	lagging           // its replicas get nothing
	hanging           // its adapter ends no step
	frozen            // its agent does nothing, and its servers go on
	stale             // it learns nothing from the log
	unheard           // its agent reaches no other agents directly
	troubles
)

var (
	errStep = errors.New("the step has failed")
	errPort = errors.New("address already in use")
)

// node is a machine.
type node struct {
	w     *World
	id    placement.NodeID
	disk  int
	run   int
	until [troubles]time.Duration

	runs     kind
	features holder.Features      // of its adapter
	files    []holder.Copy        // if it has none
	origins  origin.Record        // of the files in a built-in store
	clusters []string             // the ids in its data directory, the present one first
	waited   map[holder.Copy]uint // how often in a row it has found a copy that lingers
	tasks    []placement.Task     // of its last turn
	left     bool                 // a task has ended, and has left a file
	listAt   time.Duration        // when it next looks for files that need a verdict

	servers []*server
	view    *fsm.View
	set     *steps.Set // nil = the process does not run
	copies  map[*steps.Copy]*driven
	used    map[placement.ChainID]placement.Token // the last token that it has taken or given back
	lease   time.Duration                         // when it ends
	renewed time.Duration
	reports time.Duration // when it may report again
}

// driven is what the driver keeps beside a copy.
type driven struct {
	own      steps.Ownership
	step     *holder.Step // that runs
	ordered  *fsm.View    // the state that step is based on
	timeout  time.Duration
	wake     time.Duration
	standing *placement.Standing
	extended time.Duration // until when members have renewed the lease of own
}

func (n *node) has(t trouble) bool { return n.w.now < n.until[t] }
func (n *node) reachable() bool    { return n.acts() && !n.has(cut) && !n.w.leaderless() }
func (n *node) acts() bool         { return n.set != nil && !n.has(frozen) }
func (n *node) name() string       { return fmt.Sprintf("%s-%d", n.id, n.run) }
func (n *node) instance() string   { return fmt.Sprintf("%s-disk-%d", n.id, n.disk) }

func (n *node) server(r holder.Replica) *server {
	for _, s := range n.servers {
		if s.Replica == r {
			return s
		}
	}
	return nil
}

// incarnation returns that of the process in a state, or 0.
func (n *node) incarnation(v *fsm.View) placement.Incarnation {
	if m := v.Node(n.id); n.set != nil && m != nil && m.Process == n.name() {
		return m.Incarnation
	}
	return 0
}

// stop ends the process and its servers.
func (n *node) stop() {
	n.set, n.copies, n.lease = nil, nil, 0
	for _, s := range n.servers {
		s.restart()
		s.bound = ""
	}
}

// start starts a process, which has the state that the last one had.
func (n *node) start() {
	var held []holder.Replica
	for _, s := range n.servers {
		held = append(held, s.Replica)
	}
	n.run++
	n.waited = map[holder.Copy]uint{}
	n.set, n.copies, n.used = steps.NewSet(n.id, held), map[*steps.Copy]*driven{}, map[placement.ChainID]placement.Token{}
	n.set.Features = n.features
	n.set.Started = n.w.now
	n.w.note("%s starts", n.id)
}

// work is one step of the machine.
func (n *node) work() {
	w := n.w
	if n.set == nil && !n.has(off) {
		n.start()
	}
	if n.set == nil {
		return
	}
	for _, s := range n.servers {
		// With acks, the seals alone must fence the writes of a frozen node.
		if s.serving() && w.now >= s.promised() && (!n.has(frozen) || s.step.Acks == 0) {
			w.note("the supervisor kills the server of %s on %s", s.Chain, n.id) // docs/internals/rules.md#r8
			s.restart()
		}
		if s.role == holder.RolePrimary {
			s.lead()
		}
	}
	if n.has(frozen) {
		return
	}
	news := n.reachable() && n.talk()
	if n.runs != database {
		if w.now%steps.Tick == 0 {
			n.holdFiles()
		}
		return
	}
	news = n.finishSteps() || news
	process := n.incarnation(n.view)
	if news || w.now%steps.Tick == 0 {
		n.set.See(n.view, process)
		n.keep(process)
		news = true
	}
	for _, c := range n.set.Copies() {
		if d := n.driven(c); news || w.now >= d.wake {
			n.advance(c, d)
		}
	}
	if news && n.reachable() && w.now >= n.reports {
		if r, due := n.set.Report(); due {
			n.reports = w.now + steps.Tick
			w.send(string(n.id), (*fsm.Report)(&r))
		}
	}
}

// talk announces the process, follows the log, renews the lease and passes the standings on. It reports whether
// the node has learnt something.
func (n *node) talk() (news bool) {
	w, v := n.w, n.w.Machine.View()
	process := n.incarnation(v)
	if process == 0 {
		n.announce()
		return false
	}
	renews := !n.has(stale) && w.now >= n.renewed+v.LeaseTTL()/5
	if renews || !n.has(stale) && !w.chance(3) {
		news, n.view = n.view.Revision != v.Revision, v
	}
	if renews {
		if ttl, err := w.Leases.Record(lessor.Renewal{Node: n.id, Incarnation: process}); err == nil {
			w.Leases.Confirm(process, w.Clock)
			n.renewed, n.lease, news = w.now, w.now+ttl*9/10-step, true
		}
	}
	if !w.chance(3) {
		heard := heard{process: process}
		for _, c := range n.set.Copies() {
			if s := n.driven(c).standing; s != nil {
				heard.standings = append(heard.standings, *s)
				heard.standings[len(heard.standings)-1].Heard = w.Clock
			}
		}
		w.heard[n.id] = heard
	}
	return news
}

// announce commits the start of the process. If its name is taken by a disk that is gone, an operator removes that.
func (n *node) announce() {
	var can placement.Capabilities
	if n.runs == database {
		can = placement.Capabilities{{Key: placement.CapabilityAdapter, Text: "yes"}}
	}
	if n.runs == stored {
		can = placement.Capabilities{{Key: placement.CapabilityEmptyCopies, Text: "ready"}}
	}
	a := fsm.NewAnnounce(&placement.Node{
		ID: n.id, Instance: n.instance(), Process: n.name(), Role: placement.RoleServer, FeatureLevel: fsm.Level,
		Capabilities: append(can, placement.Capability{Key: placement.CapabilityOwner, Text: "yes"}),
		Labels:       placement.Labels{{Key: "runs", Value: string(n.runs)}},
	})
	if n.w.now%time.Second == 0 && !n.supersede(a) && n.w.command(a).Code == placement.NodeIDTaken {
		n.w.command(&fsm.RemoveNode{Node: n.id, AllowDataLoss: true})
	}
}

func (n *node) driven(c *steps.Copy) *driven {
	if n.copies[c] == nil {
		n.copies[c] = new(driven)
	}
	return n.copies[c]
}

// keep begins and ends the calls of Own, as package keeper does, and repeats releases.
func (n *node) keep(process placement.Incarnation) {
	for _, c := range n.set.Copies() {
		d, o := n.driven(c), n.view.Owner(c.Chain)
		// As in package nodesession, the lease of a new incarnation does not cover the chains of the last one.
		gone := o.Vacant() || o.Token != d.own.Token || (process != 0 && o.Incarnation != process)
		if d.own.Token != 0 && (gone || n.w.now >= max(n.lease, d.extended)) {
			d.own = steps.Ownership{}
		} else if d.own.Token != 0 {
			d.own.Yield, d.own.Until = o.Yielding != "", max(n.lease, d.extended)
		}
	}
	n.view.OwnedOn(n.id).Ascend("", func(id placement.ChainID, _ struct{}) bool {
		o, c := n.view.Owner(id), n.set.Of(id)
		switch acts := func(c *steps.Copy) bool { return n.driven(c).own.Token == o.Token }; {
		case o.Incarnation != process || slices.ContainsFunc(n.set.Copies(), acts):
		case o.Token <= n.used[id] || o.Yielding != "" || c == nil:
			n.release(id, o.Token, false)
		case n.w.now < n.lease:
			n.used[id], n.driven(c).own = o.Token, steps.Ownership{Token: o.Token, Until: n.lease}
			n.driven(c).extended = 0
		}
		return true
	})
}

func (n *node) release(id placement.ChainID, token placement.Token, failed bool) {
	if n.used[id] = token; n.reachable() {
		n.w.send(string(n.id), &fsm.ReleaseOwners{Items: []fsm.Release{{Chain: id, Token: token, Failed: failed}}})
	}
}

// advance does what a copy needs now.
func (n *node) advance(c *steps.Copy, d *driven) {
	a := c.Advance(steps.Input{Now: n.w.now, Own: d.own})
	d.wake, d.standing = a.Wake, a.Standing
	if a.GiveBack {
		n.w.note("%s gives %s back: %v", n.id, c.Chain, a.Cause)
		n.release(c.Chain, d.own.Token, a.Cause != nil)
		d.own, d.wake = steps.Ownership{}, 0
	}
	if a.Ask != nil {
		n.ask(c, a.Ask)
	}
	if s := n.server(c.Replica); s != nil && d.own.Token != 0 {
		s.claim = claim{d.own.Token, d.own.Until}
	}
	if a.Cancel {
		d.timeout = 0
	}
	if a.Step != nil {
		d.step, d.timeout = a.Step, n.w.now+a.Timeout
		d.ordered = n.view
	}
}

// finishSteps lets the adapter end steps. One that fails may have had its effect. It reports whether the set
// must look again.
func (n *node) finishSteps() (news bool) {
	w := n.w
	for _, c := range n.set.Copies() {
		d := n.driven(c)
		var state holder.CopyState
		err := errStep
		switch {
		case d.step == nil:
			continue
		case n.has(hanging) || w.chance(5):
			if w.now < d.timeout {
				continue
			}
		default:
			state, err = n.do(*d.step, d.ordered)
			if w.chance(100) {
				err = errStep
			}
		}
		if s := n.server(c.Replica); err != nil && !d.step.Serve && s != nil && s.serving() {
			s.restart() // it has let clients in, and does not answer
		}
		d.step, d.wake = nil, 0
		news = c.Done(w.now, state, err) || news
	}
	return news
}

// do is the adapter. Only the checks know the state that has ordered the step.
func (n *node) do(step holder.Step, ordered *fsm.View) (holder.CopyState, error) {
	if (step.Role == holder.RoleStopped && !n.features.Stop) || (step.Aside != "" && !n.features.SetAside) {
		n.w.fail("node %s gets a step that it has not announced: %+v", n.id, step)
	}
	s := n.server(step.Replica)
	if s == nil {
		if step.Role == holder.RoleDropped || step.Role == holder.RoleStopped {
			return holder.CopyState{Role: step.Role}, nil
		}
		s = &server{Replica: step.Replica, node: n, blank: true, role: holder.RoleSealed}
		n.servers = append(n.servers, s)
	}
	s.ordered = ordered
	switch {
	case step.Role == holder.RoleStopped:
		n.w.Counts["stopped"]++
		s.stop()
	case step.Aside != "" && n.server(holder.Replica{Chain: s.Chain, ID: step.Aside}) == nil:
		n.w.note("%s sets %v aside as %s", n.id, s.Replica, step.Aside)
		n.w.Counts["set aside"]++
		s.stop()
		s.ID = step.Aside
		s.named = 0
	case step.Role == holder.RoleDropped:
		n.w.dropped(n, s.Replica)
		n.w.judgeDrop(s)
		n.servers = slices.DeleteFunc(n.servers, func(x *server) bool { return x == s })
	case s.bind(step.Labels["port"]):
		if n.w.Health {
			return s.doWithHealth(step)
		}
		return s.do(step), nil
	default:
		return holder.CopyState{}, errPort
	}
	return holder.CopyState{Role: step.Role}, nil
}
