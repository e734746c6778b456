package testcluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/findings"
	"github.com/holdfast-cluster/holdfast/placement"
)

// How much of the state a failed test prints.
const (
	findingsShown  = 5
	chainsShown    = 3
	scoresShown    = 5
	decisionsShown = 6
)

// describeTimeout limits the API calls of describeState, in fake time, because the node or the test's
// scorer may hang.
const describeTimeout = 20 * time.Second

// describeState formats the cluster's state for a failed test, much as "holdfast status" and "holdfast
// chain explain" would.
func (c *Cluster) describeState() string {
	ctx, cancel := context.WithTimeout(context.Background(), describeTimeout)
	defer cancel()
	var b strings.Builder
	v := c.newestView()
	decisions := c.Decisions()
	fmt.Fprintf(&b, "the state after %s:\n", formatElapsed(time.Now()))
	if leader := c.Leader(); leader != 0 {
		fmt.Fprintf(&b, "  node %s leads\n", c.ID(leader))
	}
	reachable := c.describeFaults(&b)
	c.describeServices(&b)
	apiClient := c.Client(cmp.Or(c.Leader(), reachable, 1))
	now := v.Now
	if status, err := apiClient.Status(ctx, client.At(api.Stale)); err != nil {
		fmt.Fprintf(&b, "  no status: %v\n", err)
	} else {
		now = max(now, placement.Time(status.Now))
		for _, f := range status.Findings[:min(len(status.Findings), findingsShown)] {
			fmt.Fprintf(&b, "  %s: %s %s %s\n", f.Severity, f.Title, f.Cause, f.Advice)
		}
	}
	if v.Chains.Len() == 0 {
		b.WriteString("  there are no chains; if the test creates some, check the error of that call\n")
	}
	for i, ch := range c.chainsByRelevance(v) {
		if i == chainsShown {
			fmt.Fprintf(&b, "  and %d more chains\n", v.Chains.Len()-i)
			break
		}
		c.describeChain(&b, v, ch)
		if e, err := apiClient.Explain(ctx, string(ch.ID), client.At(api.Stale)); err == nil {
			describeExplanation(&b, e)
		}
	}
	if warnings := c.logs.takeWarnings(); warnings != "" {
		b.WriteString("the last warnings in the logs, one of each kind:\n" + warnings)
	}
	b.WriteString("the last decisions:\n")
	for _, r := range decisions[max(len(decisions)-decisionsShown, 0):] {
		d := r.Decision
		outcome := strings.TrimSuffix(fmt.Sprintf("%s: %s", d.Reason, r.Verdict), ": ")
		fmt.Fprintf(&b, "%7.0fs ago  %s %s %s %s→%s %s\n",
			now.Sub(r.At).Seconds(), d.Cause, d.Kind, d.Chain, d.From, d.To, outcome)
	}
	return b.String()
}

// describeFaults writes the faults that the test has not ended. It returns a node that can answer, or 0.
func (c *Cluster) describeFaults(b *strings.Builder) (reachable int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.partitionSide) > 0 || len(c.oneWayCuts) > 0 {
		b.WriteString("  the network is still cut: the test has not called Heal\n")
	}
	for _, m := range c.members {
		switch {
		case !m.running():
			fmt.Fprintf(b, "  node %s is not running\n", m.name)
		case m.paused:
			fmt.Fprintf(b, "  node %s is still paused: the test has not called Resume\n", m.name)
		case m.disk.isStalled():
			fmt.Fprintf(b, "  the disk of node %s still hangs: the test has not called MendDisk\n", m.name)
		default:
			reachable = m.number
		}
	}
	for _, w := range c.workers {
		if w.Running() && (w.paused() || len(w.cutLinks) > 0) {
			fmt.Fprintf(b, "  worker %s is still paused or cut off: the test has not called Resume or Heal\n", w)
		}
	}
	return reachable
}

