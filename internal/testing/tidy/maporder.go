package tidy

import (
	"context"
	"go/ast"
	"go/build"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// sortedKeys is the only function of a pure package that may range over a map. It returns
// the sorted keys, for all other loops to use.
const sortedKeys = "sortedKeys"

// checkMapIterators finds calls of maps.Keys, Values and All that are not sorted by a
// slices.Sorted function.
func (c *checker) checkMapIterators(f *goFile) {
	sorted := map[ast.Node]bool{}
	ast.Inspect(f.ast, func(n ast.Node) bool {
		call, ok := n.(*ast.CallExpr)
		if !ok {
			return true
		}
		from, name := f.selected(call.Fun)
		if from == "slices" && strings.HasPrefix(name, "Sorted") && len(call.Args) > 0 {
			sorted[call.Args[0]] = true
		}
		if from == "maps" && (name == "Keys" || name == "Values" || name == "All") && !sorted[call] {
			c.report(RuleMapOrder, call.Pos(), "maps."+name,
				"maps.%s has a random order, so nodes that apply the same log would differ: wrap it in slices.Sorted", name)
		}
		return true
	})
}

// checkMapRanges finds loops over maps in the pure files of p.
func (c *checker) checkMapRanges(p *goPackage, pure []*goFile) {
	if c.typer == nil {
		c.typer = newTyper(c.tree, c.rules.Module, c.rules.compiled)
	}
	info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}, Defs: map[*ast.Ident]types.Object{}, Uses: map[*ast.Ident]types.Object{}}
	c.typer.load(p, info)
	for _, f := range pure {
		for _, decl := range f.ast.Decls {
			fn, ok := decl.(*ast.FuncDecl)
			if ok && fn.Name.Name == sortedKeys {
				continue
			}
			ast.Inspect(decl, func(n ast.Node) bool {
				if loop, ok := n.(*ast.RangeStmt); ok {
					c.judgeRange(f, loop, info.TypeOf(loop.X))
				}
				return true
			})
		}
	}
}

// judgeRange reports a loop over a map, or over an expression of unknown type, which may be
// one.
func (c *checker) judgeRange(f *goFile, loop *ast.RangeStmt, t types.Type) {
	if call, ok := loop.X.(*ast.CallExpr); ok {
		if from, _ := f.selected(call.Fun); from == "maps" {
			return // checkMapIterators reports it
		}
	}
	switch {
	case t == nil || t == types.Typ[types.Invalid]:
		c.report(RuleMapOrder, loop.Pos(), "range",
			"the type of this expression is unknown, so it may be a map: make the package compile")
	case isMap(t):
		c.report(RuleMapOrder, loop.Pos(), "range",
			"a map has a random order, so nodes that apply the same log would differ: loop over %s(m)", sortedKeys)
	}
}

// isMap reports whether t is a map, or a type parameter that may be one.
func isMap(t types.Type) bool {
	constraint, ok := types.Unalias(t).(*types.TypeParam)
	if !ok {
		_, ok := t.Underlying().(*types.Map)
		return ok
	}
	iface, ok := constraint.Constraint().Underlying().(*types.Interface)
	for i := 0; ok && i < iface.NumEmbeddeds(); i++ {
		switch e := iface.EmbeddedType(i).(type) {
		case *types.Union:
			for j := range e.Len() {
				if isMap(e.Term(j).Type()) {
					return true
				}
			}
		default:
			if isMap(e) {
				return true
			}
		}
	}
	return false
}

// A typer determines the types that pure files need. Packages of this module are parsed,
// others are read from the go command's build cache. Imports of other files are replaced by
// empty packages; the resulting errors do not affect the pure files.
type typer struct {
	tree     *tree
	module   string
	needed   map[string]bool
	compiled *compiledTypes
	done     map[string]*types.Package
}

// newTyper collects the imports of the pure files.
func newTyper(tr *tree, module string, compiled *compiledTypes) *typer {
	t := &typer{tree: tr, module: module, compiled: compiled, needed: map[string]bool{}, done: map[string]*types.Package{}}
	for _, p := range tr.packages {
		for _, f := range p.files {
			if !f.pure {
				continue
			}
			for _, spec := range f.ast.Imports {
				imported := importPath(spec)
				t.needed[imported] = !isWorldImport(imported)
			}
		}
	}
	t.compiled.find(t.needed, t.module)
	return t
}

// compiledTypes provides the types of packages that the go command has compiled.
type compiledTypes struct {
	types.Importer
	files map[string]string // by import path; "" = unknown to the go command
}

func newCompiledTypes() *compiledTypes {
	c := &compiledTypes{files: map[string]string{}}
	c.Importer = importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(c.files[path]) })
	return c
}

// find asks the go command for needed packages that are not known yet.
func (c *compiledTypes) find(needed map[string]bool, module string) {
	args := []string{"list", "-e", "-export", "-f", "{{.ImportPath}} {{.Export}}"}
	for path, is := range needed {
		if _, known := c.files[path]; is && !known && !strings.HasPrefix(path, module+"/") && path != "unsafe" {
			c.files[path] = ""
			args = append(args, path)
		}
	}
	if len(args) == 5 {
		return
	}
	out, _ := exec.CommandContext(context.Background(), "go", args...).Output() // judgeRange reports unknown types
	for line := range strings.Lines(string(out)) {
		if path, file, ok := strings.Cut(strings.TrimSpace(line), " "); ok {
			c.files[path] = file
		}
	}
}

// load type-checks one package of the tree.
func (t *typer) load(p *goPackage, info *types.Info) *types.Package {
	var files []*ast.File
	for _, f := range p.files {
		dir, name := filepath.Split(filepath.Join(t.tree.root, filepath.FromSlash(f.path)))
		if built, err := build.Default.MatchFile(dir, name); !f.test && err == nil && built {
			files = append(files, f.ast)
		}
	}
	config := types.Config{Importer: t, Error: func(error) {}}
	// Empty packages cause errors. judgeRange reports types that remain unknown.
	pkg, _ := config.Check(t.module+"/"+p.dir, t.tree.fset, files, info)
	return pkg
}

// Import implements types.Importer.
func (t *typer) Import(path string) (*types.Package, error) {
	if path == "unsafe" {
		return types.Unsafe, nil
	}
	if t.done[path] != nil {
		return t.done[path], nil
	}
	t.done[path] = t.find(path)
	return t.done[path], nil
}

// find returns a package, or an empty one.
func (t *typer) find(path string) *types.Package {
	if own, ours := strings.CutPrefix(path, t.module+"/"); ours {
		for _, p := range t.tree.packages {
			if p.dir == own {
				return t.load(p, nil)
			}
		}
	} else if t.needed[path] {
		if pkg, err := t.compiled.Import(path); err == nil {
			return pkg
		}
	}
	empty := types.NewPackage(path, filepath.Base(path))
	empty.MarkComplete()
	return empty
}
