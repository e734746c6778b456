// Package redis runs a stock redis-server for each copy of a chain (docs/operate/redis.md).
//
// A sealed server follows port 0, at which nothing can listen. The token is the name of a function, which
// Redis replicates and saves, but which is no key that clients could flush or evict. A replica logs in as
// a user that exists for one node, chain and token. Clients are the user "default".
//
// The package decides nothing about replication. The servers share no mutable state, and the calls for
// one of them are serial.
package redis
