package pace

import (
	"math"
	"time"
)

// Changes of owners per second, by how late renewals are. They never stop: unlike a worker, each is work only once.
const (
	changesMin = 50
	changesMax = 20_000
	debtMax    = 400
	// budgetSaves is for how long a Budget saves up what is not used.
	budgetSaves = 200 * time.Millisecond
)

// Budget limits grants, hand-overs and first uses.
type Budget struct {
	left float64 // negative after more was spent than there was
	at   time.Duration
}

// Left returns how many chains may change their owners now.
func (b *Budget) Left(now, late time.Duration) int {
	rate := changesMin * math.Pow(changesMax/changesMin, share(late, slowest))
	b.left = min(b.left+rate*(now-b.at).Seconds(), rate*budgetSaves.Seconds())
	b.at = now
	return max(int(b.left), 0)
}

// Spend records changes. What exceeds the budget delays the next ones.
func (b *Budget) Spend(chains int) { b.left = max(b.left-float64(chains), -debtMax) }

// HandOverCost returns how many changes a hand-over counts as. Its requests come after a moment, and would all be
// under way before renewals were late.
func HandOverCost(late time.Duration) int {
	if late >= JoinsStop {
		return debtMax
	}
	return 50
}
