package tidy

import (
	"go/ast"
	"go/token"
	"go/types"
	"regexp"
	"testing"
)

// Product code must compare a feature level with a name from internal/feature, not with a number.
func TestLevelsAreNamed(t *testing.T) {
	bare := regexp.MustCompile(`\b(level|Level|FeatureLevel) ([<>]=?|[=!]=) [1-9]\d*$`)
	fset, files := productFiles(t)
	for _, f := range files {
		for n := range ast.Preorder(f.ast) {
			e, ok := n.(*ast.BinaryExpr)
			if !ok || e.Op.Precedence() != token.EQL.Precedence() {
				continue
			}
			if text := types.ExprString(e); bare.MatchString(text) {
				t.Errorf("%s:%d: %s: use a constant of internal/feature", f.path, fset.Position(e.Pos()).Line, text)
			}
		}
	}
}

// forTests matches the paths in folders that only tests may import.
var forTests = regexp.MustCompile(`^(.*/clitest|e2e|internal/testing|scheduler/internal/scene|testcluster)/`)

// productFiles returns the Go files of this repository that are neither tests nor tools for tests.
func productFiles(t *testing.T) (*token.FileSet, []*goFile) {
	t.Helper()
	source, err := readTree("../../..", House())
	if err != nil {
		t.Fatal(err)
	}
	var files []*goFile
	for _, p := range source.packages {
		for _, f := range p.files {
			if !f.test && !forTests.MatchString(f.path) {
				files = append(files, f)
			}
		}
	}
	return source.fset, files
}
