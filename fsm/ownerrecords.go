package fsm

import "github.com/holdfast-cluster/holdfast/placement"

// The records of owners, which only the snapshot has.

type ownerRecord struct {
	Chain       placement.ChainID     `cbor:"1,keyasint"`
	Node        placement.NodeID      `cbor:"2,keyasint,omitempty"`
	Incarnation placement.Incarnation `cbor:"3,keyasint,omitempty"`
	Token       placement.Token       `cbor:"4,keyasint,omitempty"`
	Since       placement.Time        `cbor:"5,keyasint"`
	Yielding    placement.YieldCause  `cbor:"6,keyasint,omitempty"`
	To          placement.NodeID      `cbor:"7,keyasint,omitempty"`
	Backoffs    []backoffRecord       `cbor:"8,keyasint,omitempty"`
	Pool        placement.PoolID      `cbor:"9,keyasint,omitempty"` // this and the following: level 10
	Revoked     bool                  `cbor:"10,keyasint,omitempty"`
	Moved       bool                  `cbor:"11,keyasint,omitempty"`
}

func ownerToRecord(o *placement.Owner) ownerRecord {
	return ownerRecord{
		o.Chain, o.Node, o.Incarnation, o.Token, o.Since, o.Yielding, o.To,
		convert(o.Backoffs, func(b placement.Backoff) backoffRecord { return backoffRecord(b) }),
		o.Pool, o.Revoked, o.Moved,
	}
}

func (r *ownerRecord) owner() *placement.Owner {
	return &placement.Owner{
		Chain: r.Chain, Node: r.Node, Incarnation: r.Incarnation, Token: r.Token, Since: r.Since, Yielding: r.Yielding, To: r.To,
		Backoffs: convert(r.Backoffs, func(b backoffRecord) placement.Backoff { return placement.Backoff(b) }),
		Pool:     r.Pool, Revoked: r.Revoked, Moved: r.Moved,
	}
}

// leaseRecord has what the owners do not tell of a lease.
type leaseRecord struct {
	Incarnation placement.Incarnation `cbor:"1,keyasint"`
	Superseded  placement.Time        `cbor:"2,keyasint"`
}
