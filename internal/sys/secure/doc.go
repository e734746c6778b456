// Package secure loads the TLS certificates and gossip keys of a node from files, which
// may change while the node runs.
//
// The node port uses TLS 1.3 with certificates on both sides. A certificate must not only
// come from the right authority, but also have the name returned by [NodeName], which
// means "a node of this cluster". So one authority can serve several clusters, and its
// certificates for clients, web servers and people give no access to node ports. A
// certificate does not say which node of the cluster it belongs to: every node takes part
// in all decisions, so a node that lies about its id gains nothing.
//
// [Certificates] and [Keys] re-read their files when Refresh is called. Invalid files are
// ignored: the old content remains in use, and the error is returned once. [Init] creates
// a complete set of files for a cluster, and [Renew] extends their validity.
//
// The package starts no goroutine. All methods are safe for concurrent use.
package secure
