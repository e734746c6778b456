// Package cluster is a part of a Holdfast node: it runs one member of a cluster. The member finds and
// watches the other nodes by gossip, takes part in Raft, and runs the scheduler while it is the leader.
// [New] creates the parts; [Node.Run] starts them in order and stops them in reverse order.
//
//	consensus    raft: proposals, linearizable reads, restore, heartbeat
//	membership   bootstrapping, joining, leaving and recovering a cluster
//	leader       what only the leader does: observe, plan, propose
//	gossip       discovery and failure detection; carries telemetry
//	rpc          calls between nodes
//	pledge, voters, tuning  the rules behind these, without I/O
//	datadir, logstore       what they keep on disk
//
// The parts do not know the Node, whose methods forward to them. new.go makes each part from earlier ones,
// and start.go runs and stops them. Where two parts need each other, an interface in cycles.go breaks the
// cycle.
//
// This package also connects the holder loop, which manages the local copies, to the cluster: the loop
// reads its tasks from the local view and sends its reports to the leader.
//
// # What it does not do
//
// It serves no HTTP: package agent serves the API on the listeners that a Node provides.
// It stores neither content nor telemetry history. It does not restart itself: if the log
// store fails or an entry cannot be applied, Run returns an error and a supervisor must
// restart the process.
//
// # Concurrency
//
// New starts no goroutine, and Run returns when all goroutines have ended. All other
// methods are safe for concurrent use. No lock is held during I/O or while waiting.
//
// # Testing
//
// Whole clusters of real nodes, with real raft, gossip and bolt files, run in
// testing/synctest bubbles on the simulated network of internal/testing/simnet; a
// few tests use real sockets.
//
// To run a node in your program, use package agent.
package cluster
