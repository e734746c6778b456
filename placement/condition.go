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

// ConditionsLevel is the feature level that adds [Node].Conditions and [Node].NonVoter.
const ConditionsLevel = feature.Conditions

// ConditionKind says what is wrong with a node.
type ConditionKind string

// Kinds of conditions (docs/internals/rules.md#s18).
const (
	ConditionFailing     ConditionKind = "failing"     // the node is suspect, sick or dead
	ConditionSlowDisk    ConditionKind = "slow-disk"   // the node syncs writes much more slowly than its peers
	ConditionSlowLink    ConditionKind = "slow-link"   // the node's network loses packets, or is unusually slow
	ConditionService     ConditionKind = "service"     // its service fails the health check
	ConditionCertificate ConditionKind = "certificate" // one of its certificates has expired, or will soon
	ConditionName        ConditionKind = "name"        // a host name fails to resolve, or gives a wrong address
)

// Kinds of conditions for a broken channel between a node and its peers. [Condition].Why says in which
// direction the channel is broken.
const (
	ConditionGossip ConditionKind = "gossip"
	ConditionRaft   ConditionKind = "raft"
	ConditionCalls  ConditionKind = "calls"
)

// ConditionOverloaded says that a node's CPU run queue or memory use has become too high, and has not
// recovered yet.
const ConditionOverloaded ConditionKind = "overloaded"

// ConditionStalled says that work which the node began in its leader loop has stopped making progress.
const ConditionStalled ConditionKind = "stalled"

// Level returns the feature level that added this kind of condition. The kind must be known.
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

// Condition is something that is wrong with a node, with its cause. A node has at most one of each kind.
// Conditions survive a change of leader. All kinds but [ConditionFailing] also survive a restart of the
// node.
type Condition struct {
	Kind  ConditionKind
	Why   string // a clause without the node's name, as in "a synced write takes 210ms"
	Since Time
}

// WhyMax is the maximum length of [Condition].Why, in bytes.
const WhyMax = 400

// CheckWhy returns an error unless the text is a valid [Condition].Why.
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

// Slowness returns the node's slow-disk or slow-link condition, or nil if it has neither.
func (n *Node) Slowness() *Condition {
	return cmp.Or(n.Condition(ConditionSlowDisk), n.Condition(ConditionSlowLink))
}

// Impaired reports whether the node is slow, or its service fails the health check. An impaired node should
// own a chain only if no other node can.
func (n *Node) Impaired() bool { return n.Slow() || n.Condition(ConditionService) != nil }
