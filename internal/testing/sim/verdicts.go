package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/voters"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/verdict"
	"github.com/holdfast-cluster/holdfast/placement"
)

// This file checks the leader's verdicts against the faults that were injected, and against what its calls have
// returned. Its numbers are those of docs/internals/rules.md, and not the constants of package verdict.

// Numbers of rounds.
const (
	// These say for how long a fault may be evident without a verdict.
	diskWithin    = 4  // from the first slow reading
	linkWithin    = 12 // from the beginning of the fault, as for services
	serviceWithin = 20 // a new one gets time to start

	staleRounds = 8 // until the leader has new times of every node that answers
)

// facts is what has happened to the calls of one term.
type facts struct {
	of      map[placement.Incarnation]*known
	muddled int // rounds for which the leader may still have outdated times of a disk
	refused int // call-backs that have failed
}

// known is what has happened to the calls to one process.
type known struct {
	unanswered int            // probes in a row
	steady     placement.Time // of the leader's clock at the last one

	slowDisk  bool // by its last echo
	ownFault  bool // and not only because all disks were slow
	fastDisk  bool // by its last echo, even at its worst
	slowTrips int  // since the last ten in a row that were fast
	fastTrips int  // in a row

	failed, passed int  // rounds of health checks since the last one with the other result
	provenBroken   bool // in one of the failed ones, the fault was not that of a witness
	renewed        bool

	blamed  map[placement.ConditionKind]placement.Time // when the leader last proposed the condition
	evident map[placement.ConditionKind]int            // rounds in a row
}

func (w *World) known(process placement.Incarnation) *known {
	k := w.term.of[process]
	if k == nil {
		k = &known{blamed: map[placement.ConditionKind]placement.Time{}, evident: map[placement.ConditionKind]int{}}
		w.term.of[process] = k
	}
	return k
}

func (w *World) failf(format string, args ...any) { w.keepError(fmt.Errorf(format, args...)) }

// members returns the nodes of a state.
func members(v *fsm.View) (all []*placement.Node) {
	v.Nodes.Ascend("", func(_ placement.NodeID, m *placement.Node) bool {
		all = append(all, m)
		return true
	})
	return all
}

// count returns how many nodes of a state match.
func count(v *fsm.View, match func(*placement.Node) bool) int {
	return len(slices.DeleteFunc(members(v), func(m *placement.Node) bool { return !match(m) }))
}

// noteProbe records a probe. Failures from before a pause of the leader are no evidence.
func (w *World) noteProbe(m *placement.Node, answered bool) {
	if w.term == nil {
		return
	}
	k := w.known(m.Incarnation)
	if answered || k.steady != w.steady {
		k.unanswered = 0
	}
	k.steady = w.steady
	if !answered {
		k.unanswered++
	}
}

// reachesMajority reports whether most voters have answered the leader's last probe, or were not probed.
func (w *World) reachesMajority(v *fsm.View) bool {
	balance := 0
	for _, s := range w.servers {
		silent := func(m *placement.Node) bool {
			return m.Instance == s.Instance && m.ID != w.term.node.id && w.known(m.Incarnation).unanswered > 0
		}
		switch {
		case !s.Votes:
		case count(v, silent) > 0:
			balance--
		default:
			balance++
		}
	}
	return balance > 0
}

// checkProposal checks that a leader which reaches no majority blames nobody for less than three probes.
func (w *World) checkProposal(b fsm.Batch) {
	for _, op := range b.Ops {
		o, ok := op.Body.(*fsm.Observe)
		if !ok || w.term == nil || o.State == placement.NodeAlive || w.reachesMajority(w.Machine.View()) {
			continue
		}
		if probes := w.known(o.Incarnation).unanswered; probes < 3 {
			w.failf("cut-off: a leader that reaches no majority calls node %s %s after %d probes",
				o.Node, o.State, probes)
		}
	}
}

