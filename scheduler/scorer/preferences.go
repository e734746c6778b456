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
	suit     []bool    // by node: it is of the right kind, and satisfies the required expressions; nil = all do
	prefer   []float64 // by node: the share of them that it misses; nil = there are no preferred expressions
	anchors  []int     // alive nodes that satisfy a near expression
	anchored bool      // the round trip from some open node to an anchor is known
	rtts     []float64 // by node: nanoseconds to the nearest anchor; NaN = unknown, negative = not computed
}

// wanted is what a chain wants of its nodes. Expressions are joined by newlines.
type wanted struct {
	require, prefer, near string
	adapter               bool
}

// preferencesMax is the maximum size of the cache.
const preferencesMax = 256

// preferencesOfSpec returns the preferences of a spec, or nil if it has none.
func (b *bound) preferencesOfSpec(s *placement.Spec) *preferences {
	return b.preferencesOf(wanted{
		strings.Join(s.Require, "\n"), strings.Join(s.Prefer, "\n"), strings.Join(s.Near, "\n"), s.Acks != nil,
	})
}

// preferencesOf is like preferencesOfSpec, for a class of chains.
func (b *bound) preferencesOf(key wanted) *preferences {
	if w := b.cachedPreferences[key]; w != nil || key == (wanted{}) && !b.adapters {
		return w
	}
	if b.cachedPreferences == nil || len(b.cachedPreferences) >= preferencesMax {
		b.cachedPreferences = map[wanted]*preferences{}
	}
	split := func(text string) []string { return strings.FieldsFunc(text, func(r rune) bool { return r == '\n' }) }
	b.cachedPreferences[key] = b.newPreferences(split(key.require), split(key.prefer), split(key.near), key.adapter)
	return b.cachedPreferences[key]
}

func (b *bound) newPreferences(require, prefer, near []string, adapter bool) *preferences {
	w := &preferences{}
	if len(require) > 0 || adapter || b.adapters {
		w.suit = make([]bool, len(b.nodes))
	}
	if len(prefer) > 0 {
		w.prefer = make([]float64, len(b.nodes))
	}
	for i := range b.nodes {
		n := b.nodes[i].Node
		if w.suit != nil {
			w.suit[i] = n.HasAdapter() == adapter && missed(n, require) == 0
		}
		if w.prefer != nil {
			w.prefer[i] = float64(missed(n, prefer)) / float64(len(prefer))
		}
		if n.State == placement.NodeAlive && missed(n, near) < len(near) {
			w.anchors = append(w.anchors, i)
		}
	}
	if len(w.anchors) > 0 {
		w.rtts = slices.Repeat([]float64{-1}, len(b.nodes))
		w.anchored = slices.ContainsFunc(b.open, func(i int) bool {
			_, known := b.distance(w, i)
			return known
		})
	}
	return w
}

// missed returns how many of the expressions n does not satisfy.
func missed(n *placement.Node, exprs []string) int {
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
func (b *bound) distance(w *preferences, i int) (rtt time.Duration, known bool) {
	if w.rtts[i] < 0 {
		w.rtts[i] = b.nearest(w.anchors, i)
	}
	if math.IsNaN(w.rtts[i]) {
		return 0, false
	}
	return time.Duration(w.rtts[i]), true
}

// nearest returns the nanoseconds from node i to the nearest anchor, or NaN if unknown.
func (b *bound) nearest(anchors []int, i int) float64 {
	least := math.NaN()
	for _, a := range anchors {
		rtt, known := b.facts.RTT(b.nodes[i].ID, b.nodes[a].ID)
		if a == i {
			rtt, known = 0, true // it is there
		}
		if known && !(float64(rtt) >= least) {
			least = max(float64(rtt), 0)
		}
	}
	return least
}
