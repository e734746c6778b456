package findings

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
)

// NotCounted is [api.Balance.Unknown] until a node has ended its first count.
const NotCounted = "the first count is under way"

// Wait is something for which a copy below the floor waits.
type Wait struct {
	Name  string // as in [api.LowCopy]
	Words string // they follow "waits for"
}

// Waits returns all that a copy may wait for, the most common first.
func Waits() []Wait {
	return []Wait{
		{"cooldown", "the cooldown to end"},
		{"gap", "a node that can take it and is better by the gap"},
		{"ban", "a return ban to end"},
		{"budget", "the budget of moves"},
		{"evict-after", "evict_after to pass"},
		{"evict-share", "the next round of evict_share"},
		{"open-move", "a move that is under way"},
		{"pinned", "the chain to be unpinned"},
		{"freeze", "the freeze to end"},
		{"scorer", "the scorer to work again"},
		{"desired", "a repair or another change of the chain"},
		{"lasting", "the owners' loads to settle"},
		{"unreplicated", "the primary to have nothing that its replicas lack"},
	}
}

// WaitWords returns the words for [api.LowCopy.WaitsFor], or that itself if a later version has added it.
func WaitWords(name string) string {
	for _, w := range Waits() {
		if w.Name == name {
			return w.Words
		}
	}
	return name
}

// Waiting returns a clause for each thing that copies wait for, such as "7 wait for the cooldown to end".
func Waiting(b *api.Balance) (clauses []string) {
	rest := b.BelowFloor
	add := func(n int, words string) {
		if n > 0 {
			clauses = append(clauses, plural.Grouped(n, "waits for ", "wait for ")+words)
		}
	}
	for _, w := range Waits() {
		add(b.WaitFor[w.Name], w.Words)
		rest -= b.WaitFor[w.Name]
	}
	add(rest, "something else")
	return clauses
}

// LowScore formats a score below a floor.
func LowScore(score float64) string { return strconv.FormatFloat(RoundDown(score, 3), 'f', -1, 64) }

// RoundDown cuts a score to so many decimals. Unlike rounding, that never makes a low score look like the floor.
func RoundDown(score float64, decimals int) float64 {
	return math.Floor(score*math.Pow10(decimals)+1e-6) / math.Pow10(decimals)
}

// ShownScore returns the one figure that people see for a node, or nil if it has none. That is the score, or the
// fitness if the server has added it as an axis.
func ShownScore(c *api.Candidate) *float64 {
	if n := len(c.Axes); n > 0 && c.Axes[n-1].Name == "fitness" {
		return c.Axes[n-1].Value
	}
	return c.Score
}

// addBalance adds the copies below the floor and the chains in cooldown to a summary. They are no fault, so they
// take only the place of statements that say nothing else.
func (in *Input) addBalance(out *api.Summary) {
	b := in.Status.Balance
	if b == nil || in.Status.Leader == nil || in.Status.Stale != nil {
		return
	}
	doing := &out.Doing
	if b.Lowest != nil {
		low := plural.Grouped(b.BelowFloor, "copy is", "copies are") + " below the floor"
		if out.Headline.Title == allWell {
			out.Headline.Title = "No fault, but " + low + "."
			out.Headline.Detail = join(out.Headline.Detail, "To list those below: holdfast chain list --below-floor")
		}
		if doing.Title == idle {
			doing.Title = "Waiting."
			if doing.Detail != repaired {
				doing.Detail = ""
			}
		}
		doing.Detail = join(doing.Detail, fmt.Sprintf("%s: %s. The lowest is %s on %s, with %s.",
			low, strings.Join(Waiting(b), ", "), b.Lowest.Chain, b.Lowest.Node, LowScore(b.Lowest.Score)))
	}
	if b.Unknown != "" && b.Unknown != NotCounted {
		doing.Detail = join(doing.Detail, "Which copies are below the floor is not known: "+b.Unknown+".")
	}
	if b.InCooldown > 0 {
		doing.Detail = join(doing.Detail, plural.Grouped(b.InCooldown, "chain is", "chains are")+" in cooldown.")
	}
}
