package compat

import (
	"go/ast"
	"go/token"
	"go/types"
	"reflect"
	"slices"
	"strings"

	"golang.org/x/tools/go/packages"
	"golang.org/x/tools/go/types/typeutil"
)

// addJSONTypes adds the JSON form of the exported types that have one, and of the scenarios of
// `holdfast sim`. apidiff ignores struct tags, and the OpenAPI document of 0.1.0 lacks the
// types of events and files.
func (f facts) addJSONTypes(all []*packages.Package) {
	for _, p := range public(all) {
		for _, name := range p.Scope().Names() {
			if t, ok := p.Scope().Lookup(name).(*types.TypeName); ok && t.Exported() && isTagged(t.Type()) {
				f.addJSON("json "+strings.TrimPrefix(p.Path(), module+"/")+"."+name+" ", t.Type(), nil)
			}
		}
	}
	if scenario := lookup(all, "cmd/holdfast/internal/simulator.Scenario"); scenario != nil {
		f.addJSON("json scenario ", scenario.Type(), nil)
	}
}

// isTagged reports whether t is a struct with a JSON tag.
func isTagged(t types.Type) bool {
	s, ok := t.Underlying().(*types.Struct)
	for i := 0; ok && i < s.NumFields(); i++ {
		if reflect.StructTag(s.Tag(i)).Get("json") != "" {
			return true
		}
	}
	return false
}

// addJSON adds the JSON type of t and of everything in it. within are the types around t.
func (f facts) addJSON(path string, t types.Type, within []types.Type) {
	if slices.ContainsFunc(within, func(outer types.Type) bool { return types.Identical(outer, t) }) {
		return
	}
	within = append(slices.Clip(within), t)
	if p, ok := t.Underlying().(*types.Pointer); ok {
		f.addJSON(path, p.Elem(), within)
		f[path] += " or null"
		return
	}
	if named, ok := types.Unalias(t).(*types.Named); ok && encodesItself(named) {
		f[path] = named.Obj().Name()
		return
	}
	switch u := t.Underlying().(type) {
	case *types.Struct:
		f[path] = "object"
		f.addFields(path, u, within)
	case *types.Map:
		f[path] = "map"
		f.addJSON(path+".*", u.Elem(), within)
	case interface{ Elem() types.Type }:
		f[path] = "array"
		f.addJSON(path+"[]", u.Elem(), within)
	case *types.Basic:
		if f[path] = u.Name(); u.Info()&types.IsInteger != 0 {
			f[path] = "integer"
		}
	default:
		f[path] = "any"
	}
}

func (f facts) addFields(path string, s *types.Struct, within []types.Type) {
	for i := range s.NumFields() {
		field := s.Field(i)
		name, options, _ := strings.Cut(reflect.StructTag(s.Tag(i)).Get("json"), ",")
		if inner, ok := pointee(field.Type()).Underlying().(*types.Struct); ok && field.Embedded() && name == "" {
			f.addFields(path, inner, within)
			continue
		}
		if name == "-" || !field.Exported() {
			continue
		}
		if name == "" {
			name = field.Name()
		}
		f.addJSON(path+"."+name, field.Type(), within)
		if strings.Contains(options, "string") {
			f[path+"."+name] += " in a string"
		}
		if !strings.Contains(options, "omit") {
			f[path+"."+name+" is never omitted"] = ""
		}
	}
}

func pointee(t types.Type) types.Type {
	if p, ok := t.Underlying().(*types.Pointer); ok {
		return p.Elem()
	}
	return t
}

// encodesItself reports whether the JSON of t does not follow from its fields.
func encodesItself(t *types.Named) bool {
	methods := types.NewMethodSet(types.NewPointer(t))
	return !isTagged(t) && (methods.Lookup(nil, "MarshalJSON") != nil || methods.Lookup(nil, "MarshalText") != nil)
}

// outputBreaks compares the JSON that commands compose themselves; all others print the response of
// the API. These types are private or have no name. So each one that the release encodes is compared
// with the most similar one that the program passes to any function now.
func outputBreaks(released, present []*packages.Package) []string {
	encoders := []string{
		"(*encoding/json.Encoder).Encode",
		"(*" + module + "/cmd/holdfast.session).report", // up to 0.4.0
		"(*" + module + "/" + cliDir + "/kit.Session).PrintValue",
	}
	var candidates []types.Type
	arguments(present, func(_ string, _ types.Object, t types.Type) { candidates = append(candidates, t) })
	var list []string
	arguments(released, func(caller string, callee types.Object, t types.Type) {
		if f, ok := callee.(*types.Func); !ok || !slices.Contains(encoders, f.FullName()) {
			return
		}
		path, was := "output of "+caller+" ", facts{}
		was.addJSON(path, t, nil)
		least := was.lost(nil)
		for _, candidate := range candidates {
			is := facts{}
			is.addJSON(path, candidate, nil)
			if lost := was.lost(is); len(lost) < len(least) {
				least = lost
			}
		}
		list = append(list, least...)
	})
	return list
}

// figureBreaks compares the keys in the JSON of `holdfast bench`. Running every benchmark would take
// minutes, so it looks at the source: each text in a field named key must still be in the package.
func figureBreaks(released, present []*packages.Package) []string {
	was, is := facts{}, facts{}
	add := func(to facts, within ast.Node) {
		for node := range ast.Preorder(within) {
			if text, ok := node.(*ast.BasicLit); ok && text.Kind == token.STRING {
				to["output of bench "+text.Value] = ""
			}
		}
	}
	for _, file := range syntax(released, "cmd/holdfast/internal/bench") {
		for node := range ast.Preorder(file) {
			if field, ok := node.(*ast.KeyValueExpr); ok && strings.EqualFold(types.ExprString(field.Key), "key") {
				add(was, field.Value)
			}
		}
	}
	for _, file := range syntax(present, "cmd/holdfast/internal/bench") {
		add(is, file)
	}
	return was.lost(is)
}

func syntax(all []*packages.Package, dir string) []*ast.File {
	if p := find(all, dir); p != nil {
		return p.Syntax
	}
	return nil
}

// arguments calls visit for each struct that a function of the program passes to another one.
func arguments(all []*packages.Package, visit func(caller string, callee types.Object, t types.Type)) {
	for _, p := range all {
		if p.PkgPath == module+"/cmd/holdfast" || strings.HasPrefix(p.PkgPath, module+"/"+cliDir) {
			argumentsIn(p, visit)
		}
	}
}

func argumentsIn(p *packages.Package, visit func(caller string, callee types.Object, t types.Type)) {
	caller := ""
	for _, file := range p.Syntax {
		for node := range ast.Preorder(file) {
			switch n := node.(type) {
			case *ast.FuncDecl:
				caller = n.Name.Name
			case *ast.CallExpr:
				for _, arg := range n.Args {
					if t := pointee(p.TypesInfo.TypeOf(arg)); isTagged(t) {
						visit(caller, typeutil.Callee(p.TypesInfo, n), t)
					}
				}
			}
		}
	}
}
