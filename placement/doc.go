// Package placement defines the domain types of Holdfast: chains, nodes, holders, moves,
// decisions, and an immutable [View] of them at one revision.
//
// Most programs need only a few of its names:
//
//   - [ChainID] and [NodeID] identify chains and nodes.
//   - [Chain], with its [Spec], and [Node] are what a scorer rates.
//   - [Token] is the fencing token of a chain's owner.
//   - [Position] is how an adapter reports which writes a copy has.
//   - [View] is the state of the cluster, as a scorer or a test reads it.
//
// # Inside a node
//
// The other names mainly serve the scheduler and the state machine.
//
// The package is pure: it has no encoding, network or clock, and results depend only on arguments,
// so every node with the same state gets the same result. Package fsm encodes the log,
// package api the JSON.
//
// Values reached through a [View] are shared and immutable. Any goroutine may read them.
//
// The safety rules are implemented here, and only here. The scheduler uses them to plan,
// the state machine to refuse.
//
// # Files
//
//	view, chain, spec, node, config, ids                the state
//	rules, moves, decision, returnban, relief           when a copy may move, and the records of moves
//	task, report, telemetry                             what a node must do, and what it reports
//	labels, labelkeys, expression, isolation            constraints
//	load, resources, capabilities, quota                what chains use, and nodes offer
//	health, copyhealth, condition, maintenance          faults and planned outages
//	exposure, shortfall, whyexposed                     chains that are badly spread, or do not fit
//	owner, pool*, worker, crashes                       ownership, and pools
//	replication, primary, replicastatus, directrenewal  databases
//	lossygrant, ceiling                                 databases whose primary may lack writes
package placement
