package tidy

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/internal/text/shell"
)

// Each value in a command that the product prints must be quoted by package shell, or be known to
// need no quotes. A placeholder must not be a redirection.
func TestPrintedCommandsAreQuoted(t *testing.T) {
	fset, files := productFiles(t)
	for _, f := range files {
		for _, fault := range commandFaults(f.ast, plainValues()[f.path]) {
			t.Errorf("%s: %s", fset.Position(fault.pos), fault.text)
		}
	}
}

// The check of commands must find each way to build an unsafe one, and leave sentences alone.
func TestCommandFaults(t *testing.T) {
	for source, want := range map[string]int{
		`f("run: holdfast pool drain %s %q", p.ID, p.ID)`:                  1,
		`f("run: holdfast pool drain %s %s", p.ID, w.Name)`:                1,
		`f("%s: "+"holdfast pool drain %[2]s %[1]s", w.Name, p.ID)`:        1,
		`"run: holdfast pool drain " + p.ID + " " + quoted(w.Name)`:        1,
		`f("run: holdfast pool drain p '%s'", shell.Word(name))`:           1,
		`f("run: holdfast pool drain p %.80s", shell.Name(name))`:          1,
		`f("run: holdfast pool drain p %s --now", shell.Name(name))`:       1,
		`f("start it with --data-dir %s", dir)`:                            1,
		`f("first: chown -R root %s", dir)`:                                1,
		`"run: holdfast pool drain <pool> WORKER"`:                         1,
		`f("%q: holdfast pool drain %s %s", name, p.ID, shell.Name(name))`: 0,
		`f("holdfast chain update %s --desired %d; %s", c.ID, n, why)`:     0,
		`"see holdfast chain show " + string(c.ID) + ". " + why`:           0,
	} {
		expr, err := parser.ParseExpr(source)
		if err != nil {
			t.Fatal(err)
		}
		if got := commandFaults(expr, nil); len(got) != want {
			t.Errorf("%s has the faults %v, want %d", source, got, want)
		}
	}
}

// hole stands for a value in the text of a template.
const hole = "\x00"

var (
	// plainValue matches the names of variables and fields that have a checked id, or a word of our own.
	plainValue = regexp.MustCompile(`(?i)(^|\.)(\w*id|ids|chain|node|nodes|pool|source|sha256)(\[\w+\])?$`)
	// quotedValue matches the calls that return a word for a shell.
	quotedValue = regexp.MustCompile(`^shell\.(Word|Name|Path)\(|(^|\.)(\w+A|a)rgument\(`)

	formatVerb  = regexp.MustCompile(`%[-+# 0-9.]*(\[(\d+)\])?[a-zA-Z%]`)
	flagAdvice  = regexp.MustCompile(`\b(with|add|in|is):?\s+--[a-z-]+[ =]['"]?$`)
	placeholder = regexp.MustCompile(`<[A-Za-z][\w-]*>`)
)

// plainValues has the other values that need no quotes, by file, as they are written in the source.
func plainValues() map[string][]string {
	return map[string][]string{
		// Ids that the cluster has just accepted.
		"cmd/holdfast/internal/cli/clustercmd/cmd_chain_control.go": {"args[0]"},
		"cmd/holdfast/internal/cli/clustercmd/cmd_content.go":       {"args[0]"},
		"cmd/holdfast/internal/cli/clustercmd/cmd_node.go":          {"args[0]"},
		"cmd/holdfast/internal/cli/clustercmd/cmd_plan.go":          {"change.Drain[0]"},

		// Ids, hashes, durations and words of our own.
		"cmd/holdfast/internal/cli/agentcmd/cmd_dev_database.go": {"devTenant"},
		"cmd/holdfast/internal/cli/clustercmd/cmd_story.go":      {"told.Cut.Format(time.RFC3339Nano)"},
		"cmd/holdfast/internal/backup/save.go":                   {"mark.chain()"},
		"cmd/holdfast/internal/cli/backupcmd/print_backup.go":    {"r.Kept"},
		"cmd/holdfast/internal/cli/clustercmd/print_chain.go":    {"c.Unadopted[0]"},

		"fsm/apply_versions.go":                   {"t.foreignNodes(b.Chain)[0]"},
		"internal/findings/chains.go":             {"first", "health", "k.Risk"},
		"internal/findings/churn.go":              {"b.Example"},
		"internal/findings/cluster.go":            {"s.Voters[i]", "r.Lease.String()"},
		"internal/findings/losses.go":             {"(2 * r.LeaseTTL).String()"},
		"internal/findings/nodes.go":              {"example"},
		"internal/findings/pools.go":              {"p.Failing", "needed.String()", "(2 * r.LeaseTTL).String()"},
		"internal/findings/pushed.go":             {"live[0]"},
		"internal/findings/replication.go":        {"first"},
		"internal/findings/suspects.go":           {`strings.ReplaceAll(s.Field, "_", "-")`},
		"internal/findings/unused.go":             {"u.Example"},
		"internal/replicas/primaries/operator.go": {"best"},
		"placement/shortfall.go":                  {"r.Name"},

		// Texts that only look like a command.
		"cluster/gossip/proof.go":                                  {"subject"},
		"cmd/holdfast/internal/cli/clustercmd/cmd_pool_workers.go": {"workerHelp"},
	}
}

