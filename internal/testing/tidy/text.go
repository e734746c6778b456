package tidy

import (
	"bytes"
	"fmt"
	"go/ast"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// Each pattern is written so that it does not match its own source. A new one needs a part in
// mayBeForbidden.
var (
	markers = regexp.MustCompile(`\b(TO[D]O|FIX[M]E|X[X]X)\b`)
	places  = regexp.MustCompile(`(^|[^A-Za-z0-9_.)/-])/(work|root)/` +
		`|\b(proxy|sum|index)[.]golang[.]org\b|\bgoproxy[.](io|cn)\b|\bregistry[.]npmjs[.]org\b|\bdeb[.]debian[.]org\b|\b(ghcr|docker|quay)[.]io\b`)
)

// mayBeForbidden is a prefilter for markers and places, which are slow. Each of their matches has
// one of these parts.
func mayBeForbidden(line string) bool {
	parts := []string{"TOD", "FIXM", "XX", "work/", "root/", ".org", ".io", ".cn"}
	return slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(line, part) })
}

// checkText checks all text files for forbidden words, except this package's testdata and checksum
// files.
func (c *checker) checkText() error {
	for _, rel := range c.tree.texts {
		if strings.HasPrefix(rel, "internal/testing/tidy/testdata/") || strings.HasSuffix(rel, ".sum") {
			continue
		}
		text, err := os.ReadFile(filepath.Join(c.tree.root, filepath.FromSlash(rel)))
		if err != nil {
			return fmt.Errorf("read source tree: %w", err)
		}
		if bytes.IndexByte(text, 0) >= 0 {
			continue
		}
		for i, line := range strings.Split(string(text), "\n") {
			if mayBeForbidden(line) {
				c.checkLine(rel, i+1, line)
			}
			c.checkDial(rel, i+1, line)
			c.checkReferences(rel, i+1, line)
		}
	}
	return nil
}

// checkLine checks one line of text.
func (c *checker) checkLine(rel string, number int, line string) {
	if found := markers.FindString(line); found != "" {
		c.found = append(c.found, Violation{
			Rule: RuleMarker, File: rel, Line: number, Name: found,
			Text: found + " leaves unfinished work in the source: do it, or open an issue",
		})
	}
	if found := strings.TrimSpace(places.FindString(line)); found != "" {
		c.found = append(c.found, Violation{
			Rule: RuleHost, File: rel, Line: number, Name: found,
			Text: fmt.Sprintf("%q names a specific machine or registry: the tree must build anywhere", found),
		})
	}
}

// checkTestHabits finds skipped tests without a reason, and sleeps in real time.
func (c *checker) checkTestHabits(f *goFile) {
	if !f.test {
		return
	}
	bubble := false
	for _, imported := range f.imports {
		bubble = bubble || imported == "testing/synctest"
	}
	ast.Inspect(f.ast, func(n ast.Node) bool {
		if call, ok := n.(*ast.CallExpr); ok && isBareSkip(call) {
			c.report(RuleSkip, call.Pos(), "Skip",
				"a skipped test needs a reason in the log")
		}
		if from, name := f.selected(n); from == "time" && name == "Sleep" && !bubble {
			c.report(RuleSleep, n.Pos(), "time.Sleep",
				"a test that sleeps is slow on a fast machine and fails on a slow one: wait for the event, or run in a synctest bubble")
		}
		return true
	})
}

// isBareSkip reports whether a call skips a test without a reason.
func isBareSkip(call *ast.CallExpr) bool {
	sel, ok := call.Fun.(*ast.SelectorExpr)
	if !ok {
		return false
	}
	x, ok := sel.X.(*ast.Ident)
	if !ok || !slices.Contains([]string{"t", "tb", "b", "f"}, x.Name) {
		return false
	}
	switch sel.Sel.Name {
	case "SkipNow":
		return true
	case "Skip", "Skipf":
		if len(call.Args) == 0 {
			return true
		}
		lit, ok := call.Args[0].(*ast.BasicLit)
		return ok && strings.Trim(lit.Value, "\"` ") == ""
	}
	return false
}
