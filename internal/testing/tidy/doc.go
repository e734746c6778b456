// Package tidy is a test of the repository's rules that no linter of .golangci.yml can check: pure
// packages are deterministic, nodes are dialed by identity, tests sleep only in bubbles and audit
// their nodes, and the links and names in the docs exist. `make tidy` runs it.
//
// It parses the Go source and reports each violation with a reason. Only the rule against map
// iteration needs type information.
//
// testdata has cases for each rule; TestHouse applies the rules to this repository. Two more tests
// check its product code: imports follow the picture of the packages, and feature levels have names.
// Others check that the README quotes its figures from the manual, and that one page has all measurements.
//
// The folder golden makes growth visible in a diff. It lists the exported names of the public packages,
// and the modules that each of them links. `make golden` rewrites both lists.
package tidy
