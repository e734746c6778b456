package tidy

import (
	"go/ast"
	"path"
	"regexp"
	"strings"
)

// buildsForTests matches the files that are not tests, but build nodes for them.
var buildsForTests = regexp.MustCompile(`^(testcluster|internal/testing|cmd/holdfast/internal/bench)/`)

// checkAudit requires a call of Observer, which connects a node to an invariant.Audit, for each node that
// a function of a test builds. Examples are exempt, because users cannot import the audit.
func (c *checker) checkAudit(f *goFile) {
	if !f.test && !buildsForTests.MatchString(f.path) {
		return
	}
	for _, decl := range f.ast.Decls {
		name := ""
		if function, ok := decl.(*ast.FuncDecl); ok {
			name = function.Name.Name
		}
		if !strings.HasPrefix(name, "Example") {
			c.checkAuditOf(f, decl, name)
		}
	}
}

// checkAuditOf checks one declaration. Only a benchmark may turn off the audit of testcluster.
func (c *checker) checkAuditOf(f *goFile, decl ast.Decl, name string) {
	var built []ast.Node
	observers := 0
	ast.Inspect(decl, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.AssignStmt:
			call, ok := n.Rhs[0].(*ast.CallExpr)
			discarded := ok && isNamed(n.Lhs[0], "_") && c.buildsNode(f, call)
			return !discarded // such a node never runs
		case *ast.CallExpr:
			if c.buildsNode(f, n) {
				built = append(built, n)
			}
			if method, ok := n.Fun.(*ast.SelectorExpr); ok && method.Sel.Name == "Observer" {
				observers++
			}
		case *ast.Ident:
			if f.test && n.Name == "NoChecks" && !strings.HasPrefix(name, "Benchmark") {
				c.report(RuleAudit, n.Pos(), name, "NoChecks turns off all invariants: name the one that is violated with Allow")
			}
		}
		return true
	})
	for _, call := range built[min(observers, len(built)):] {
		c.report(RuleAudit, call.Pos(), name,
			"nothing checks this node's entries: use the package's harness, or set OnApply to an invariant.Audit's Observer")
	}
}

// buildsNode reports whether call is cluster.New or agent.New.
func (c *checker) buildsNode(f *goFile, call *ast.CallExpr) bool {
	dir := path.Dir(f.path)
	function := call.Fun
	if selector, ok := function.(*ast.SelectorExpr); ok {
		from, ok := selector.X.(*ast.Ident)
		if !ok {
			return false
		}
		dir = strings.TrimPrefix(f.imports[from.Name], c.rules.Module+"/")
		function = selector.Sel
	}
	return isNamed(function, "New") && (dir == "cluster" || dir == "agent")
}

func isNamed(e ast.Expr, name string) bool {
	id, ok := e.(*ast.Ident)
	return ok && id.Name == name
}
