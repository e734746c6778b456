package tidy

import (
	"regexp"
	"slices"
	"strings"
)

// dialsAnyone matches the calls that reach whichever node is at an address.
var dialsAnyone = regexp.MustCompile(`\brpc\.Call(Often)?\[|\btransport\.(Call|Anyone)\(|\.Dial\(\w+, transport\.Kind|\.HTTPTransport\(`)

// checkDial allows such calls only for joining and gossip, for benchmarks and tests, and in the
// packages that define them (docs/internals/rules.md#s27).
func (c *checker) checkDial(rel string, number int, line string) {
	allowed := []string{
		"transport/", "cluster/rpc/", "cluster/gossip/", "cluster/membership/", "cmd/holdfast/internal/bench/",
		"cluster/internal/seeds/",
		"cmd/holdfast/internal/cli/agentcmd/misread.go", // asks the nodes of --join for the name of their cluster
	}
	if !strings.HasSuffix(rel, ".go") || strings.HasSuffix(rel, "_test.go") ||
		slices.ContainsFunc(allowed, func(dir string) bool { return strings.HasPrefix(rel, dir) }) {
		return
	}
	if found := dialsAnyone.FindString(line); found != "" {
		c.found = append(c.found, Violation{
			Rule: RuleDial, File: rel, Line: number, Name: found,
			Text: "an address is not an identity, and another node may have it: dial a transport.Target, as rpc.CallTarget does",
		})
	}
}
