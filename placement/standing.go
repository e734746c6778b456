package placement

import "time"

// LagSmall is the lag up to which a replica is fit for a hand-over (docs/internals/rules.md#r5).
const LagSmall = 2 * time.Second

// Standing is what a node says about its copy of a chain with acks. It travels outside the log, so only
// the leader knows it. It is immutable.
type Standing struct {
	ID       string // see [Replication].ID
	Address  string
	Position *Position // nil = the copy has lost data (docs/internals/rules.md#r6)
	// Sealed is the highest token under which the copy neither leads nor follows, if it was sealed when
	// Position was read. Otherwise it is 0.
	Sealed Token
	// Renewing says that a direct renewal by this sealed copy may not have run out (docs/internals/rules.md#r11).
	Renewing bool
	// Unwritten says that this sealed copy has led under the token of Position, and no client has written then.
	Unwritten bool

	Error string // why the last step failed or hangs; the other fields are then from before
	// Checked is the token of the last [LossyGrant], once the copy has nothing that the grant left behind.
	Checked   Token
	SetsAside bool // the adapter can keep the copy's data when it must be refilled
	// Unproven is where the data of a copy without a Position seems to end; nil = unknown.
	Unproven *Position
	Vitals   Vitals

	// These are only set by a primary.
	Leads   Token
	Serving bool  // clients are let in (docs/internals/rules.md#r3)
	Lags    []Lag // of the replicas that are connected, sorted by node
	// Detached asks that these members leave the set of revision DetachedAt (docs/internals/rules.md#r1).
	Detached   []NodeID
	DetachedAt Revision

	Heard Time // when the leader last heard that this still holds; nodes leave it 0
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
	Offset uint64        // that it has not confirmed
	Time   time.Duration // for how long the primary has had the oldest of that
}

// Standings returns what the present process of a node has said about its copy of a chain, or nil. It never
// returns a standing of an earlier chain with that id. A nil function knows nothing.
type Standings func(ChainID, NodeID) *Standing

// Of calls s, which may be nil.
func (s Standings) Of(chain ChainID, node NodeID) *Standing {
	if s == nil {
		return nil
	}
	return s(chain, node)
}