type commandFault struct {
	pos  token.Pos
	text string
}

// A template is a text with a hole for each value that is formatted or concatenated into it.
type template struct {
	text   string
	values []templateValue
}

type templateValue struct {
	verb string
	expr ast.Expr
}

// commandFaults returns what is unsafe in the commands of the texts below root. The values in plain
// need no quotes. It does not follow a command that is built in several statements.
func commandFaults(root ast.Node, plain []string) (faults []commandFault) {
	seen := map[ast.Node]bool{}
	check := func(text ast.Expr, args []ast.Expr) {
		var t template
		t.add(text, args, seen)
		for _, fault := range t.faults(plain) {
			faults = append(faults, commandFault{text.Pos(), fault})
		}
	}
	ast.Inspect(root, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.CallExpr:
			for i, arg := range n.Args {
				if isText(arg) && !seen[arg] {
					check(arg, n.Args[i+1:])
				}
			}
		case ast.Expr:
			if isText(n) && !seen[n] {
				check(n, nil)
			}
		}
		return true
	})
	return faults
}

// isText reports whether e is a string literal, or a sum with one.
func isText(e ast.Expr) bool {
	if sum, ok := e.(*ast.BinaryExpr); ok {
		return sum.Op == token.ADD && (isText(sum.X) || isText(sum.Y))
	}
	literal, ok := e.(*ast.BasicLit)
	return ok && literal.Kind == token.STRING
}

// add appends the text e, whose verbs refer to args, and marks its parts as seen.
func (t *template) add(e ast.Expr, args []ast.Expr, seen map[ast.Node]bool) {
	next := 0
	fill := func(verb string) string {
		if index := formatVerb.FindStringSubmatch(verb)[2]; index != "" {
			next, _ = strconv.Atoi(index)
			next--
		}
		if verb == "%%" || next >= len(args) {
			return verb
		}
		t.values = append(t.values, templateValue{verb, args[next]})
		next++
		return hole
	}
	for _, term := range terms(e, seen) {
		if !isText(term) {
			t.text += hole
			t.values = append(t.values, templateValue{"%s", term})
			continue
		}
		text, _ := strconv.Unquote(types.ExprString(term)) // the parser has checked it
		t.text += formatVerb.ReplaceAllStringFunc(strings.ReplaceAll(text, hole, "."), fill)
	}
}

// terms returns the operands of a sum, and marks those that are text as seen.
func terms(e ast.Expr, seen map[ast.Node]bool) []ast.Expr {
	if sum, ok := e.(*ast.BinaryExpr); ok && sum.Op == token.ADD {
		seen[e] = true
		return append(terms(sum.X, seen), terms(sum.Y, seen)...)
	}
	seen[e] = isText(e)
	return []ast.Expr{e}
}

// faults checks the values in the commands of the template, and those of the flags that it advises.
func (t *template) faults(plain []string) (faults []string) {
	values := t.values
	before := ""
	for _, piece := range shell.Split(strings.NewReplacer("\n", "; ", "\t", " ").Replace(t.text)) {
		command := shell.IsCommand(piece)
		if command && placeholder.MatchString(piece) {
			faults = append(faults, "a shell takes a placeholder in <> for a redirection: write it in capitals")
		}
		parts := strings.Split(piece, hole)
		for i, after := range parts[1:] {
			before += parts[i]
			fault := values[i].fault(before, after, plain)
			if fault != "" && (command || flagAdvice.MatchString(before)) {
				faults = append(faults, types.ExprString(values[i].expr)+" "+fault)
			}
			before += hole
		}
		before += parts[len(parts)-1] + " "
		values = values[len(parts)-1:]
	}
	return faults
}

// fault says what is unsafe about the value between two texts of a command, or returns "".
func (v templateValue) fault(before, after string, plain []string) string {
	source := types.ExprString(v.expr)
	if inner, ok := strings.CutPrefix(source, "string("); ok {
		source = strings.TrimSuffix(inner, ")")
	}
	quoted := quotedValue.MatchString(source)
	switch {
	case strings.HasSuffix(v.verb, "q"), strings.HasSuffix(before, `"`), strings.HasSuffix(before, "'"):
		return "is not quoted for a shell: use shell.Word, shell.Name or shell.Path, and no other quotes"
	case quoted && strings.Contains(v.verb, "."):
		return "may be cut, and lose its closing quote"
	case strings.HasPrefix(source, "shell.Name(") && strings.HasPrefix(after, " -"):
		return `may begin with "--", which ends the flags: put them first`
	case quoted, strings.HasSuffix(v.verb, "d"), plainValue.MatchString(source), slices.Contains(plain, source):
		return ""
	}
	return "may need quotes: use shell.Word, shell.Name or shell.Path, or list it in plainValues if it is checked"
}
