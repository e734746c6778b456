// Package lobby connects a node's gossip with its membership while the node looks for a cluster.
//
// The lobby is the memberlist of the nodes that wait for a cluster. A new node joins it through its seeds, and finds
// there the other new nodes, or the members of a cluster. Package gossip runs that memberlist, and records here whom
// it has found. Package membership calls those nodes, to bootstrap with them or to be admitted.
//
// A node passes its [Lobby] to both packages in the context of their Run methods, which keeps it out of
// their public APIs. Without a Lobby, gossip has only the members' memberlist.
//
// Everything is safe for concurrent use.
package lobby