// checkSuspects checks after a pass that any other leader has stopped to call a silent node alive.
func (w *World) checkSuspects(probed *fsm.View) {
	if w.term == nil {
		return
	}
	v := w.Machine.View()
	for _, m := range members(v) {
		was := probed.Node(m.ID)
		switch {
		case was == nil || was.Incarnation != m.Incarnation:
		case m.State != placement.NodeAlive || w.known(m.Incarnation).unanswered == 0:
		case w.reachesMajority(v):
			w.failf("cut-off: the leader reaches a majority, and still calls the silent node %s alive", m.ID)
		default:
			w.Verdicts["silent node spared"]++
		}
	}
}

// noteEcho records the outcome of an echo.
func (w *World) noteEcho(v *fsm.View, e verdict.Echo, outcome verdict.Echoed) {
	t := w.term
	if outcome.Answer != nil && outcome.Answer.PeerFailure != "" && e.Request.Peer == t.node.instanceName() {
		t.refused++
	}
	for _, m := range members(v) {
		if m.Instance != e.Instance || e.Request.Peer != "" {
			continue
		}
		k := w.known(m.Incarnation)
		if outcome.Answer != nil {
			k.slowDisk = outcome.Answer.Disk.Least == slowTime
			k.fastDisk = outcome.Answer.Disk.Most == usualTime
			k.ownFault = w.node(m.ID).slowDisk
		}
		switch {
		case outcome.TimedOut || outcome.Took == slowTime:
			k.slowTrips++
			k.fastTrips = 0
		case outcome.Answer != nil:
			k.fastTrips++
		}
		if k.fastTrips >= 10 {
			k.slowTrips = 0
		}
	}
}

// heard reports whether the leader gets the echoes of a node.
func (w *World) heard(m *placement.Node) bool {
	n := w.node(m.ID)
	return w.answers(n) && m.Instance == n.instanceName() && m.State == placement.NodeAlive
}

// seemsSlow reports whether the echoes are evidence for a condition of a node.
func (w *World) seemsSlow(v *fsm.View, m *placement.Node, kind placement.ConditionKind) bool {
	k := w.known(m.Incarnation)
	switch {
	case kind == placement.ConditionSlowDisk:
		return k.slowDisk && (k.ownFault || w.term.muddled > 0)
	case m.ID == w.term.node.id:
		return count(v, func(o *placement.Node) bool { return w.known(o.Incarnation).slowTrips >= 2 }) >= 2
	}
	return k.slowTrips >= 3
}

// change returns what some operations do to a condition of a node, or nil.
func change(ops []fsm.Op, m *placement.Node, kind placement.ConditionKind) *fsm.SetCondition {
	for _, op := range ops {
		if c, ok := op.Body.(*fsm.SetCondition); ok && c.Node == m.ID && c.Kind == kind {
			return c
		}
	}
	return nil
}

// checkFound checks that a node has a condition once its fault has been evident for long, and counts the verdicts.
func (w *World) checkFound(ops []fsm.Op, m *placement.Node, kind placement.ConditionKind, evident bool, within int) {
	k, has := w.known(m.Incarnation), m.Condition(kind) != nil
	if c := change(ops, m, kind); c != nil {
		has = c.Why != ""
		w.note("%s of %s: %q", kind, m.ID, c.Why)
		if has {
			w.Verdicts[string(kind)+" begins"]++
		} else {
			w.Verdicts[string(kind)+" ends"]++
		}
	}
	k.evident[kind]++
	if !evident || w.Machine.View().FeatureLevel < kind.Level() {
		k.evident[kind] = 0
	}
	if k.evident[kind] > within && !has {
		w.failf("found: node %s lacks the condition %s after %d rounds with that fault", m.ID, kind, within)
	}
}

