package compat

import (
	"context"
	"errors"
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"
)

// rising returns the only exceptions: constants whose value may rise, but not fall.
func rising() []string {
	return []string{
		// It means "the highest feature level of this build". A build that changes what a log
		// entry does must raise it (docs/internals/rules.md#s19).
		"fsm.Level",
	}
}

// load type-checks the packages of the tree in dir.
func load(ctx context.Context, dir string) ([]*packages.Package, error) {
	root, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	all, err := packages.Load(&packages.Config{
		Context: ctx, Dir: root, Env: buildEnv(), BuildFlags: buildFlags(),
		ParseFile: func(files *token.FileSet, name string, text []byte) (*ast.File, error) {
			file, err := parser.ParseFile(files, name, text, parser.SkipObjectResolution)
			if err == nil && !strings.HasPrefix(name, root+string(filepath.Separator)) {
				removeBodies(file)
			}
			return file, err
		},
		// Without NeedDeps, the go command would compile the whole tree, also what its program does not use.
		Mode: packages.NeedName | packages.NeedImports | packages.NeedDeps |
			packages.NeedTypes | packages.NeedSyntax | packages.NeedTypesInfo,
	}, "./...")
	for _, p := range all {
		p.Imports = nil // this frees the syntax trees of the dependencies
		for _, e := range p.Errors {
			err = errors.Join(err, e)
		}
	}
	return all, err
}

// removeBodies leaves only the declarations of a dependency's file, which are much faster to type-check. That causes
// errors in the dependency, such as unused imports, but does not change its types.
func removeBodies(file *ast.File) {
	for _, declaration := range file.Decls {
		if function, ok := declaration.(*ast.FuncDecl); ok {
			function.Body = nil
		}
	}
}

// public returns the packages that other modules can import.
func public(all []*packages.Package) []*types.Package {
	var list []*types.Package
	for _, p := range all {
		if p.Name != "main" && !slices.Contains(strings.Split(p.PkgPath, "/"), "internal") {
			list = append(list, p.Types)
		}
	}
	return list
}

// lookup returns the declaration with a name such as "api/client.New", or nil.
func lookup(all []*packages.Package, name string) types.Object {
	dir, name, _ := strings.Cut(name, ".")
	if p := find(all, dir); p != nil {
		return p.Types.Scope().Lookup(name)
	}
	return nil
}

// find returns the package in a directory, or nil. 0.1.0 has the internal packages of the program
// in its root.
func find(all []*packages.Package, dir string) *packages.Package {
	for _, p := range all {
		if p.PkgPath == module+"/"+dir || p.PkgPath == module+"/"+strings.TrimPrefix(dir, "cmd/holdfast/") {
			return p
		}
	}
	return nil
}

// goBreaks returns the changes that apidiff calls incompatible.
func goBreaks(released, present []*packages.Package) []string {
	report := apidiff.ModuleChanges(
		&apidiff.Module{Path: module, Packages: public(released)},
		&apidiff.Module{Path: module, Packages: public(present)})
	var list []string
	for _, change := range report.Changes {
		message := strings.TrimPrefix(change.Message, "./")
		name, _, isValue := strings.Cut(message, ": value changed")
		allowed := isValue && slices.Contains(rising(), name) && rose(lookup(released, name), lookup(present, name))
		if !change.Compatible && !allowed {
			list = append(list, "go "+message)
		}
	}
	slices.Sort(list)
	return list
}

// rose reports whether both are constants, and the present one is greater.
func rose(released, present types.Object) bool {
	was, wasConstant := released.(*types.Const)
	is, isConstant := present.(*types.Const)
	return wasConstant && isConstant && constant.Compare(is.Val(), token.GTR, was.Val())
}
