package sim

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/cluster/tuning"
	"github.com/holdfast-cluster/holdfast/cluster/voters"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/verdict"
	"github.com/holdfast-cluster/holdfast/placement"
)

// This file simulates the worlds of [Options].Judged. One of the nodes leads, and measures the others for the
// real rules of package verdict. verdicts.go checks what these decide.

// What disks and links take.
const (
	usualTime = 2 * time.Millisecond
	slowTime  = 400 * time.Millisecond
)

var errUnreachable = errors.New("the witness cannot be reached")

// troubles are the faults of a node that only the leader's measurements show.
type troubles struct {
	slowDisk, slowLink bool
	broken             bool // its service fails the health check
}

// machines is what lasts longer than a term in a world with verdicts.
type machines struct {
	servers   []verdict.Server // the raft configuration
	founders  int
	patience  tuning.Patience
	allSlow   bool      // all disks are slow
	blind     *node     // the health checks that it makes fail
	led       time.Time // when a node last led
	successor *node     // leads the next term, if it can
	term      *term     // nil = no voter can lead, so only the pass goes on
}

// term is a term that one of the nodes leads.
type term struct {
	node     *node
	process  int
	examiner *verdict.Examiner
	services verdict.Services
	voters   *verdict.Voters
	tuner    tuner

	isolated bool // its calls reach nobody, although raft and gossip work
	closed   bool // no other voter can call it
	stalled  bool // its watchdog says that a pass makes no progress
	facts
}

// announced returns the node in the state, if that has its present process.
func (n *node) announced() *placement.Node {
	if m := n.w.Machine.View().Node(n.id); n.up && m != nil && m.Process == n.name() {
		return m
	}
	return nil
}

// trueTime returns a monotonic clock that is never wrong.
func (w *World) trueTime() time.Time { return w.start.Add(w.Elapsed()) }

func (w *World) instance(name string) *node {
	for _, n := range w.nodes {
		if n.instanceName() == name {
			return n
		}
	}
	return nil
}

// server returns the index of an instance in the raft configuration, or -1.
func (w *World) server(instance string) int {
	return slices.IndexFunc(w.servers, func(s verdict.Server) bool { return s.Instance == instance })
}

func (w *World) mayLead(n *node) bool {
	i := w.server(n.instanceName())
	return i >= 0 && w.servers[i].Votes && n.reachable() && n.announced() != nil
}

// answers reports whether a call of the leader reaches a node.
func (w *World) answers(n *node) bool {
	return n != nil && n.reachable() && !n.deaf && (w.term == nil || !w.term.isolated || n == w.term.node)
}

// join adds the running nodes to the raft configuration. The first three vote.
func (w *World) join() {
	w.servers = slices.DeleteFunc(w.servers, func(s verdict.Server) bool { return w.instance(s.Instance) == nil })
	for _, n := range w.nodes {
		m := n.announced()
		if m == nil || !n.reachable() || m.State == placement.NodeLeft || w.server(m.Instance) >= 0 {
			continue
		}
		founds := w.founders < min(len(w.nodes), 3)
		if founds {
			w.founders++
		}
		w.servers = append(w.servers, verdict.Server{Instance: m.Instance, Votes: founds})
	}
	if len(w.servers) > 0 && !slices.ContainsFunc(w.servers, func(s verdict.Server) bool { return s.Votes }) {
		w.servers[0].Votes = true // an operator recovers the quorum
	}
}

// keepLeader begins a term if the node that leads has failed, or if none leads and one can.
func (w *World) keepLeader() {
	w.join()
	t := w.term
	if t != nil && w.mayLead(t.node) && t.node.process == t.process {
		return
	}
	if t != nil || slices.ContainsFunc(w.nodes, w.mayLead) {
		w.keepError(w.elect())
	}
}

// chooseLeader lets one of the voters lead the term that has just begun.
func (w *World) chooseLeader() {
	n := w.successor
	w.successor = nil
	w.term = nil
	if n == nil || !w.mayLead(n) {
		able := slices.DeleteFunc(slices.Clone(w.nodes), func(n *node) bool { return !w.mayLead(n) })
		if len(able) == 0 {
			return
		}
		n = able[w.rng.IntN(len(able))]
	}
	w.note("%s leads", n.id)
	now := w.trueTime()
	w.term = &term{
		node:    n,
		process: n.process,
		examiner: verdict.NewExaminer(verdict.Config{
			Node:        n.id,
			Instance:    n.instanceName(),
			Elected:     now,
			Now:         w.trueTime,
			Servers:     func() []verdict.Server { return w.servers },
			Probes:      w.leader.Probes,
			ReportEvery: func(int) time.Duration { return time.Second },
			Guessed:     &n.guessed,
		}),
		services: verdict.Services{Leader: n.id, Leases: w.leader.Leases},
		voters:   verdict.NewVoters(n.instanceName(), w.founders, w.leader.Probes),
		tuner:    w.newTuner(),
		facts:    facts{of: map[placement.Incarnation]*known{}},
	}
	w.keepError(w.apply(verdict.FirstEntry(n.id, w.Machine.View(), fsm.Op{})...))
	outage := verdict.Outage(n.id, w.led, now, now)
	w.checkOutage(outage)
	w.commitVerdicts(outage)
	w.led = now
}

