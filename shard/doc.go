// Package shard is the [holder.Adapter] for a Go service that keeps its shards in local files, and writes to them.
// A shard then moves and fails over without losing an acknowledged write.
//
// You write a [Store], which knows the files. A [Set] does the bookkeeping: it gives each copy a directory and a
// role, passes the primary's changes to the replicas, and lets requests in only at the primary. On each node:
//
//	set, err := shard.New(shard.Config{Node: cfg.Node, Dir: dir, Address: address, Open: openStore})
//	cfg.Adapter = set
//	node, err := agent.New(cfg)
//	// run the node; after <-node.Ready():
//	cluster, err := client.New([]string{node.HTTPAddr()}) // package api/client
//	owners, err := route.Open(ctx, cluster, route.Options{Enter: set.Enter})
//	mux.Handle(shard.Path, set)
//	mux.Handle("/", owners.Forward(chainOf, handler)) // handler calls shard.Use
//	// serve mux at address until the node has stopped; then:
//	set.Close()
//
// Create each shard as a chain with acks, such as api.Spec{Desired: new(3), Acks: new(1)}; route.Slots does that for
// a fixed number of shards. [Use] returns when so many replicas have a write. With acks 0, moves lose nothing either,
// but a failover can. examples/shards is a whole service, with its test.
//
// Set [Config].Secrets: without them, whoever reaches [Path] can read all data, and confirm writes. Test your store
// with package shardtest, and then set [Config].Relocatable.
//
// Everything is safe for concurrent use. Each replica has one goroutine.
//
// # Full copies
//
// With [Config].Relocatable, a replica that needs all data builds a full copy in "data.new", beside the store's
// directory "data", and replaces that whole directory. A crash at any step leaves the old copy or the new one.
// Without the setting, a full copy goes through a spool file into one transaction of the open store, which can take
// three times the shard's space. A spool file is also used, if it fits, after a transfer of over 10 s has broken
// off, in case the store reads too slowly.
//
// # A volume that fails
//
// Every 2 s, each node writes one byte to the volume of its shards. If that fails, or hangs for 10 s, holdfast
// status warns, and each primary there gives way. That needs acks + 1 replicas on sound volumes. Otherwise the
// primary stays, and serves reads.
//
// # Room for full copies
//
// A node makes four full copies at a time, and those of up to 64 KiB have a queue of their own. So leave room for
// its four largest shards once more. If the outdated copy is in the way, that is deleted after about two minutes.
package shard