// checkSlowVerdicts checks that only slow nodes are blamed, that they are, and that no condition flaps.
func (w *World) checkSlowVerdicts(v *fsm.View, ops []fsm.Op) {
	t := w.term
	t.muddled--
	if count(v, w.heard) < v.Nodes.Len() {
		t.muddled = staleRounds
	}
	fastDisks := count(v, func(m *placement.Node) bool {
		return w.heard(m) && w.known(m.Incarnation).fastDisk
	})
	fastLinks := count(v, func(m *placement.Node) bool {
		return w.heard(m) && m.ID != t.node.id && w.known(m.Incarnation).fastTrips >= 3 &&
			w.known(m.Incarnation).slowTrips == 0
	})
	for _, m := range members(v) {
		n, k := w.node(m.ID), w.known(m.Incarnation)
		for _, kind := range []placement.ConditionKind{placement.ConditionSlowDisk, placement.ConditionSlowLink} {
			gone := m.State == placement.NodeDead || m.State == placement.NodeLeft
			switch c := change(ops, m, kind); {
			case c == nil:
			case c.Why != "":
				k.blamed[kind] = w.now
				if !w.seemsSlow(v, m, kind) {
					w.failf("blamed: node %s gets the condition %s without that fault: %s", m.ID, kind, c.Why)
				}
			case !gone && m.Condition(placement.ConditionCalls) == nil && w.now.Sub(k.blamed[kind]) < 30*time.Second:
				w.failf("flaps: the condition %s of node %s ends after %v", kind, m.ID, w.now.Sub(k.blamed[kind]))
			}
		}
		w.checkFound(ops, m, placement.ConditionSlowDisk,
			w.heard(m) && k.slowDisk && 2*fastDisks > v.Nodes.Len(), diskWithin)
		w.checkFound(ops, m, placement.ConditionSlowLink,
			w.heard(m) && n.slowLink && n != t.node && 2*fastLinks >= v.Nodes.Len(), linkWithin)
	}
}

// checkHandOver checks that a leader hands over only for a reason, and that an isolated one does.
func (w *World) checkHandOver(v *fsm.View, h *verdict.HandOver) {
	t := w.term
	self := v.Node(t.node.id)
	if self == nil {
		return
	}
	k := w.known(self.Incarnation)
	if h == nil {
		justSilent := count(v, func(m *placement.Node) bool { return w.known(m.Incarnation).unanswered == 1 })
		if !w.reachesMajority(v) && justSilent == 0 && w.trueTime().Sub(t.node.yielded) >= time.Minute {
			w.failf("cut-off: node %s goes on leading, although no majority has answered two probes", self.ID)
		}
		return
	}
	t.node.yielded = w.trueTime()
	var reason string
	switch {
	case !w.reachesMajority(v):
		reason = "isolated"
	case t.stalled:
		reason = "stalled"
	case k.unanswered >= 2:
		reason = "failing"
	case self.Slow(), w.seemsSlow(v, self, placement.ConditionSlowDisk):
		reason = "slow"
	case t.refused >= 3:
		reason = "unreachable"
	case w.seemsSlow(v, self, placement.ConditionSlowLink):
		reason = "slow"
	default:
		w.failf("hands-over: node %s gives up the lead without a fault: %s", self.ID, h.Why)
	}
	w.Verdicts["leader "+reason]++
	for _, m := range members(v) {
		if slices.Contains(h.To, m.Instance) && (m.Slow() || w.known(m.Incarnation).unanswered > 0) {
			w.failf("hands-over: node %s is offered the lead, although it is slow or silent", m.ID)
		}
	}
}

// noteCheck records a round of health checks. fails is whether the service has really failed.
func (w *World) noteCheck(v *fsm.View, c verdict.Check, fails bool) {
	k := w.known(c.Node.Incarnation)
	witnesses := count(v, func(m *placement.Node) bool {
		return m.ID != c.Node.ID && (m.State == placement.NodeAlive || m.ID == w.term.node.id)
	})
	switch {
	case slices.ContainsFunc(c.Results, func(r verdict.Result) bool { return r.Err == nil && r.Failure == "" }):
		k.passed++
		k.failed = 0
		k.provenBroken = false
	case !slices.ContainsFunc(c.Results, func(r verdict.Result) bool { return r.Err != nil }):
		k.failed++
		k.passed = 0
		k.provenBroken = k.provenBroken || fails || witnesses < 2
	}
}

