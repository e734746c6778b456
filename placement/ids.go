package placement

import (
	"math"
	"strconv"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/text/ident"
)

// ChainID is the id of a chain: 1 to 128 of A-Z a-z 0-9 . _ -, starting with a letter or
// digit. It is never used as a path (docs/internals/rules.md#s6).
type ChainID string

// NodeID is the id of a node: like [ChainID], with at most 64 characters.
type NodeID string

// Limits of identifiers, in bytes.
const (
	ChainIDMax = 128
	NodeIDMax  = 64
)

// ParseChainID checks and returns a chain id.
func ParseChainID(s string) (ChainID, error) {
	if err := ident.Check("chain id", s, ChainIDMax); err != nil {
		return "", err
	}
	return ChainID(s), nil
}

// ParseNodeID checks and returns a node id.
func ParseNodeID(s string) (NodeID, error) {
	if err := ident.Check("node id", s, NodeIDMax); err != nil {
		return "", err
	}
	return NodeID(s), nil
}

// Revision is the replicated counter (docs/internals/rules.md#s4). Generations, epochs, move ids and
// incarnations are values of this counter, so none repeats within a lineage.
type Revision uint64

// Generation is the revision at which a chain's spec, or the configuration, last changed. Conditional
// writes of the API (If-Match) check it.
type Generation uint64

// Epoch identifies one assignment of a chain to a node. A report with another epoch changes
// nothing.
type Epoch uint64

// MoveID identifies a move.
type MoveID uint64

// Incarnation identifies one run of a node's process. The state machine issues it when the process
// registers (docs/internals/rules.md#s2).
type Incarnation uint64

// Time is cluster time: nanoseconds since the cluster was bootstrapped, advanced only by the leader
// (docs/internals/rules.md#s13). It starts above zero, so that zero can mean [Never].
type Time int64

// Never is the time of something that has not happened, or will not.
const Never Time = 0

// Add returns t+d. Never plus any duration is [Never].
func (t Time) Add(d time.Duration) Time {
	if t == Never {
		return Never
	}
	return t + Time(d)
}

// Sub returns the duration from u to t.
func (t Time) Sub(u Time) time.Duration { return time.Duration(t - u) }

// Seconds returns t in seconds since the cluster was bootstrapped.
func (t Time) Seconds() float64 { return time.Duration(t).Seconds() }

// Score says how good a node is for a chain, from 0 to 1,000,000 (1.0). Scores are
// integers, so that 0.9-0.7 and 0.6-0.4 are equal.
type Score int64

// Bounds of a score.
const (
	ScoreOne Score = 1_000_000
	NoScore  Score = -1 // unknown, or not recorded
)

// ScoreOf rounds f to millionths and clamps it to [0,1]. ok is false for NaN and ±Inf.
func ScoreOf(f float64) (s Score, ok bool) {
	if math.IsNaN(f) || math.IsInf(f, 0) {
		return NoScore, false
	}
	return Score(math.Round(min(max(f, 0), 1) * float64(ScoreOne))), true
}

// Float returns the score in [0,1], and 0 for [NoScore].
func (s Score) Float() float64 { return float64(max(s, 0)) / float64(ScoreOne) }

// String returns the score with up to six decimals, or "-" for [NoScore].
func (s Score) String() string {
	if s == NoScore {
		return "-"
	}
	return strconv.FormatFloat(s.Float(), 'f', -1, 64)
}
