package placement

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/holdfast-cluster/holdfast/internal/feature"
)

// ConditionsLevel is the feature level from which the state has the conditions of nodes, and knows
// which nodes must not vote.
const ConditionsLevel = feature.Conditions

// ConditionKind says what is wrong with a node.
type ConditionKind string

// Kinds of conditions (docs/internals/rules.md#s18).
const (
	ConditionFailing     ConditionKind = "failing"     // why the node is suspect, sick or dead; ends when it is alive
	ConditionSlowDisk    ConditionKind = "slow-disk"   // its synced writes are much slower than those of the others
	ConditionSlowLink    ConditionKind = "slow-link"   // its network is much slower than that of the others, or loses packets
	ConditionService     ConditionKind = "service"     // its service fails the health check
	ConditionCertificate ConditionKind = "certificate" // one of its certificates has expired, or will soon
	ConditionName        ConditionKind = "name"        // a host name does not resolve, or to a wrong address
)

// Kinds of conditions for a broken channel between a node and its peers. [Condition].Why says in which
// direction the channel is broken.
const (
	ConditionGossip ConditionKind = "gossip"
	ConditionRaft   ConditionKind = "raft"
	ConditionCalls  ConditionKind = "calls"
)

// ConditionOverloaded says that the run queue or the memory of a node is too high, and has not recovered.
const ConditionOverloaded ConditionKind = "overloaded"

// ConditionStalled says that work which the node began in its leader loop has stopped making progress.
const ConditionStalled ConditionKind = "stalled"

// Level returns the feature level from which the state has conditions of a known kind.
func (k ConditionKind) Level() int {
	if k == ConditionOverloaded || k == ConditionStalled {
		return feature.Steady
	}
	if k == ConditionGossip || k == ConditionRaft || k == ConditionCalls {
		return feature.Channels
	}
	return ConditionsLevel
}

// Known reports whether k is one of the kinds above.
func (k ConditionKind) Known() bool {
	switch k { //nolint:exhaustive // the others are those of workers
	case ConditionFailing, ConditionSlowDisk, ConditionSlowLink, ConditionService, ConditionCertificate, ConditionName,
		ConditionGossip, ConditionRaft, ConditionCalls, ConditionOverloaded, ConditionStalled:
		return true
	}
	return false
}

// Condition is something that is wrong with a node, with its cause. A node has at most one of each
// kind. It outlasts a change of leader and, unless it is [ConditionFailing], a restart of the node.
type Condition struct {
	Kind  ConditionKind
	Why   string // a clause without the node's name, as in "a synced write takes 210ms"
	Since Time
}

// WhyMax is the maximum length of the cause of a condition, in bytes.
const WhyMax = 400

// CheckWhy returns an error if a text cannot be the cause of a condition.
func CheckWhy(why string) error {
	if len(why) > WhyMax || !utf8.ValidString(why) || strings.ContainsFunc(why, unicode.IsControl) {
		return fmt.Errorf("cause: it must have at most %d bytes of text and no control character", WhyMax)
	}
	return nil
}

// CleanWhy makes any text, such as an error from another node, acceptable to [CheckWhy]. It shortens a long
// text in the middle, because errors end with their cause.
func CleanWhy(text string) string {
	if len(text) > WhyMax {
		const gap, head = " ... ", WhyMax / 4
		text = text[:head] + gap + text[len(text)-(WhyMax-head-len(gap)):]
	}
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, strings.ToValidUTF8(text, ""))
}

// Condition returns the node's condition of that kind, or nil.
func (n *Node) Condition(kind ConditionKind) *Condition {
	if i := slices.IndexFunc(n.Conditions, func(c Condition) bool { return c.Kind == kind }); i >= 0 {
		return &n.Conditions[i]
	}
	return nil
}

// Slow reports whether the disk or the link of the node is much slower than those of the others.
func (n *Node) Slow() bool { return n.Slowness() != nil }

// Slowness returns the condition because of which the node is slow, or nil.
func (n *Node) Slowness() *Condition {
	return cmp.Or(n.Condition(ConditionSlowDisk), n.Condition(ConditionSlowLink))
}

// Impaired reports whether the node should own no chain that another node can own: it is slow, or
// its service fails the health check.
func (n *Node) Impaired() bool { return n.Slow() || n.Condition(ConditionService) != nil }