// checkServiceVerdicts checks that only services which have failed three rounds are blamed, and not for the fault
// of one witness; that they are; and that the condition lasts until three rounds have passed.
func (w *World) checkServiceVerdicts(v *fsm.View, ops []fsm.Op) {
	lost := count(v, func(m *placement.Node) bool {
		return (m.State == placement.NodeAlive || m.ID == w.term.node.id) && !w.answers(w.node(m.ID))
	})
	for _, m := range members(v) {
		k := w.known(m.Incarnation)
		checked := v.NodesOwn() && m.CanOwn()
		switch c := change(ops, m, placement.ConditionService); {
		case c == nil:
		case c.Why != "" && (k.failed < 3 || !k.provenBroken):
			w.failf("blamed: the service of node %s is blamed after %d failed rounds; it has really failed: %t",
				m.ID, k.failed, k.provenBroken)
		case c.Why == "" && checked && k.passed < 3:
			w.failf("flaps: the service of node %s counts as well after %d rounds", m.ID, k.passed)
		}
		evident := checked && k.renewed && m.State == placement.NodeAlive && w.node(m.ID).broken && lost == 0
		w.checkFound(ops, m, placement.ConditionService, evident, serviceWithin)
	}
}

// checkChange checks that only a node which answers gets a vote or the lead.
func (w *World) checkChange(c voters.Change) {
	w.Verdicts["voters: "+string(c.Action)]++
	n := w.instance(c.ID)
	gets := c.Action == voters.Promote || c.Action == voters.Transfer
	if gets && n != w.term.node && !w.answers(n) {
		w.failf("voters: %s %s, which does not answer: %s", c.Action, c.ID, c.Reason)
	}
}

// checkRaise checks that the feature level rises exactly when every server is alive. All run this build.
func (w *World) checkRaise(raises bool) {
	v := w.Machine.View()
	alive := count(v, func(m *placement.Node) bool {
		return m.State == placement.NodeAlive && w.server(m.Instance) >= 0
	})
	if raises != (v.FeatureLevel < fsm.Level && alive == len(w.servers)) {
		w.failf("level: at level %d, with %d of %d servers alive, a raise is %t",
			v.FeatureLevel, alive, len(w.servers), raises)
	}
	if raises {
		w.Verdicts["level raised"]++
	}
}

// checkOutage checks that the history gets no outage for a term that directly follows another.
func (w *World) checkOutage(ops []fsm.Op) {
	if len(ops) == 0 {
		return
	}
	w.Verdicts["outage"]++
	if gap := w.trueTime().Sub(w.led); gap < 3*time.Second {
		w.failf("outage: one is recorded after %v without a leader", gap)
	}
}

// recovered checks that a cluster at rest has a leader and enough voters, and that no node keeps a condition.
func (w *World) recovered() error {
	if !w.Judged {
		return nil
	}
	for _, m := range members(w.Machine.View()) {
		for _, c := range m.Conditions {
			if c.Kind != placement.ConditionOverloaded { // the telemetry stays as it was
				return fmt.Errorf("recovers: node %s keeps the condition %s: %s", m.ID, c.Kind, c.Why)
			}
		}
	}
	votes := len(slices.DeleteFunc(slices.Clone(w.servers), func(s verdict.Server) bool { return !s.Votes }))
	if w.term == nil || len(w.servers) != len(w.nodes) || len(w.nodes) >= 3 && (votes < 3 || votes%2 == 0) {
		return fmt.Errorf("voters: %d nodes are at rest with the servers %v", len(w.nodes), w.servers)
	}
	return nil
}
