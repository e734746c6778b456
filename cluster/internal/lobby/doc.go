// Package lobby connects a node's gossip with its membership while the node looks for a cluster.
//
// The lobby is the memberlist of the nodes that wait for a cluster. A new node joins it through its seeds, and finds
// there the other new nodes, or the members of a cluster. Package gossip runs that memberlist, and records here whom
// it has found. Package membership calls those nodes, to bootstrap with them or to be admitted.
//
// The APIs of both packages are released, so a node gives them its [Lobby] in the context of their Run. Without
// one, they gossip only as members.
//
// Everything is safe for concurrent use.
package lobby
