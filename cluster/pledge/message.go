package pledge

import (
	"slices"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/tuning"
)

// Server is a server of the first configuration.
type Server struct {
	NodeID   string `json:"node"`
	Instance string `json:"instance"` // id of its data directory, which is also its raft server id
	Address  string `json:"address"`  // advertised address of its node port
}

// Proposal is a proposed first configuration. It is immutable: a different one has a
// different number.
type Proposal struct {
	Number    string        `json:"number"`     // unique
	Cluster   string        `json:"cluster"`    // name of the cluster
	ClusterID string        `json:"cluster_id"` // id that the cluster will have
	Expect    int           `json:"expect"`     // number of servers
	Proposer  Server        `json:"proposer"`
	Servers   []Server      `json:"servers"`             // sorted by node id, proposer first
	Heartbeat time.Duration `json:"heartbeat,omitempty"` // the longest timeout that any of the servers needs
}

// Allows reports whether a node that has pledged to p accepts raft messages from
// this peer.
func (p Proposal) Allows(clusterID, nodeID, instance string) bool {
	return clusterID == p.ClusterID && slices.ContainsFunc(p.Servers, func(s Server) bool {
		return s.NodeID == nodeID && s.Instance == instance
	})
}

func (p Proposal) hasServer(s Server) bool { return slices.Contains(p.Servers, s) }

func (p Proposal) equal(q Proposal) bool {
	same := slices.Equal(p.Servers, q.Servers)
	return same && p.Number == q.Number && p.Cluster == q.Cluster && p.ClusterID == q.ClusterID &&
		p.Expect == q.Expect && p.Proposer == q.Proposer && p.Heartbeat == q.Heartbeat
}

// isValid reports whether a received proposal is complete and consistent.
func (p Proposal) isValid() bool {
	sorted := slices.IsSortedFunc(p.Servers, byNode) &&
		len(slices.CompactFunc(slices.Clone(p.Servers), func(a, b Server) bool { return a.NodeID == b.NodeID })) == p.Expect
	possible := p.Heartbeat == 0 || p.Heartbeat == tuning.Step(p.Heartbeat)
	return p.Number != "" && p.ClusterID != "" && len(p.Servers) == p.Expect && sorted &&
		p.hasServer(p.Proposer) && possible
}

func byNode(a, b Server) int { return strings.Compare(a.NodeID, b.NodeID) }

// Kind is the kind of a Request.
type Kind string

// The kinds of requests.
const (
	KindStatus  Kind = "status"  // get the node's identity and state
	KindAsk     Kind = "ask"     // ask the receiver to pledge to Request.Proposal
	KindRelease Kind = "release" // tell the receiver that proposal Request.Number is withdrawn
	KindQuery   Kind = "query"   // ask the proposer for the state of proposal Request.Number
)

// Request is a request between nodes before there is a cluster. Decoders must ignore
// unknown fields.
type Request struct {
	Kind     Kind      `json:"kind"`
	From     Server    `json:"from"`
	Cluster  string    `json:"cluster"`
	Expect   int       `json:"expect"`
	Proposal *Proposal `json:"proposal,omitempty"` // for KindAsk
	Number   string    `json:"number,omitempty"`   // for KindRelease or KindQuery
}

// Outcome is the result of an ask, a release or a query.
type Outcome string

// The outcomes.
const (
	Pledged   Outcome = "pledged"   // ask: the pledge is durable
	Refused   Outcome = "refused"   // see Code and Text
	Released  Outcome = "released"  // release: there is no pledge to that number
	Pending   Outcome = "pending"   // query: not decided yet
	Withdrawn Outcome = "withdrawn" // query: will never bootstrap
	Decided   Outcome = "decided"   // query: bootstraps, or already has
	Unknown   Outcome = "unknown"   // query: not a proposal of this instance
)

// Codes of a refused request.
const (
	CodeWrongCluster = "wrong-cluster" // different --cluster
	CodeMixedExpect  = "mixed-expect"  // different --bootstrap-expect
	CodeMember       = "member"        // the node is already in a cluster
	CodePledged      = "pledged"       // the node has pledged to another proposal
	CodeInvalid      = "invalid"       // the request is invalid
	CodeNotProposer  = "not-proposer"  // only the proposing instance may withdraw
)

// Answer is the reply to a Request. It always includes the identity and the state of the
// node.
type Answer struct {
	From      Server        `json:"from"`
	Cluster   string        `json:"cluster"`
	ClusterID string        `json:"cluster_id,omitempty"` // set if the node is a member
	Expect    int           `json:"expect"`
	Heartbeat time.Duration `json:"heartbeat,omitempty"` // the shortest timeout that the node can sustain
	PledgedTo *Server       `json:"pledged_to,omitempty"`
	Outcome   Outcome       `json:"outcome,omitempty"`
	Code      string        `json:"code,omitempty"`
	Text      string        `json:"text,omitempty"`
}

// Send is a request and its destination.
type Send struct {
	To       string // address of a node port
	Instance string // the instance that must answer; "" = any, for KindStatus
	Request  Request
}

// Status returns a request for the status of whichever node has the address of s.
func (s Send) Status() Send {
	return Send{To: s.To, Request: Request{Kind: KindStatus, From: s.Request.From, Cluster: s.Request.Cluster, Expect: s.Request.Expect}}
}
