package placement

import "time"

// LagSmall is the most that a replica may lag and still take over from the primary in a hand-over
// (docs/internals/rules.md#r5).
const LagSmall = 2 * time.Second

// Standing is a node's status report about its copy of a database. It is sent to the leader and not written to
// the Raft log, so only the leader knows it. It is immutable.
type Standing struct {
	ID       string // see [Replication].ID
	Address  string
	Position *Position // nil = the copy has lost data (docs/internals/rules.md#r6)
	// Sealed is the highest fencing token under which the copy has stopped leading and following; see [Seal]. It
	// is 0 if the copy was not sealed when Position was read.
	Sealed Token
	// Renewing says that this sealed copy may have given the last primary a lease renewal that has not expired yet
	// (docs/internals/rules.md#r11).
	Renewing bool
	// Unwritten says that this sealed copy was the primary under Position.Token, and that no client wrote during
	// that time.
	Unwritten bool

	Error string // why the adapter's last step failed or hangs; the other fields then keep their earlier values
	// Checked is the token of the last [LossyGrant], a choice of primary that may have lost writes. It is set
	// once the copy is known to hold none of the lost writes.
	Checked   Token
	SetsAside bool // the adapter can save the copy's old data before it copies the primary's
	// Unproven is where the data of a copy without a Position seems to end; nil = unknown.
	Unproven *Position
	Vitals   Vitals

	// These are only set by a primary.
	Leads   Token
	Serving bool  // the primary accepts clients (docs/internals/rules.md#r3)
	Lags    []Lag // the lag of each connected replica, sorted by node
	// Detached lists the members that the primary asks to remove from the replica set. DetachedAt is the
	// [Replication].Revision on which the request is based (docs/internals/rules.md#r1).
	Detached   []NodeID
	DetachedAt Revision

	Heard Time // when the node last confirmed this report to the leader; set by the leader
}

// PromptReplicas returns how many replicas of a primary are connected, and lag by at most [LagSmall].
func (s *Standing) PromptReplicas() (count int) {
	for _, l := range s.Lags {
		if l.Time <= LagSmall {
			count++
		}
	}
	return count
}

// Lag says how far a replica is behind its primary.
type Lag struct {
	Node   NodeID
	Offset uint64        // how much the replica has not confirmed yet, in the unit of Position.Offset
	Time   time.Duration // the age of the oldest write that the replica has not confirmed
}

// Standings looks up the status report of a node's current process about its copy of a database, or returns
// nil. It never returns a report about an earlier chain with the same id. A nil Standings has no reports.
type Standings func(ChainID, NodeID) *Standing

// Of returns the node's status report about the chain, or nil. s may be nil.
func (s Standings) Of(chain ChainID, node NodeID) *Standing {
	if s == nil {
		return nil
	}
	return s(chain, node)
}
