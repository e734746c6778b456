// Package replicamodel is a model of one chain with acks, and has only tests. They check that the rules of
// docs/internals/rules.md#replicas keep every confirmed write, and that none of R1 to R6 can be left out.
//
// The model has no clock: a token may end at any moment, a machine may act on any old state of the log, and
// the leader may use a message however late. The primary is chosen by the code of package placement. Nodes,
// adapters and the replicating software are modelled; operators, 0 acks and R8 are not.
//
// A second, smaller model has a clock. It checks in every state that under R11 no chain is granted while its
// last primary has a lease from members, and that no part of that rule can be left out.
//
// `make model-check DURATION=1h` tries new schedules for an hour, and searches larger worlds.
package replicamodel
