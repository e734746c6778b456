package fsm

import (
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// noSpaceFailuresMax caps the failure count, and so the backoff, for a target whose disk was full. Space
// may come back without any report, as when another program deletes its files.
const noSpaceFailuresMax = 2

// NoSpaceLevel is the feature level from which a report has [placement.ReportItem.NoSpace].
const NoSpaceLevel = feature.NoSpace

// lackedSpace reports whether a pull failed because the node's disk is full. That is a fault neither of the
// chain nor of the node, so neither is quarantined. Below [NoSpaceLevel], only the error text shows it.
func (t *tx) lackedSpace(text string, reported bool) bool {
	if t.level >= NoSpaceLevel {
		return reported
	}
	said := strings.Contains(text, string(placement.NoSpace)+": ")
	return said && t.level >= placement.ConditionsLevel
}

// retryIfMoreSpace lets chains retry a node at once if it has gained free space or capacity: it removes
// their backoffs for that node.
func (t *tx) retryIfMoreSpace(old, n *placement.Node) {
	if t.level < placement.ConditionsLevel || old == nil {
		return
	}
	if freed, enlarged := old.NoSpace && !n.NoSpace, n.CapacityBytes > old.CapacityBytes; !freed && !enlarged {
		return
	}
	var waiting []*placement.Chain
	t.liveView().Chains.Ascend("", func(_ placement.ChainID, c *placement.Chain) bool {
		if slices.ContainsFunc(c.Backoffs, func(b placement.Backoff) bool { return b.Node == n.ID && b.Until > t.now }) {
			waiting = append(waiting, c)
		}
		return true
	})
	for _, c := range waiting {
		c = c.Clone()
		c.Backoffs = withoutBackoff(c.Backoffs, n.ID)
		t.putChain(c)
	}
}

// SizeRecordedIn reports whether n has the announced capacity and capabilities, which may change while
// the process runs.
func (a *Announce) SizeRecordedIn(n *placement.Node) bool {
	return n.CapacityBytes == a.CapacityBytes && slices.Equal(n.Capabilities, capabilitiesFromRecords(a.Numbers, a.Texts))
}
