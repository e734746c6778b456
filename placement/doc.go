// Package placement defines the domain types of Holdfast: chains, nodes, holders, moves,
// decisions, and an immutable [View] of them at one revision.
//
// It is pure: it has no encoding, network or clock, and results depend only on arguments,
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
//	view, chain, spec, node, config, ids                 the state
//	rules, moves, decision, returns                      when a copy may move, and the records of that
//	task, report, facts                                  what a node must do, and what it says
//	labels, keys, expression, isolation                  constraints
//	load, resources, capabilities, quota                 what chains use, and nodes offer
//	health, copyhealth, condition, absence               what is wrong
//	exposure, shortfall, whyexposed                      what is at risk
//	owner, pool, poolrules, worker                       ownership, and pools
//	replication, primary, standing, silence, lossygrant  chains with acks
package placement
