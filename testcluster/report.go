package testcluster

import (
	"fmt"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// How much of the state a failed test prints.
const (
	chainsShown    = 15
	decisionsShown = 10
)

// age formats a fake time as the seconds since the bubble started, which is always at the start of the year 2000.
func age(at time.Time) string {
	return fmt.Sprintf("%.3fs", at.Sub(time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)).Seconds())
}

// journal lists what the test has done to the cluster. It is safe for concurrent use.
type journal struct {
	mu    sync.Mutex
	lines strings.Builder
}

// String returns the list with its heading.
func (j *journal) String() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.lines.Len() == 0 {
		return "the test has caused no faults\n"
	}
	return "the test's faults:\n" + j.lines.String()
}

// note adds a line to the journal.
func (c *Cluster) note(format string, args ...any) {
	c.notes.mu.Lock()
	defer c.notes.mu.Unlock()
	fmt.Fprintf(&c.notes.lines, "%11s  %s\n", age(time.Now()), fmt.Sprintf(format, args...))
}

// role returns what the journal adds to the name of node i.
func (c *Cluster) role(i int) string {
	if c.Leader() == i {
		return ", the leader"
	}
	return ""
}

// failf fails the test, and lets it go on. Any goroutine may call it.
func (c *Cluster) failf(format string, args ...any) {
	c.t.Helper()
	c.logs.mark()
	c.t.Errorf("after %s: %s", age(time.Now()), fmt.Sprintf(format, args...))
}

// describe formats the state for a failed test. It runs no code of the test, such as its scorer, which may be
// what hangs.
func (c *Cluster) describe() string {
	var b strings.Builder
	v := c.newest()
	fmt.Fprintf(&b, "the state after %s, at index %d:\n", age(time.Now()), v.Index)
	for _, m := range c.all() {
		process := "is not running"
		if s, ok := m.status(); ok {
			process = fmt.Sprintf("leads=%t term=%d committed=%d voters=%v incarnation=%d",
				s.IsLeader, s.Term, s.CommitIndex, s.Voters, s.Incarnation)
		}
		fmt.Fprintf(&b, "  process %s %s applied=%d\n", m.name, process, m.view().Index)
	}
	for _, w := range c.Workers() {
		if w.Running() {
			fmt.Fprintf(&b, "  worker %s has the session %q\n", w, w.Node())
		}
	}
	v.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		fmt.Fprintf(&b, "  node %s %s %s incarnation=%d inventoried=%t",
			id, n.State, n.Eligibility, n.Incarnation, n.Inventoried)
		for _, condition := range n.Conditions {
			fmt.Fprintf(&b, "; %s: %s", condition.Kind, condition.Why)
		}
		b.WriteString("\n")
		return true
	})
	describeChains(&b, v)
	fmt.Fprintf(&b, "the last decisions, in cluster time, which is %.3fs now:\n", v.Now.Seconds())
	decisions := c.Decisions()
	for _, r := range decisions[max(len(decisions)-decisionsShown, 0):] {
		d := r.Decision
		outcome := strings.TrimSuffix(fmt.Sprintf("%s: %s", d.Reason, r.Verdict), ": ")
		fmt.Fprintf(&b, "%10.3fs  term %d: %s %s %s %s→%s %s\n",
			r.At.Seconds(), r.Term, d.Cause, d.Kind, d.Chain, d.From, d.To, outcome)
	}
	return b.String()
}

// describeChains writes a line for each of the first chains. Those in trouble come first.
func describeChains(b *strings.Builder, v *fsm.View) {
	var troubled, well []*placement.Chain
	v.Chains.Ascend("", func(id placement.ChainID, ch *placement.Chain) bool {
		o := v.Owner(id)
		if v.HealthOf(ch) != placement.HealthHealthy || len(ch.Moves) > 0 || (o != nil && o.Vacant()) {
			troubled = append(troubled, ch)
		} else {
			well = append(well, ch)
		}
		return true
	})
	for i, ch := range append(troubled, well...) {
		if i == chainsShown {
			fmt.Fprintf(b, "  and %d more chains\n", v.Chains.Len()-i)
			return
		}
		fmt.Fprintf(b, "  chain %s %s, desired %d", ch.ID, v.HealthOf(ch), ch.Spec.Desired)
		if o := v.Owner(ch.ID); o != nil {
			fmt.Fprintf(b, "; owner %q token=%d yielding=%q", o.Node, o.Token, o.Yielding)
		}
		if r := v.Replication(ch.ID); r != nil {
			fmt.Fprintf(b, "; members %v seal=%d doubted=%t", r.Members, r.Seal, r.Doubted)
		}
		for _, h := range ch.Holders {
			fmt.Fprintf(b, "; %s %s epoch=%d", h.Node, h.Phase, h.Epoch)
			if h.Lost {
				b.WriteString(" lost")
			}
			if h.Unconfirmed {
				b.WriteString(" unconfirmed")
			}
		}
		for _, m := range ch.Moves {
			fmt.Fprintf(b, "; move %d %s %s %s→%s", m.ID, m.Cause, m.Phase, m.From, m.To)
		}
		b.WriteString("\n")
	}
}

// runPattern returns the argument of -run that selects exactly one test.
func runPattern(name string) string {
	return "^" + strings.ReplaceAll(regexp.QuoteMeta(name), "/", "$/^") + "$"
}
