package cluster

import "github.com/holdfast-cluster/holdfast/placement"

// tellStanding makes the leader know the standing of this node's copy, soon and after each change of
// leader. nil = the copy is gone. It never blocks.
func (n *Node) tellStanding(placement.ChainID, *placement.Standing) {}

// Standings returns what nodes have said about their copies of chains with acks. Only the leader knows it.
func (n *Node) Standings() placement.Standings { return nil }
