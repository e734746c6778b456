package tidy

import (
	"go/ast"
	"slices"
	"strings"
)

// isWorldImport reports whether a package gives access to more than a function's input.
func isWorldImport(importPath string) bool {
	for _, banned := range []string{
		"crypto/rand", "log", "net", "os", "syscall", "uuid",
		"github.com/google/uuid", "github.com/hashicorp/go-hclog", "github.com/hashicorp/go-uuid",
	} {
		if importPath == banned || strings.HasPrefix(importPath, banned+"/") {
			return true
		}
	}
	return false
}

// isClock reports whether a function reads or waits for real time.
func isClock(importPath, name string) bool {
	switch importPath {
	case "time":
		return slices.Contains([]string{"Now", "Since", "Until", "After", "AfterFunc", "Sleep", "Tick", "NewTimer", "NewTicker"}, name)
	case "context":
		return strings.HasPrefix(name, "WithTimeout") || strings.HasPrefix(name, "WithDeadline")
	}
	return false
}

// isChance reports whether a function uses the global random source. Generators with a seed are
// allowed.
func isChance(importPath, name string) bool {
	if importPath != "math/rand" && importPath != "math/rand/v2" {
		return false
	}
	isType := slices.Contains([]string{"Rand", "Source", "Source64", "PCG", "ChaCha8", "Zipf"}, name)
	return !isType && !strings.HasPrefix(name, "New")
}

// checkPure checks that the pure files of p give the same output for the same input.
func (c *checker) checkPure(p *goPackage) {
	var pure []*goFile
	for _, f := range p.files {
		if f.pure {
			pure = append(pure, f)
		}
	}
	if len(pure) == 0 {
		return
	}
	for _, f := range pure {
		for _, spec := range f.ast.Imports {
			if imported := importPath(spec); isWorldImport(imported) {
				c.report(RulePure, spec.Pos(), imported,
					"%s is pure and may not import %s: pass what it needs as input, and return what it finds", f.path, imported)
			}
		}
		ast.Inspect(f.ast, func(n ast.Node) bool {
			c.checkPureNode(f, n)
			return true
		})
		c.checkMapIterators(f)
	}
	c.checkMapRanges(p, pure)
}

// checkPureNode checks one syntax node of a pure file.
func (c *checker) checkPureNode(f *goFile, n ast.Node) {
	if g, ok := n.(*ast.GoStmt); ok {
		c.report(RulePure, g.Pos(), "go", "%s is pure and may not start a goroutine: the result would depend on scheduling", f.path)
		return
	}
	from, name := f.selected(n)
	switch {
	case isClock(from, name):
		c.report(RulePure, n.Pos(), from+"."+name,
			"%s is pure and may not use %s.%s: take the time from the input, or nodes that apply the same entry will differ", f.path, from, name)
	case isChance(from, name):
		c.report(RulePure, n.Pos(), from+"."+name,
			"%s is pure and may not use %s.%s: use a generator with a seed from the input, or a run cannot be repeated", f.path, from, name)
	}
}
