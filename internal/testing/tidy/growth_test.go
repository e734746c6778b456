package tidy

import (
	"flag"
	"go/ast"
	"go/build"
	"go/types"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

var update = flag.Bool("update", false, "rewrite the golden files")

// Every exported name of a public package must be in golden/names.txt, so that a review sees each new one.
func TestExportedNames(t *testing.T) {
	source, err := readTree("../../..", House())
	if err != nil {
		t.Fatal(err)
	}
	compareWithGolden(t, "golden/names.txt", exportedNames(source, House().Module),
		"A released name stays for ever. If users do not need a new one, unexport it or move it to an internal package.")
}

// Every module that a public package or the program links must be in golden/modules.txt.
func TestLinkedModules(t *testing.T) {
	compareWithGolden(t, "golden/modules.txt", linkedModules(t),
		"Every importer of a package builds its modules. If it does not need a new one, remove the import.\n"+
			"This shows who imports it:\n"+
			"\tgo list -deps -f '{{range .Imports}}{{println $.ImportPath .}}{{end}}' ./PACKAGE | grep ' MODULE'")
}

// The list must have what another module can name, and nothing else. That includes the members
// of internal and unexported types that a public type embeds or aliases.
func TestWhichNamesAreListed(t *testing.T) {
	root := writeTree(t, `
-- a/a.go --
package a

import (
	"sync"

	"m/a/internal/parts"
	"m/b"
)

const Max, min = 1, 0

type (
	T struct {
		sync.Mutex
		*base
		b.Other
		Field, field int
	}
	base   struct{ Promoted int }
	Alias  = parts.Part
	Again  = b.Other
	Closer interface{ Close() }
)

func (*base) Inherited() {}
func (T) Method()        {}
func (T) method()        {}
-- a/a_linux.go --
package a

var OnLinux int
-- a/next.go --
//go:build next

package a

var WithTag int
-- a/a_test.go --
package a

func OfTests() {}
-- a/internal/parts/parts.go --
package parts

type Part struct{ Size int }
-- b/b.go --
package b

type Other struct{ Name string }

func New() {}
-- cmd/main.go --
package main

func OfProgram() {}`)
	source, err := readTree(root, Rules{})
	if err != nil {
		t.Fatal(err)
	}
	want := []string{
		"a Again type", "a Alias type", "a Alias.Size field", "a Closer type", "a Closer.Close method", "a Max const",
		"a OnLinux var", "a T type", "a T.Field field", "a T.Inherited method", "a T.Method method",
		"a T.Mutex field", "a T.Other field", "a T.Promoted field",
		"b New func", "b Other type", "b Other.Name field",
	}
	if diff := cmp.Diff(want, exportedNames(source, "m")); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// compareWithGolden fails unless file has exactly these sorted lines. With -update, it writes them.
func compareWithGolden(t *testing.T, file string, lines []string, advice string) {
	t.Helper()
	if *update {
		if err := os.WriteFile(file, []byte(strings.Join(lines, "\n")+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	golden := strings.Split(strings.TrimSpace(string(text)), "\n")
	slices.Sort(golden) // a merge may have changed the order
	changes := onlyIn(lines, golden, "added:   ") + onlyIn(golden, lines, "removed: ")
	if changes != "" {
		t.Errorf("the code differs from internal/testing/tidy/%s:\n%s%s\n"+
			"To accept the change, run `make golden`, or only `go test ./internal/testing/tidy -update`.",
			file, changes, advice)
	}
}

// onlyIn returns the lines that the sorted list other lacks, each with a prefix.
func onlyIn(lines, other []string, prefix string) string {
	var out strings.Builder
	for _, line := range lines {
		if _, found := slices.BinarySearch(other, line); !found {
			out.WriteString(prefix + line + "\n")
		}
	}
	return out.String()
}

// isPublic reports whether other modules may import the package with that path.
func isPublic(pkg string) bool {
	return !slices.Contains(strings.Split(pkg, "/"), "internal")
}

// linkedModules returns a sorted line for each other module that a public package or the program links, such as
// "fsm github.com/tidwall/btree". It describes the build for Linux on amd64, whatever this machine is.
func linkedModules(t *testing.T) []string {
	t.Helper()
	const format = `{{with .Module}}{{$.ImportPath}} {{.Path}} {{join $.Deps " "}}{{end}}`
	list := exec.CommandContext(t.Context(), "go", "list", "-tags=hashicorpmetrics", "-deps", "-f", format, "./...")
	list.Dir = "../../.."
	list.Env = append(os.Environ(), "GOOS=linux", "GOARCH=amd64", "CGO_ENABLED=0", "GOWORK=off")
	var stderr strings.Builder
	list.Stderr = &stderr
	out, err := list.Output()
	if err != nil {
		t.Fatalf("go list: %v\n%s", err, &stderr)
	}

	// go list prints a package after its dependencies. Those of the standard library have no module.
	own := House().Module
	moduleOf := map[string]string{}
	var lines []string
	for line := range strings.Lines(string(out)) {
		words := strings.Fields(line)
		pkg, module, dependencies := words[0], words[1], words[2:]
		if module != own {
			moduleOf[pkg] = module
			continue
		}
		for _, dependency := range dependencies {
			if isPublic(pkg) && moduleOf[dependency] != "" {
				lines = append(lines, strings.TrimPrefix(pkg, own+"/")+" "+moduleOf[dependency])
			}
		}
	}
	slices.Sort(lines)
	return slices.Compact(lines)
}

// exportedNames returns a sorted line for each name that another module can use, such as
// "route Router.Close method". It has no signatures, because `make compat` compares those.
func exportedNames(source *tree, module string) []string {
	all := declarations{tree: source, module: module, done: map[string]*types.Package{}}
	var lines []string
	for _, p := range source.packages {
		pkg := all.of(module + "/" + p.dir)
		if !isPublic(p.dir) || pkg.Name() == "main" {
			continue
		}
		for _, name := range pkg.Scope().Names() {
			object := pkg.Scope().Lookup(name)
			if !object.Exported() {
				continue
			}
			lines = append(lines, p.dir+" "+name+" "+kindOf(object))
			if declared, ok := object.(*types.TypeName); ok {
				for _, member := range membersOf(declared.Type(), declared) {
					lines = append(lines, p.dir+" "+name+"."+member.Name()+" "+kindOf(member))
				}
			}
		}
	}
	slices.Sort(lines)
	return slices.Compact(lines)
}

// membersOf returns the exported fields and methods that t gives to the type owner. If t is another public
// type, it returns none, because they are listed under that type's name.
func membersOf(t types.Type, owner *types.TypeName) []types.Object {
	if pointer, ok := t.(*types.Pointer); ok {
		t = pointer.Elem()
	}
	var members []types.Object
	if named, ok := types.Unalias(t).(*types.Named); ok {
		name := named.Obj()
		if name != owner && name.Exported() && isPublic(name.Pkg().Path()) {
			return nil
		}
		for method := range named.Methods() {
			members = append(members, method)
		}
	}
	switch underlying := t.Underlying().(type) {
	case *types.Struct:
		for field := range underlying.Fields() {
			members = append(members, field)
			if field.Embedded() {
				members = append(members, membersOf(field.Type(), owner)...)
			}
		}
	case *types.Interface:
		for method := range underlying.Methods() {
			members = append(members, method)
		}
	}
	return slices.DeleteFunc(members, func(member types.Object) bool { return !member.Exported() })
}

func kindOf(object types.Object) string {
	switch object := object.(type) {
	case *types.Const:
		return "const"
	case *types.TypeName:
		return "type"
	case *types.Func:
		if object.Signature().Recv() != nil {
			return "method"
		}
		return "func"
	case *types.Var:
		if object.IsField() {
			return "field"
		}
	}
	return "var"
}

// declarations type-checks the declarations of a tree, and compiles nothing. It reads the files for Linux on
// amd64, and takes other modules and the standard library as empty. So the result depends neither on the
// machine nor on the version of Go. The errors that this causes do not affect the names.
type declarations struct {
	tree   *tree
	module string
	done   map[string]*types.Package
}

// Import implements [types.Importer].
func (d declarations) Import(importPath string) (*types.Package, error) { return d.of(importPath), nil }

func (d declarations) of(importPath string) *types.Package {
	if pkg := d.done[importPath]; pkg != nil {
		return pkg
	}
	linux := build.Context{GOOS: "linux", GOARCH: "amd64"}
	var files []*ast.File
	for _, p := range d.tree.packages {
		if d.module+"/"+p.dir != importPath {
			continue
		}
		for _, f := range p.files {
			built, _ := linux.MatchFile(filepath.Join(d.tree.root, p.dir), path.Base(f.path)) // readTree has read it
			if built && !f.test {
				files = append(files, f.ast)
			}
		}
	}
	pkg := types.NewPackage(importPath, path.Base(importPath))
	if len(files) > 0 {
		config := types.Config{Importer: d, IgnoreFuncBodies: true, Error: func(error) {}}
		pkg, _ = config.Check(importPath, d.tree.fset, files, nil)
	}
	pkg.MarkComplete()
	d.done[importPath] = pkg
	return pkg
}