// trouble begins or ends the faults that only measurements show.
func (w *World) trouble() {
	toggle := func(on *bool, kind string, begins, ends int) {
		if !*on && w.chance(kind, begins) || *on && w.chance("", ends) {
			*on = !*on
			w.note("%s: %t", kind, *on)
		}
	}
	n := w.nodes[w.rng.IntN(len(w.nodes))]
	was := n.troubles
	toggle(&n.slowDisk, "disk slow", 60, 12)
	toggle(&n.slowLink, "link slow", 60, 12)
	toggle(&n.broken, "service fails", 30, 12)
	if n.troubles != was {
		w.note("that was %s", n.id)
	}
	toggle(&w.allSlow, "all disks slow", 100, 10)
	if w.chance("witness blind", 20) {
		w.blind = n
	}
	if n.up && w.chance("old process lingers", 30) {
		n.restartBeside()
	}
	if t := w.term; t != nil {
		toggle(&t.isolated, "leader isolated", 60, 10)
		toggle(&t.closed, "leader unreachable", 150, 10)
		toggle(&t.stalled, "leader stalled", 200, 10)
	}
}

// cure ends the faults of trouble.
func (w *World) cure() {
	w.allSlow = false
	w.blind = nil
	for _, n := range w.nodes {
		n.troubles = troubles{}
		n.lingering = nil
	}
	if t := w.term; t != nil {
		t.isolated = false
		t.closed = false
		t.stalled = false
	}
}

// judge is one round of everything that the leader does besides its pass.
func (w *World) judge() {
	t := w.term
	if t == nil {
		return
	}
	w.led = w.trueTime()
	w.raiseByRule()
	w.tuneHeartbeat(&t.tuner)
	w.checkServices(t)
	w.examineNodes(t)
	if w.term == t {
		w.keepVoters(t)
	}
}

// commitVerdicts commits an entry, unless it is lost.
func (w *World) commitVerdicts(ops []fsm.Op) {
	if len(ops) > 0 && !w.chance("verdict lost", 10) {
		w.keepError(w.apply(ops...))
	}
}

func (w *World) raiseByRule() {
	raise := verdict.RaiseLevel(w.Machine.View(), w.servers)
	w.checkRaise(raise != nil)
	if raise != nil {
		w.commitVerdicts([]fsm.Op{{Actor: "leader", Body: raise}})
	}
}

func (w *World) checkServices(t *term) {
	v := w.Machine.View()
	checks := t.services.Due(v)
	for _, c := range checks {
		n := w.node(c.Node.ID)
		fails := n.broken || !n.reachable() || w.chance("service fails once", 30)
		for i := range c.Results {
			r := &c.Results[i]
			switch witness := w.node(r.Witness); {
			case !w.answers(witness):
				r.Err = errUnreachable
			case fails || witness == w.blind:
				r.Failure = "connection refused"
			}
		}
		w.noteCheck(v, c, fails)
	}
	ops := t.services.Judge(v, checks)
	w.checkServiceVerdicts(v, ops)
	w.commitVerdicts(ops)
}

func (w *World) examineNodes(t *term) {
	v := w.Machine.View()
	echoes, pings := t.examiner.Due(v)
	for _, e := range echoes {
		outcome := w.echo(e)
		w.noteEcho(v, e, outcome)
		e.Done(outcome)
	}
	for _, p := range pings {
		p.Done(w.node(p.Node.ID).reachable())
	}
	stalled := ""
	if t.stalled {
		stalled = "its pass makes no progress"
	}
	found := t.examiner.Judge(v)
	h := t.examiner.HandOver(v, stalled, cmp.Or(found.OwnDisk, found.OwnLink))
	w.checkSlowVerdicts(v, found.Ops)
	w.checkHandOver(v, h)
	w.commitVerdicts(found.Ops)
	if h != nil {
		w.note("%s hands over: %s", t.node.id, h.Why)
		t.examiner.Yielded()
		if w.chance("hand-over of the lead fails", 4) {
			return
		}
		if len(h.To) > 0 {
			w.successor = w.instance(h.To[w.rng.IntN(len(h.To))])
		}
		w.keepError(w.elect())
	}
}

// echo returns the outcome of a call of the examiner.
func (w *World) echo(e verdict.Echo) verdict.Echoed {
	t, n := w.term, w.instance(e.Instance)
	if !w.answers(n) {
		return verdict.Echoed{TimedOut: n != nil && n.up}
	}
	trip := func(a, b *node) time.Duration {
		if a != b && (a.slowLink || b.slowLink || w.chance("packet lost", 30)) {
			return slowTime
		}
		return usualTime
	}
	answer := &rpc.EchoAnswer{Disk: rpc.DiskTimes{Least: usualTime, Most: usualTime}}
	if n.slowDisk || w.allSlow {
		answer.Disk = rpc.DiskTimes{Least: slowTime, Most: slowTime}
	} else if w.chance("one write slow", 30) {
		answer.Disk.Most = slowTime
	}
	switch peer := w.instance(e.Request.Peer); {
	case e.Request.Peer == "":
	case peer == nil || !peer.reachable() || peer == t.node && t.closed:
		answer.PeerTook = verdict.EchoTimeout
		answer.PeerFailure = "it does not answer"
	default:
		answer.PeerTook = trip(n, peer)
	}
	return verdict.Echoed{Answer: answer, Took: trip(t.node, n)}
}

// keepVoters makes the next change of the raft configuration, if one is due.
func (w *World) keepVoters(t *term) {
	change, due := t.voters.Next(w.Machine.View(), w.servers, w.Clock)
	if !due {
		return
	}
	w.note("%s %s: %s", change.Action, change.ID, change.Reason)
	if w.chance("change of voters fails", 4) {
		t.voters.Failed(change, w.Clock)
		return
	}
	w.checkChange(change)
	switch i := w.server(change.ID); change.Action {
	case voters.Promote, voters.Demote:
		w.servers[i].Votes = change.Action == voters.Promote
	case voters.Remove:
		w.servers = slices.Delete(w.servers, i, i+1)
	case voters.Transfer:
		w.successor = w.instance(change.ID)
		w.keepError(w.elect())
	case voters.AddNonvoter: // join does that
	}
}
