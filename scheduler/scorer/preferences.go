package scorer

import (
	"math"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// preferences says how well each node satisfies a list of required, preferred and near
// expressions. It is constant during a pass, except for the cache rtts.
type preferences struct {
	suit    []bool    // by node: it is of the right kind, and satisfies the required expressions; nil = all do
	prefer  []float64 // by node: the share of the preferred expressions that it misses; nil = there are none
	anchors []int     // alive nodes that satisfy a near expression
	hasRTTs bool      // the round trip from some open node to an anchor is known
	rtts    []float64 // by node: nanoseconds to the nearest anchor; NaN = unknown, negative = not computed
}

// preferenceKey is what a chain wants of its nodes. Expressions are joined by newlines.
type preferenceKey struct {
	require, prefer, near string
	adapter               bool
}

// preferencesMax is the maximum size of the cache.
const preferencesMax = 256

// preferencesOfSpec returns the preferences of a spec, or nil if it has none.
func (b *passScores) preferencesOfSpec(s *placement.Spec) *preferences {
	return b.preferencesOf(preferenceKey{
		strings.Join(s.Require, "\n"), strings.Join(s.Prefer, "\n"), strings.Join(s.Near, "\n"), s.Acks != nil,
	})
}

// preferencesOf is like preferencesOfSpec, for a class of chains.
func (b *passScores) preferencesOf(key preferenceKey) *preferences {
	if w := b.cachedPreferences[key]; w != nil || key == (preferenceKey{}) && !b.hasAdapters {
		return w
	}
	if b.cachedPreferences == nil || len(b.cachedPreferences) >= preferencesMax {
		b.cachedPreferences = map[preferenceKey]*preferences{}
	}
	split := func(text string) []string { return strings.FieldsFunc(text, func(r rune) bool { return r == '\n' }) }
	b.cachedPreferences[key] = b.newPreferences(split(key.require), split(key.prefer), split(key.near), key.adapter)
	return b.cachedPreferences[key]
}

func (b *passScores) newPreferences(require, prefer, near []string, adapter bool) *preferences {
	w := &preferences{}
	if len(require) > 0 || adapter || b.hasAdapters {
		w.suit = make([]bool, len(b.nodes))
	}
	if len(prefer) > 0 {
		w.prefer = make([]float64, len(b.nodes))
	}
	for i := range b.nodes {
		n := b.nodes[i].Node
		if w.suit != nil {
			w.suit[i] = n.HasAdapter() == adapter && countMissed(n, require) == 0
		}
		if w.prefer != nil {
			w.prefer[i] = float64(countMissed(n, prefer)) / float64(len(prefer))
		}
		if n.State == placement.NodeAlive && countMissed(n, near) < len(near) {
			w.anchors = append(w.anchors, i)
		}
	}
	if len(w.anchors) > 0 {
		w.rtts = slices.Repeat([]float64{-1}, len(b.nodes))
		w.hasRTTs = slices.ContainsFunc(b.open, func(i int) bool {
			_, known := b.distance(w, i)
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
func (w *preferences) suits(i int) bool { return w == nil || w.suit == nil || w.suit[i] }

// missed returns the share of the preferred expressions that node i does not satisfy.
func (w *preferences) missed(i int) float64 {
	if w == nil || w.prefer == nil {
		return 0
	}
	return w.prefer[i]
}

// distance returns the round-trip time from node i to the nearest anchor.
func (b *passScores) distance(w *preferences, i int) (rtt time.Duration, known bool) {
	if w.rtts[i] < 0 {
		w.rtts[i] = b.nearest(w.anchors, i)
	}
	if math.IsNaN(w.rtts[i]) {
		return 0, false
	}
	return time.Duration(w.rtts[i]), true
}

// nearest returns the nanoseconds from node i to the nearest anchor, or NaN if unknown.
func (b *passScores) nearest(anchors []int, i int) float64 {
	least := math.NaN()
	for _, a := range anchors {
		rtt, known := b.telemetry.RTT(b.nodes[i].ID, b.nodes[a].ID)
		if a == i {
			rtt, known = 0, true // it is there
		}
		if known && !(float64(rtt) >= least) {
			least = max(float64(rtt), 0)
		}
	}
	return least
}
