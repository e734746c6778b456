package fsm

import "github.com/holdfast-cluster/holdfast/placement"

// This file has the operations on databases, which need [placement.ReplicationLevel]
// (docs/internals/rules.md#replicas).

// GrantPrimary makes a node's process the primary of a database that has none. Its Seals, the final
// positions of the copies, must prove that the node has every confirmed write.
type GrantPrimary struct {
	Chain       placement.ChainID     `cbor:"1,keyasint"`
	Node        placement.NodeID      `cbor:"2,keyasint"`
	Incarnation placement.Incarnation `cbor:"3,keyasint"`
	Address     string                `cbor:"4,keyasint"` // of the node's copy
	Seal        placement.Token       `cbor:"5,keyasint"` // the ended fencing token that Seals refer to
	Seals       []Seal                `cbor:"6,keyasint,omitempty"`
	// AllowLoss grants the chain even if Seals do not prove that Node has every confirmed write, or lack Node.
	// An operator may set it. The leader may set it only for a database with 0 acks, or if the seals
	// contradict each other (docs/internals/rules.md#r12).
	AllowLoss bool `cbor:"7,keyasint,omitempty"`
	// Keep records a [placement.LossyGrant], so that copies with writes that Node lacks are kept. Added in
	// feature level 12.
	Keep bool `cbor:"8,keyasint,omitempty"`
	// Unwritten says that the new primary's copy has no client write from the previous primary's time. Added
	// in feature level 15.
	Unwritten bool `cbor:"9,keyasint,omitempty"`
}

// Seal is the position that a copy reports once it has stopped leading or following under the old fencing
// token. It is the log's encoding of [placement.Seal].
type Seal struct {
	Node    placement.NodeID `cbor:"1,keyasint"`
	Address string           `cbor:"2,keyasint"`
	Token   placement.Token  `cbor:"3,keyasint,omitempty"`
	Offset  uint64           `cbor:"4,keyasint,omitempty"`
}

// ChangeMembers changes the members of a database: the copies that may have confirmed writes. It is refused
// unless Token is the current primary's token, and Revision is the current revision of the member set.
type ChangeMembers struct {
	Chain    placement.ChainID  `cbor:"1,keyasint"`
	Token    placement.Token    `cbor:"2,keyasint"`
	Revision placement.Revision `cbor:"3,keyasint"`
	Enter    []Member           `cbor:"4,keyasint,omitempty"` // new members, or new addresses of members
	Leave    []placement.NodeID `cbor:"5,keyasint,omitempty"`
	// Checked lists members that are known to have none of the writes that the last lossy grant gave up. Added
	// in feature level 12.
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