// describeServices writes where the test's services can be dialed.
func (c *Cluster) describeServices(b *strings.Builder) {
	var ports []string
	for port := range c.servicePorts.Range {
		ports = append(ports, fmt.Sprint(port))
	}
	slices.Sort(ports)
	if len(ports) > 0 {
		fmt.Fprintf(b, "  the service listens on port %s\n", findings.List(ports))
	}
}

// chainsByRelevance returns all chains in the order in which a failed test prints them: those named by the wait that
// timed out, then those that are unhealthy, moving or between owners, and then the rest.
func (c *Cluster) chainsByRelevance(v *fsm.View) []*placement.Chain {
	failedWait, _ := c.failedWait.Load().(string)
	words := strings.FieldsFunc(failedWait, func(r rune) bool { return strings.ContainsRune(` ,:"'`, r) })
	var named, troubled, healthy []*placement.Chain
	v.Chains.Ascend("", func(id placement.ChainID, ch *placement.Chain) bool {
		switch o := v.Owner(id); {
		case slices.Contains(words, string(id)):
			named = append(named, ch)
		case v.HealthOf(ch) != placement.HealthHealthy, len(ch.Moves) > 0, o != nil && (o.Vacant() || o.Yielding != ""):
			troubled = append(troubled, ch)
		default:
			healthy = append(healthy, ch)
		}
		return true
	})
	// Show recently moved chains first: their cooldown or return ban may be what the test is waiting for.
	slices.SortStableFunc(healthy, func(a, b *placement.Chain) int {
		return cmp.Compare(b.LastRebalance, a.LastRebalance)
	})
	return slices.Concat(named, troubled, healthy)
}

// describeChain writes a chain's copies and owner, and a hint if the test's Own function seems to misbehave.
func (c *Cluster) describeChain(b *strings.Builder, v *fsm.View, ch *placement.Chain) {
	if ch.Spec.Pool != "" {
		fmt.Fprintf(b, "  chain %s is in pool %s", ch.ID, ch.Spec.Pool)
	} else {
		fmt.Fprintf(b, "  chain %s is %s, with %d of %d copies", ch.ID, v.HealthOf(ch), v.LiveCount(ch), ch.Spec.Desired)
	}
	for _, h := range ch.Holders {
		fmt.Fprintf(b, "; %s on %s", h.Phase, h.Node)
		if h.Phase == placement.Ready && !v.Live(ch, &h) {
			b.WriteString(", but not live")
		}
	}
	o := v.Owner(ch.ID)
	if !o.Vacant() {
		fmt.Fprintf(b, "; %s owns it", o.Node)
	}
	b.WriteString("\n")
	switch {
	case o == nil || ch.Spec.Acks != nil: // Own is not called for such a chain
	case o.Yielding != "":
		b.WriteString("    the owner was asked to yield, and its Own has not returned: it must watch Ownership.Yield\n")
	case len(o.Backoffs) > 0:
		fmt.Fprintf(b, "    Own on %s has returned unasked: it must run until Yield, or the end of its context\n",
			o.Backoffs[0].Node)
	}
}

// describeExplanation writes why a chain stays or moves, and the scores of a few nodes.
func describeExplanation(b *strings.Builder, e *api.Explanation) {
	if e.Vacant != nil && e.Pool == "" { // for a pool, e.Text already gives the reason
		fmt.Fprintf(b, "    no owner: %s\n", e.Vacant.Why)
	}
	fmt.Fprintf(b, "    placement: %s\n", strings.Join(append([]string{e.Text}, e.Waits...), "; "))
	if len(e.WouldChange) > 0 {
		fmt.Fprintf(b, "    until: %s\n", strings.Join(e.WouldChange, "; "))
	}
	var scores []string
	for _, node := range slices.Concat(e.Holders, e.Candidates) {
		text := "has no score"
		if score := findings.ShownScore(&node); score != nil {
			text = fmt.Sprintf("scores %.3g", *score)
		}
		scores = append(scores, node.Node+" "+cmp.Or(string(node.Why), text))
	}
	if len(scores) > 0 {
		fmt.Fprintf(b, "    nodes: %s\n", strings.Join(scores[:min(len(scores), scoresShown)], "; "))
	}
}
