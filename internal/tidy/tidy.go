package tidy

import (
	"cmp"
	"fmt"
	"go/token"
	"slices"
)

// Names of the rules in a Violation or Exception.
const (
	RuleLayer       = "layer"         // a package without a row in the table
	RuleImports     = "imports"       // an import that the table does not allow
	RulePure        = "pure"          // a pure package that uses a clock, randomness or I/O
	RuleMapOrder    = "map-order"     // a pure package that depends on the order of a map
	RuleGoroutine   = "goroutine"     // a go statement in a package that may not start goroutines
	RuleInit        = "init"          // an init function
	RuleGlobal      = "global"        // a package variable that can change
	RuleFunction    = "function-size" // a long function
	RuleFile        = "file-size"     // a long file
	RuleInterface   = "interface-size"
	RulePackageName = "package-name" // a meaningless name
	RuleDocs        = "docs"         // an exported name or package without a comment
	RuleMarker      = "marker"       // unfinished work left in the source
	RuleHost        = "host"         // a path or address of one machine or registry
	RuleDial        = "dial"         // a call to whichever node is at an address
	RuleSkip        = "skip"         // a test skipped without a reason
	RuleSleep       = "sleep"        // a test that sleeps in real time
	RuleReference   = "reference"    // a link or name in the docs that leads nowhere
	RuleException   = "exception"    // an exception that is not needed or has no reason
)

// A Violation is a violation of a rule.
type Violation struct {
	Rule string
	File string // slash path below the root
	Line int    // starts at 1; 0 means the whole file or package
	Name string // function, type, import or package
	Size int    // for rules with a limit
	Text string // what is wrong and what to do
}

// String returns the position and the text on one line.
func (v Violation) String() string {
	if v.Line == 0 {
		return fmt.Sprintf("%s: %s: %s", v.File, v.Rule, v.Text)
	}
	return fmt.Sprintf("%s:%d: %s: %s", v.File, v.Line, v.Rule, v.Text)
}

// Rules are the rules for a source tree.
type Rules struct {
	Module     string // import path of the tree's root
	Layers     []Layer
	Exceptions []Exception
	compiled   *compiledTypes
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
		c.checkLayer(p)
		c.checkPure(p)
		c.checkPackageName(p)
		c.checkPackageDocs(p)
		for _, f := range p.files {
			c.checkTestHabits(f)
			if f.test || f.generated {
				continue
			}
			c.checkGoroutines(p, f)
			c.checkState(f)
			c.checkSizes(p, f)
			c.checkDocs(f)
		}
	}
	if err := c.checkText(); err != nil {
		return nil, err
	}
	found := applyExceptions(c.found, rules.Exceptions)
	slices.SortStableFunc(found, func(a, b Violation) int {
		return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Line, b.Line), cmp.Compare(a.Rule, b.Rule))
	})
	return found, nil
}

// A checker collects violations while it walks one tree.
type checker struct {
	rules Rules
	tree  *tree
	typer *typer // created when first needed
	found []Violation

	anchors  map[string][]string // by page; read when first needed
	declared map[string][]string // see declaredNames; computed when first needed
}

// report adds a violation at pos.
func (c *checker) report(rule string, pos token.Pos, name, format string, args ...any) {
	c.reportSize(rule, pos, name, 0, format, args...)
}

// reportSize adds a violation of a limit at pos.
func (c *checker) reportSize(rule string, pos token.Pos, name string, size int, format string, args ...any) {
	at := c.tree.fset.Position(pos)
	c.found = append(c.found, Violation{
		Rule: rule,
		File: c.tree.relative(at.Filename),
		Line: at.Line,
		Name: name,
		Size: size,
		Text: fmt.Sprintf(format, args...),
	})
}
