package tidy

import (
	"cmp"
	"fmt"
	"go/token"
	"slices"
)

// Names of the rules in a Violation.
const (
	RulePure      = "pure"      // a pure package that uses a clock, randomness or I/O
	RuleMapOrder  = "map-order" // a pure package that depends on the order of a map
	RuleMarker    = "marker"    // unfinished work left in the source
	RuleHost      = "host"      // a path or address of one machine or registry
	RuleDial      = "dial"      // a call to whichever node is at an address
	RuleSkip      = "skip"      // a test skipped without a reason
	RuleSleep     = "sleep"     // a test that sleeps in real time
	RuleAudit     = "audit"     // a test that runs a node without checking the invariants
	RuleReference = "reference" // a link or name in the docs that leads nowhere
)

// A Violation is a violation of a rule.
type Violation struct {
	Rule string
	File string // slash path below the root
	Line int    // starts at 1
	Name string // function, type, import or package
	Text string // what is wrong and what to do
}

// String returns the position and the text on one line.
func (v Violation) String() string {
	return fmt.Sprintf("%s:%d: %s: %s", v.File, v.Line, v.Rule, v.Text)
}

// Rules are the rules for a source tree.
type Rules struct {
	Module string // import path of the tree's root
	// Pure has the directories and files, as slash paths below the root, that may use no clock,
	// randomness, I/O, goroutine or order of a map. A directory includes those below it.
	Pure     []string
	compiled *compiledTypes
}

// House returns the rules of this repository.
func House() Rules {
	return Rules{
		Module: "github.com/holdfast-cluster/holdfast",
		Pure: []string{
			"placement", "scheduler", "fsm", "holder/diff.go", "cluster/lessor", "cluster/tuning", "cluster/voters",
			"internal/replicas/status", "api/server/internal/whatif", "cmd/holdfast/internal/simulator",
			"internal/text/condition", "internal/reconcile", "internal/replicas/steps",
			"internal/findings", "internal/limits", "internal/text/plaintext", "internal/replicas/primaries",
			"internal/erasure", "internal/origin", "internal/replicas/unreplicated",
			"internal/feature", "internal/simcluster", "internal/pulls", "internal/relief", "internal/scoring/pushed.go",
			"internal/pools/assign", "internal/pools/ranked", "internal/pools/leases", "internal/smooth",
			"internal/text/plural", "internal/text/shell", "internal/text/specs", "internal/text/textfile",
			"internal/text/units", "internal/text/ident", "internal/scoretable", "internal/verdict",
		},
		compiled: newCompiledTypes(),
	}
}

// Check returns the violations in the tree below root, sorted by file and line. It fails if the tree
// cannot be read or parsed.
func Check(root string, rules Rules) ([]Violation, error) {
	t, err := readTree(root, rules)
	if err != nil {
		return nil, err
	}
	c := &checker{rules: rules, tree: t}
	for _, p := range t.packages {
		c.checkPure(p)
		for _, f := range p.files {
			c.checkTestHabits(f)
			c.checkAudit(f)
		}
	}
	if err := c.checkText(); err != nil {
		return nil, err
	}
	c.checkIndex()
	slices.SortStableFunc(c.found, func(a, b Violation) int {
		return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Line, b.Line), cmp.Compare(a.Rule, b.Rule))
	})
	return c.found, nil
}

// A checker collects violations while it walks one tree.
type checker struct {
	rules Rules
	tree  *tree
	typer *typer // created when first needed
	found []Violation

	indexed  []string            // the files to which the index of the manual links
	anchors  map[string][]string // by page; read when first needed
	declared map[string][]string // see declaredNames; computed when first needed
}

// report adds a violation at pos.
func (c *checker) report(rule string, pos token.Pos, name, format string, args ...any) {
	at := c.tree.fset.Position(pos)
	c.found = append(c.found, Violation{
		Rule: rule,
		File: c.tree.relative(at.Filename),
		Line: at.Line,
		Name: name,
		Text: fmt.Sprintf(format, args...),
	})
}
