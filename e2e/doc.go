// Package e2e tests the built binary like a user: with real processes, loopback sockets, files, and
// kill -9. The tests have the build tag e2e, and HOLDFAST_BIN is the path of the binary.
// HOLDFAST_OLD_BINS and HOLDFAST_NEXT_BIN are the builds of the other feature levels. `make e2e`
// sets all of them. The builds of unreleased levels are used only if HOLDFAST_UNRELEASED is set.
//
// This package is a part of a node. To run a node in your program, use package agent.
package e2e
