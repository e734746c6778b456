package fsm

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"
	"strconv"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/rangetable"

	"github.com/holdfast-cluster/holdfast/placement"
)

// PlanNodesMax is how many drains, and how many weights, an [ApplyPlan] may have.
const PlanNodesMax = 1000

// Basis is a fingerprint of the nodes and the configuration for which a plan was forecast. If a change to
// them is undone, the fingerprint matches again.
type Basis struct {
	Nodes  uint32 `cbor:"1,keyasint"`
	Config uint32 `cbor:"2,keyasint"`
}

// ApplyPlan applies an operator's plan atomically. It is refused if the state no longer matches Basis.
// Added in feature level 7.
type ApplyPlan struct {
	Basis   Basis              `cbor:"1,keyasint"`
	Drain   []placement.NodeID `cbor:"2,keyasint,omitempty"`
	Weights []SetWeight        `cbor:"3,keyasint,omitempty"`
	Config  *configRecord      `cbor:"4,keyasint,omitempty"` // nil = unchanged
}

func (*ApplyPlan) kind() opKind { return opApplyPlan }

// SetConfig makes the plan replace the configuration.
func (p *ApplyPlan) SetConfig(c placement.Config) { p.Config = new(configRecord(c)) }

// Parts returns the operations that make the plan's changes in v. A drain that is already running
// keeps its deadline.
func (p *ApplyPlan) Parts(v *placement.View) []Body {
	var parts []Body
	if p.Config != nil {
		parts = append(parts, &PutConfig{Config: *p.Config})
	}
	for i := range p.Weights {
		parts = append(parts, &p.Weights[i])
	}
	for _, id := range p.Drain {
		if n := v.Node(id); n == nil || n.Eligibility != placement.Draining && n.Eligibility != placement.Drained {
			parts = append(parts, &SetEligibility{Node: id, Eligibility: placement.Draining})
		}
	}
	return parts
}

// BasisOf returns the fingerprint of a state. It covers the configuration, and what operators and failures
// change about nodes. Moved copies, reports, restarts and freezes do not affect it. Apply depends on the
// result, so changing what it covers needs a new feature level.
func BasisOf(v *placement.View) Basis {
	nodes, config := sha256.New(), sha256.New()
	fmt.Fprintf(nodes, "%q\n", v.Lineage)
	v.Nodes.Ascend("", func(_ placement.NodeID, n *placement.Node) bool {
		writeNodeFingerprint(nodes, n)
		return true
	})
	if err := cborModes.enc.NewEncoder(config).Encode(configRecord(v.Config)); err != nil {
		panic(err) // these field types always encode
	}
	return Basis{binary.BigEndian.Uint32(nodes.Sum(nil)), binary.BigEndian.Uint32(config.Sum(nil))}
}

func writeNodeFingerprint(w io.Writer, n *placement.Node) {
	eligibility := n.Eligibility
	if eligibility == placement.Drained { // finishing a drain must not change the basis
		eligibility = placement.Draining
	}
	fmt.Fprintf(w, "%q %q %q %t %d %s %s %d %d", n.ID, n.State, eligibility, n.Absent(), int64(n.Weight),
		stableQuote(n.Zone), stableQuote(n.Rack), n.CapacityBytes, int64(n.LoadCapacity))
	for _, l := range n.Labels {
		fmt.Fprintf(w, " label %q %s", l.Key, stableQuote(l.Value))
	}
	for _, c := range n.Capabilities {
		fmt.Fprintf(w, " capability %q %s %b", c.Key, stableQuote(c.Text), c.Number)
	}
	for _, r := range n.Resources {
		fmt.Fprintf(w, " resource %q %d", r.Name, int64(r.Amount))
	}
	fmt.Fprintln(w)
}

// stableQuote is [strconv.Quote] with the tables of Unicode 15, which Go 1.26 has. A later Go no longer
// escapes the characters that were added since, so its nodes would judge a plan differently.
func stableQuote(s string) string {
	assigned := rangetable.Assigned("15.0.0")
	var out strings.Builder
	for _, r := range strconv.Quote(s) {
		if unicode.Is(assigned, r) {
			out.WriteRune(r)
		} else {
			out.WriteString(strings.Trim(strconv.QuoteRuneToASCII(r), "'"))
		}
	}
	return out.String()
}

// Check returns a refusal if the state no longer matches the fingerprint.
func (b Basis) Check(v *placement.View) placement.Verdict {
	const advice = "nothing was applied: run holdfast plan again"
	switch now := BasisOf(v); {
	case now.Nodes != b.Nodes:
		return placement.Refuse(placement.StalePlan, "a node has joined, failed or changed since the forecast; "+advice)
	case now.Config != b.Config:
		return placement.Refuse(placement.StalePlan, "the configuration has changed since the forecast; "+advice)
	}
	return placement.Verdict{}
}

// applyPlan applies a plan. Each part gets its own audit record, so that it shows in the audit log of its
// node.
func (t *tx) applyPlan(b *ApplyPlan) Result {
	if t.level < placement.GoalsLevel {
		return refuse(placement.Unsupported, "plan apply: every server must first be upgraded; the cluster is at feature level %d", t.level)
	}
	v := t.liveView()
	if verdict := b.Basis.Check(&v); !verdict.OK() {
		return refused(verdict)
	}
	if r := b.check(&v); !r.OK() {
		return r
	}
	for _, body := range b.Parts(&v) {
		op := *t.op
		op.Body = body
		part := &tx{state: t.state, batch: t.batch, op: &op}
		old := part.captureAuditSubject()
		switch body := body.(type) { // b.check has made sure that no part is refused
		case *PutConfig:
			part.putConfig(body)
		case *SetWeight:
			part.setWeight(body)
		case *SetEligibility:
			part.setEligibility(body)
		}
		if op.isAudited() {
			part.auditOperation(&old)
		}
	}
	return Result{}
}

// check refuses a plan of which a part would be refused.
func (p *ApplyPlan) check(v *placement.View) Result {
	if max(len(p.Drain), len(p.Weights)) > PlanNodesMax {
		return refuse(placement.Invalid, "a plan may drain at most %d nodes, and set as many weights", PlanNodesMax)
	}
	for _, id := range p.Drain {
		if v.Node(id) == nil {
			return unknownNode(id)
		}
	}
	for _, w := range p.Weights {
		if v.Node(w.Node) == nil {
			return unknownNode(w.Node)
		}
		if w.Weight < 0 || w.Weight > placement.ScoreOne {
			return refuse(placement.Invalid, "weight: %v is not within 0..1", w.Weight.Float())
		}
	}
	if p.Config != nil {
		if err := placement.Config(*p.Config).Validate(); err != nil {
			return refuse(placement.Invalid, "%v", err)
		}
	}
	return Result{}
}
