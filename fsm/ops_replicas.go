package fsm

import "github.com/holdfast-cluster/holdfast/placement"

// The operations of this file change chains with acks. All are of [placement.ReplicationLevel].
// docs/internals/rules.md#replicas has the rules.

// GrantPrimary makes a process the owner of a vacant chain with acks. It carries the seals that prove its
// copy complete.
type GrantPrimary struct {
	Chain       placement.ChainID     `cbor:"1,keyasint"`
	Node        placement.NodeID      `cbor:"2,keyasint"`
	Incarnation placement.Incarnation `cbor:"3,keyasint"`
	Address     string                `cbor:"4,keyasint"` // of its copy
	Seal        placement.Token       `cbor:"5,keyasint"` // that the seals are for
	Seals       []Seal                `cbor:"6,keyasint,omitempty"`
	// AllowLoss grants the chain without that proof, and Node need not have a seal. Only an operator may
	// set it, or the leader for a chain with 0 acks or with contradicting seals (docs/internals/rules.md#r12).
	AllowLoss bool `cbor:"7,keyasint,omitempty"`
	// Keep makes it a [placement.LossyGrant]. Level 12.
	Keep bool `cbor:"8,keyasint,omitempty"`
	// Unwritten says that the copy has no write that a client made under the last token. Level 15.
	Unwritten bool `cbor:"9,keyasint,omitempty"`
}

// Seal is a [placement.Seal] in the log.
type Seal struct {
	Node    placement.NodeID `cbor:"1,keyasint"`
	Address string           `cbor:"2,keyasint"`
	Token   placement.Token  `cbor:"3,keyasint,omitempty"`
	Offset  uint64           `cbor:"4,keyasint,omitempty"`
}

// ChangeMembers changes the set of copies that count. It is refused unless Token is that of the present
// owner, and Revision that of the set.
type ChangeMembers struct {
	Chain    placement.ChainID  `cbor:"1,keyasint"`
	Token    placement.Token    `cbor:"2,keyasint"`
	Revision placement.Revision `cbor:"3,keyasint"`
	Enter    []Member           `cbor:"4,keyasint,omitempty"` // one that is a member only changes its address
	Leave    []placement.NodeID `cbor:"5,keyasint,omitempty"`
	// Checked are members that have nothing left of what the last lossy grant gave up. Level 12.
	Checked []placement.NodeID `cbor:"6,keyasint,omitempty"`
}

// Member is a [placement.Member] in the log.
type Member struct {
	Node    placement.NodeID `cbor:"1,keyasint"`
	Address string           `cbor:"2,keyasint"`
}

func (*GrantPrimary) kind() opKind  { return opGrantPrimary }
func (*ChangeMembers) kind() opKind { return opChangeMembers }

func (s Seal) seal() placement.Seal {
	return placement.Seal{Node: s.Node, Address: s.Address, Position: placement.Position{Token: s.Token, Offset: s.Offset}}
}
