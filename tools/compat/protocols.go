package compat

import (
	"go/ast"
	"go/types"
	"regexp"
	"strings"

	"golang.org/x/tools/go/packages"
)

// protocolPackages returns the packages with JSON that other builds read, from calls between nodes or from
// files, in types that no program can import. Types are compared by their names.
func protocolPackages() []string {
	return []string{
		"cluster/datadir", "cluster/internal/digest", "cluster/internal/seeds", "cluster/internal/standings",
		"cluster/rpc", "cmd/holdfast/internal/adapter/redis", "cmd/holdfast/internal/backup", "holder/filestore",
		"internal/replicas/driver", "internal/sessions", "shard",
	}
}

// addProtocols adds the JSON types of these packages, and the names of their calls.
func (f facts) addProtocols(all []*packages.Package) {
	for _, dir := range protocolPackages() {
		p := find(all, dir)
		if p == nil {
			continue // an older release lacks it
		}
		for _, name := range p.Types.Scope().Names() {
			switch o := p.Types.Scope().Lookup(name).(type) {
			case *types.TypeName:
				if isTagged(o.Type()) {
					f.addJSON("protocol "+dir+"."+name+" ", o.Type(), nil)
				}
			case *types.Const:
				if strings.HasPrefix(name, "Method") || strings.HasSuffix(name, "Method") {
					f["protocol call "+o.Val().ExactString()] = ""
				}
			}
		}
	}
}

var variableName = regexp.MustCompile(`^"(HOLDFAST_[A-Z_]+)=?"$`)

// addVariables adds the environment variables that the program reads, or passes to services, adapters and
// the processes of workers. Those of flags follow from the flags.
func (f facts) addVariables(all []*packages.Package) {
	for _, p := range all {
		if p.PkgPath != module+"/agent" && !strings.HasPrefix(p.PkgPath, module+"/cmd/holdfast") {
			continue
		}
		for _, file := range p.Syntax {
			for node := range ast.Preorder(file) {
				if text, ok := node.(*ast.BasicLit); ok && variableName.MatchString(text.Value) {
					f["variable "+strings.Trim(text.Value, `"=`)] = ""
				}
			}
		}
	}
}
