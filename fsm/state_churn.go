package fsm

import (
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Apply depends on these constants, so a change needs a new feature level.
const (
	churnWindow       = time.Hour
	churnBucketLength = 5 * time.Minute // the length of a bucket
	// If the rebalancer moves a copy again within repeatMoveWindow, the earlier move has gained little.
	repeatMoveWindow = 6 * time.Hour
	// churnBytesMax keeps a sum of bytes from overflowing, and small enough for JSON readers that use float64.
	churnBytesMax = 1<<53 - 1
)

// Churn counts the moves of copies from one node to another. Repairs and hand-overs are not among them.
type Churn struct {
	Moves int   // completed moves
	Bytes int64 // the size of their copies

	// Balance is how many moves the rebalancer has opened. Repeated counts those that moved a copy for the
	// second time in six hours, without an operator's change or a new node to explain it.
	Balance  int
	Repeated int
	Example  placement.ChainID // the chain of the last repeated move; it may be deleted by now
}

// Churn returns the moves of the hour before now. They are counted in steps of five minutes, so a move
// leaves the result after 55 to 60 minutes. now may be later than v.Now, because an idle cluster commits
// no time. ok is false below feature level 13, where nothing is counted.
// The last moves of an idle cluster may count again after all nodes have restarted.
func (v *View) Churn(now placement.Time) (sum Churn, ok bool) {
	for _, b := range v.churn.recent(now) {
		sum.Moves += b.Moves
		sum.Bytes = min(sum.Bytes+b.Bytes, churnBytesMax)
		sum.Balance += b.Balance
		sum.Repeated += b.Repeated
		if b.Example != "" {
			sum.Example = b.Example
		}
	}
	return sum, v.FeatureLevel >= feature.Steady
}

// churnBucket is the [Churn] of one churnBucketLength. It is also the record in a snapshot.
type churnBucket struct {
	Start    placement.Time    `cbor:"1,keyasint"`
	Moves    int               `cbor:"2,keyasint,omitempty"`
	Bytes    int64             `cbor:"3,keyasint,omitempty"`
	Balance  int               `cbor:"4,keyasint,omitempty"`
	Repeated int               `cbor:"5,keyasint,omitempty"`
	Example  placement.ChainID `cbor:"6,keyasint,omitempty"`
}

// churnBuckets has the buckets in which something was counted, oldest first. It is immutable, because
// views and forks share it.
type churnBuckets []churnBucket

// recent returns the buckets that began less than churnWindow before now.
func (all churnBuckets) recent(now placement.Time) churnBuckets {
	for len(all) > 0 && now.Sub(all[0].Start) >= churnWindow {
		all = all[1:]
	}
	return all
}

// writableChurnBucket returns the bucket of the present time, and removes the expired ones.
func (s *state) writableChurnBucket() *churnBucket {
	start := s.now - s.now%placement.Time(churnBucketLength)
	s.churn = slices.Clone(s.churn.recent(s.now))
	if len(s.churn) == 0 || s.churn[len(s.churn)-1].Start != start {
		s.churn = append(s.churn, churnBucket{Start: start})
	}
	return &s.churn[len(s.churn)-1]
}

// countCompletedMove counts a move of c that has just completed, unless it is a repair.
func (s *state) countCompletedMove(c *placement.Chain, m *placement.Move) {
	if s.level < feature.Steady || m.From == "" {
		return
	}
	v := s.liveView()
	b := s.writableChurnBucket()
	b.Moves++
	b.Bytes = min(b.Bytes+v.SizeOf(c), churnBytesMax)
}

// countOpenedMove counts a move that the rebalancer opens. It must be called before startCooldown, which
// changes the return bans.
func (s *state) countOpenedMove(c *placement.Chain, d *placement.Decision) {
	if s.level < feature.Steady || d.Cause != placement.CauseBalance {
		return
	}
	b := s.writableChurnBucket()
	b.Balance++
	if s.isRepeatedMove(c, s.node(d.From), s.node(d.To)) {
		b.Repeated++
		b.Example = c.ID
	}
}

// isRepeatedMove reports whether a move takes a copy that the rebalancer itself has recently put on the
// source node. The chain's return bans record when that happened.
//
// A move does not count as repeated if the situation has changed since: an operator has changed one of the
// two nodes, or the target has joined or come back. For example, if n4 joins and then n5, n5 rightly takes
// copies that n4 has just received.
func (s *state) isRepeatedMove(c *placement.Chain, from, to *placement.Node) bool {
	changed := max(from.OperatorChangedAt, to.OperatorChangedAt, to.Since)
	return slices.ContainsFunc(c.ReturnBans, func(b placement.ReturnBan) bool {
		return b.Copy == from.ID && b.At >= changed && s.now.Sub(b.At) < repeatMoveWindow
	})
}
