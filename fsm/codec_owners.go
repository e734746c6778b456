package fsm

import (
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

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
	Pool        placement.PoolID      `cbor:"9,keyasint,omitempty"` // from here on: feature level 10
	Revoked     bool                  `cbor:"10,keyasint,omitempty"`
	Moved       bool                  `cbor:"11,keyasint,omitempty"`

	Replication *replicationRecord `cbor:"12,keyasint,omitempty"` // since feature level 11
	Suspicion   *suspicionRecord   `cbor:"13,keyasint,omitempty"` // since feature level 12
}

type suspicionRecord struct {
	Last    int   `cbor:"1,keyasint"`
	Crashes int   `cbor:"2,keyasint"`
	Chance  int64 `cbor:"3,keyasint"`
}

func ownerToRecord(o *placement.Owner) ownerRecord {
	return ownerRecord{
		o.Chain, o.Node, o.Incarnation, o.Token, o.Since, o.Yielding, o.To,
		convert(o.Backoffs, func(b placement.Backoff) backoffRecord { return backoffRecord(b) }),
		o.Pool, o.Revoked, o.Moved, replicationToRecord(o.Replication), (*suspicionRecord)(o.Suspicion),
	}
}

func (r *ownerRecord) owner() *placement.Owner {
	return &placement.Owner{
		Chain: r.Chain, Node: r.Node, Incarnation: r.Incarnation, Token: r.Token, Since: r.Since, Yielding: r.Yielding, To: r.To,
		Backoffs: convert(r.Backoffs, func(b backoffRecord) placement.Backoff { return placement.Backoff(b) }),
		Pool:     r.Pool, Revoked: r.Revoked, Moved: r.Moved, Replication: r.Replication.replication(),
		Suspicion: (*placement.Suspicion)(r.Suspicion),
	}
}

type replicationRecord struct {
	ID       string             `cbor:"1,keyasint"`
	Acks     int                `cbor:"2,keyasint,omitempty"`
	Members  []Member           `cbor:"3,keyasint,omitempty"`
	Revision placement.Revision `cbor:"4,keyasint"`
	Seal     placement.Token    `cbor:"5,keyasint"`
	Primary  placement.NodeID   `cbor:"6,keyasint,omitempty"`
	From     *positionRecord    `cbor:"7,keyasint,omitempty"`
	Doubted  bool               `cbor:"8,keyasint,omitempty"`
	Lossy    *lossyGrantRecord  `cbor:"9,keyasint,omitempty"` // from here on: feature level 12
	Retained []placement.NodeID `cbor:"10,keyasint,omitempty"`

	DirectTTL time.Duration `cbor:"11,keyasint,omitempty"`

	Ceilings []ceilingRecord `cbor:"12,keyasint,omitempty"` // from here on: feature level 15
	Written  *positionRecord `cbor:"13,keyasint,omitempty"`
}

type ceilingRecord struct {
	Token placement.Token    `cbor:"1,keyasint"`
	At    positionRecord     `cbor:"2,keyasint"`
	Nodes []placement.NodeID `cbor:"3,keyasint"`
}

func ceilingToRecord(c placement.Ceiling) ceilingRecord {
	return ceilingRecord{c.Token, positionRecord(c.At), c.Nodes}
}

func (c ceilingRecord) ceiling() placement.Ceiling {
	return placement.Ceiling{Token: c.Token, At: placement.Position(c.At), Nodes: c.Nodes}
}

type lossyGrantRecord struct {
	Token     placement.Token    `cbor:"1,keyasint"`
	From      *positionRecord    `cbor:"2,keyasint,omitempty"`
	Unchecked []placement.NodeID `cbor:"3,keyasint,omitempty"`
}

type positionRecord struct {
	Token  placement.Token `cbor:"1,keyasint"`
	Offset uint64          `cbor:"2,keyasint"`
}

func replicationToRecord(r *placement.Replication) *replicationRecord {
	if r == nil {
		return nil
	}
	members := convert(r.Members, func(m placement.Member) Member { return Member(m) })
	var lossy *lossyGrantRecord
	if g := r.Lossy; g != nil {
		lossy = &lossyGrantRecord{g.Token, (*positionRecord)(g.From), g.Unchecked}
	}
	return &replicationRecord{
		r.ID, r.Acks, members, r.Revision, r.Seal, r.Primary, (*positionRecord)(r.From), r.Doubted,
		lossy, r.Retained, r.DirectTTL, convert(r.Ceilings, ceilingToRecord), (*positionRecord)(r.Written),
	}
}

func (r *replicationRecord) replication() *placement.Replication {
	if r == nil {
		return nil
	}
	var lossy *placement.LossyGrant
	if g := r.Lossy; g != nil {
		lossy = &placement.LossyGrant{Token: g.Token, From: (*placement.Position)(g.From), Unchecked: g.Unchecked}
	}
	return &placement.Replication{
		ID: r.ID, Acks: r.Acks, Members: convert(r.Members, func(m Member) placement.Member { return placement.Member(m) }),
		Revision: r.Revision, Seal: r.Seal, Primary: r.Primary, From: (*placement.Position)(r.From), Doubted: r.Doubted,
		Lossy: lossy, Retained: r.Retained, DirectTTL: r.DirectTTL,
		Ceilings: convert(r.Ceilings, ceilingRecord.ceiling), Written: (*placement.Position)(r.Written),
	}
}

// leaseRecord has the part of a lease that cannot be derived from the owner records.
type leaseRecord struct {
	Incarnation placement.Incarnation `cbor:"1,keyasint"`
	Superseded  placement.Time        `cbor:"2,keyasint"`
}
