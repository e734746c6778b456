package scorer

import (
	"math"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// preferences says how well each node matches the Require, Prefer and Near expressions of a spec. Only the cached
// round trips change during a pass.
type preferences struct {
	nodeSuits    []bool    // whether each node meets the chain's requirements; nil = all do
	missedShares []float64 // the fraction of Prefer expressions that each node misses; nil = no expressions
	anchorNodes  []int     // the anchors: alive nodes that match a Near expression
	hasRTTs      bool      // the round trip from some open node to an anchor is known
	rtts         []float64 // by node: nanoseconds to the nearest anchor; NaN = unknown, negative = not computed
}

// preferenceKey is what a chain wants of its nodes. Expressions are joined by newlines.
type preferenceKey struct {
	require, prefer, near string
	needsAdapter          bool
}

// preferenceCacheMax is the maximum size of the cache.
const preferenceCacheMax = 256

// preferencesOfSpec returns the preferences of a spec, or nil if it has none.
func (b *passScores) preferencesOfSpec(s *placement.Spec) *preferences {
	return b.preferencesOf(preferenceKey{
		strings.Join(s.Require, "\n"), strings.Join(s.Prefer, "\n"), strings.Join(s.Near, "\n"), s.Acks != nil,
	})
}

// preferencesOf returns the preferences for a key, and caches them. The result is nil if all nodes are equally
// suitable because the key is empty and no node has an adapter.
func (b *passScores) preferencesOf(key preferenceKey) *preferences {
	if w := b.cachedPreferences[key]; w != nil || key == (preferenceKey{}) && !b.hasAdapters {
		return w
	}
	if b.cachedPreferences == nil || len(b.cachedPreferences) >= preferenceCacheMax {
		b.cachedPreferences = map[preferenceKey]*preferences{}
	}
	split := func(text string) []string { return strings.FieldsFunc(text, func(r rune) bool { return r == '\n' }) }
	b.cachedPreferences[key] = b.newPreferences(split(key.require), split(key.prefer), split(key.near), key.needsAdapter)
	return b.cachedPreferences[key]
}

func (b *passScores) newPreferences(require, prefer, near []string, adapter bool) *preferences {
	w := &preferences{}
	if len(require) > 0 || adapter || b.hasAdapters {
		w.nodeSuits = make([]bool, len(b.nodes))
	}
	if len(prefer) > 0 {
		w.missedShares = make([]float64, len(b.nodes))
	}
	for i := range b.nodes {
		n := b.nodes[i].Node
		if w.nodeSuits != nil {
			w.nodeSuits[i] = n.HasAdapter() == adapter && countMissed(n, require) == 0
		}
		if w.missedShares != nil {
			w.missedShares[i] = float64(countMissed(n, prefer)) / float64(len(prefer))
		}
		if n.State == placement.NodeAlive && countMissed(n, near) < len(near) {
			w.anchorNodes = append(w.anchorNodes, i)
		}
	}
	if len(w.anchorNodes) > 0 {
		w.rtts = slices.Repeat([]float64{-1}, len(b.nodes))
		w.hasRTTs = slices.ContainsFunc(b.openNodes, func(i int) bool {
			_, known := b.rttToAnchor(w, i)
			return known
		})
	}
	return w
}

// countMissed returns how many of the expressions n does not satisfy.
func countMissed(n *placement.Node, exprs []string) int {
	count := 0
	for _, expr := range exprs {
		if !n.Matches(expr) {
			count++
		}
	}
	return count
}

// suits reports whether node i satisfies the required expressions.
func (w *preferences) suits(i int) bool { return w == nil || w.nodeSuits == nil || w.nodeSuits[i] }

// missedShare returns the share of the preferred expressions that node i does not satisfy.
func (w *preferences) missedShare(i int) float64 {
	if w == nil || w.missedShares == nil {
		return 0
	}
	return w.missedShares[i]
}

// rttToAnchor returns the round-trip time from node i to the nearest anchor.
func (b *passScores) rttToAnchor(w *preferences, i int) (rtt time.Duration, known bool) {
	if w.rtts[i] < 0 {
		w.rtts[i] = b.computeRTTToAnchor(w.anchorNodes, i)
	}
	if math.IsNaN(w.rtts[i]) {
		return 0, false
	}
	return time.Duration(w.rtts[i]), true
}

// computeRTTToAnchor returns the nanoseconds from node i to the nearest anchor, or NaN if unknown.
func (b *passScores) computeRTTToAnchor(anchors []int, i int) float64 {
	least := math.NaN()
	for _, a := range anchors {
		rtt, known := b.telemetry.RTT(b.nodes[i].ID, b.nodes[a].ID)
		if a == i {
			rtt, known = 0, true // the node is itself an anchor
		}
		if known && !(float64(rtt) >= least) {
			least = max(float64(rtt), 0)
		}
	}
	return least
}
