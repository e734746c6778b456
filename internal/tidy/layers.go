package tidy

import (
	"path"
	"slices"
	"strings"
)

// A Layer says what a package may do. It also applies to the packages below it, unless they
// have their own row.
type Layer struct {
	Path       string   // slash path below the root
	Imports    []string // allowed packages of this module, including those below them
	External   []string // allowed modules; "*": all
	Pure       bool     // no clock, randomness, I/O, goroutines or dependence on map order
	PureFiles  []string // single files that are pure
	Goroutines bool     // may start goroutines, and waits for them
	Shared     bool     // every package may import it
	TestsOnly  bool     // imported only by tests and its own subpackages
}

// House returns the rules of this repository. A package may import only packages above it in this
// table.
func House() Rules {
	const (
		hclog      = "github.com/hashicorp/go-hclog"
		prometheus = "github.com/prometheus/client_golang"
		cbor       = "github.com/fxamacker/cbor/v2"
		btree      = "github.com/tidwall/btree"
	)
	anything := []string{"*"}
	core := []string{"placement", "scheduler", "scheduler/scorer", "fsm", "holder"}
	node := nodeLayers()
	parts := pathsOf(node)
	shell := slices.Concat(core, []string{"transport", "holder/filestore", "cluster", "api", "api/client", "api/server", "internal/diskerr"}, parts)
	return Rules{
		Module: "github.com/holdfast-cluster/holdfast",
		Layers: slices.Concat(sharedLayers(), node, testLayers(core), listLayers(), []Layer{
			{Path: "placement", Pure: true},
			{Path: "internal/condition", Imports: []string{"placement"}, Pure: true, Shared: true},
			{Path: "scheduler", Imports: []string{"placement"}, External: []string{btree}, Pure: true},
			{Path: "scheduler/scorer", Imports: []string{"placement", "scheduler"}, Pure: true},
			{Path: "fsm", Imports: []string{"placement"}, External: []string{cbor, btree}, Pure: true},
			{Path: "internal/simcluster", Imports: []string{"placement", "scheduler", "fsm"}, Pure: true},
			{
				Path:    "cmd/holdfast/internal/simulator",
				Imports: []string{"placement", "scheduler", "scheduler/scorer", "fsm", "internal/simcluster"},
				Pure:    true,
			},
			{Path: "api/server/internal/whatif", Imports: []string{"placement", "scheduler", "fsm", "internal/simcluster"}, Pure: true},
			{Path: "holder", Imports: []string{"placement"}, External: anything, PureFiles: []string{"diff.go"}, Goroutines: true},
			{Path: "internal/boltcheck"},
			{Path: "internal/diskerr"},
			{Path: "agent/internal/cgroup"},
			{Path: "holder/filestore/internal/kvfile", Imports: []string{"internal/boltcheck", "internal/diskerr"}, External: []string{"go.etcd.io/bbolt"}, Goroutines: true},
			{Path: "transport", External: anything, Goroutines: true},
			{Path: "holder/filestore", Imports: []string{"placement", "holder", "transport", "holder/filestore/internal/kvfile", "internal/diskerr"}, External: anything, Goroutines: true},
			{Path: "internal/secure"},
			{Path: "internal/resolve", Goroutines: true},
			{Path: "cluster", Imports: slices.Concat(core, []string{"transport", "internal/secure"}, parts), External: anything, Goroutines: true},
			{Path: "api", Imports: []string{"placement"}},
			{Path: "api/client", Imports: []string{"api", "internal/resolve"}, Goroutines: true},
			{Path: "internal/findings", Imports: []string{"placement", "api"}, Pure: true},
			{Path: "cmd/holdfast/internal/reference", Imports: []string{"placement", "fsm", "api"}},
			{Path: "cmd/holdfast/internal/top", Imports: []string{"api", "api/client", "internal/findings"}},
			{Path: "cmd/holdfast/internal/backup", Imports: []string{"placement", "fsm", "api", "api/client"}, Goroutines: true},
			{Path: "route", Imports: []string{"placement", "api", "api/client", "internal/resolve"}, Goroutines: true},
			{Path: "api/ui"},
			{Path: "api/server/internal/openapi", Imports: []string{"api"}, External: []string{"go.yaml.in/yaml/v3"}},
			{
				Path:       "api/server",
				Imports:    []string{"api", "api/ui", "placement", "scheduler", "fsm", "transport", "internal/findings", "internal/specs", "api/server/internal/whatif", "api/server/internal/openapi"},
				External:   []string{prometheus, hclog, btree},
				Goroutines: true,
			},
			{Path: "content", Imports: slices.Concat(core, []string{"transport", "holder/filestore", "api", "api/server"}), Goroutines: true},
			{Path: "internal/testhook", Imports: []string{"placement", "transport", "cluster"}},
			{Path: "agent", Imports: slices.Concat(shell, []string{"content", "agent/internal/cgroup", "internal/secure", "internal/testhook"}), External: anything, Goroutines: true},
			{Path: "cmd/holdfast/internal/bench", Imports: slices.Concat(shell, []string{"agent", "cmd/holdfast/internal/backup", "internal/simcluster", "route"}), External: anything, Goroutines: true},
			{Path: "cmd/holdfast", Imports: slices.Concat(shell, []string{"agent", "cmd/holdfast/internal/backup", "cmd/holdfast/internal/bench", "cmd/holdfast/internal/chainlist", "internal/specs", "internal/findings", "internal/resolve", "internal/secure", "cmd/holdfast/internal/simulator", "cmd/holdfast/internal/top"}), External: anything, Goroutines: true},
			{
				Path:     "testcluster",
				Imports:  slices.Concat(shell, []string{"agent", "internal/testhook", "internal/testing/invariant", "internal/testing/simnet"}),
				External: anything, Goroutines: true, TestsOnly: true,
			},
			{Path: "e2e", Imports: []string{"api", "api/client"}, External: anything, Goroutines: true},
			{Path: "internal/tidy"},
		}),
		Exceptions: HouseExceptions(),
		compiled:   newCompiledTypes(),
	}
}

// nodeLayers returns the rows of the packages that package cluster assembles.
func nodeLayers() []Layer {
	return []Layer{
		{Path: "cluster/voters", Imports: []string{"placement"}, Pure: true},
		{Path: "cluster/tuning", Imports: []string{"placement"}, Pure: true},
		{Path: "cluster/lessor", Imports: []string{"placement", "fsm"}, Pure: true},
		{Path: "cluster/wait", Imports: []string{"cluster/tuning"}},
		{Path: "cluster/metrics"},
		{Path: "cluster/internal/servicecheck", Imports: []string{"placement"}},
		{Path: "cluster/pledge", Imports: []string{"cluster/tuning"}},
		{Path: "cluster/datadir", Imports: []string{"placement", "internal/diskerr"}, External: []string{"*"}, Goroutines: true},
		{Path: "cluster/logstore", Imports: []string{"cluster/tuning", "cluster/datadir", "internal/boltcheck", "internal/diskerr"}, External: []string{"*"}, Goroutines: true},
		{Path: "cluster/internal/hostnames", Imports: []string{"transport", "cluster/wait", "cluster/datadir", "internal/resolve"}, External: []string{"*"}},
		{Path: "cluster/gossip", Imports: []string{"transport"}, External: []string{"*"}, Goroutines: true},
		{Path: "cluster/telemetry", Imports: []string{"placement", "cluster/wait"}, External: []string{"*"}, Goroutines: true},
		{Path: "cluster/rpc", Imports: []string{"placement", "fsm", "transport", "cluster/tuning", "cluster/pledge"}},
		{Path: "cluster/history", Imports: []string{"placement", "fsm", "cluster/datadir"}, External: []string{"*"}, Goroutines: true},
		{
			Path: "cluster/consensus",
			Imports: []string{
				"placement", "fsm", "transport", "cluster/wait", "cluster/metrics", "cluster/tuning", "cluster/datadir", "cluster/logstore", "cluster/rpc",
			},
			External: []string{"*"}, Goroutines: true,
		},
		{
			Path:     "cluster/internal/digest",
			Imports:  []string{"placement", "fsm", "transport", "cluster/wait", "cluster/metrics", "cluster/rpc", "cluster/consensus"},
			External: []string{"*"}, Goroutines: true,
		},
		{
			Path: "cluster/membership",
			Imports: []string{
				"placement", "fsm", "transport", "cluster/wait", "cluster/tuning", "cluster/pledge", "cluster/datadir", "cluster/logstore",
				"cluster/gossip", "cluster/rpc", "cluster/consensus", "internal/resolve",
			},
			External: []string{"*"}, Goroutines: true,
		},
		{
			Path: "cluster/leader",
			Imports: []string{
				"placement", "scheduler", "fsm", "cluster/wait", "cluster/metrics", "cluster/voters", "cluster/lessor", "cluster/gossip", "cluster/consensus",
				"cluster/rpc", "cluster/internal/servicecheck", "transport",
			},
			External: []string{"*"}, Goroutines: true,
		},
	}
}

// listLayers returns the rows of the packages that read and check a list of chains.
func listLayers() []Layer {
	return []Layer{
		{Path: "internal/specs", Imports: []string{"placement", "api"}, Pure: true},
		{Path: "cmd/holdfast/internal/chainlist", Imports: []string{"placement", "api"}},
	}
}

func pathsOf(layers []Layer) []string {
	paths := make([]string, len(layers))
	for i := range layers {
		paths[i] = layers[i].Path
	}
	return paths
}

// findLayer returns the row of dir or of its nearest ancestor, or nil.
func findLayer(layers []Layer, dir string) *Layer {
	for ; dir != "."; dir = path.Dir(dir) {
		for i := range layers {
			if layers[i].Path == dir {
				return &layers[i]
			}
		}
	}
	return nil
}

// isPure reports whether f must be pure.
func (l *Layer) isPure(f *goFile) bool {
	return l != nil && (l.Pure || slices.Contains(l.PureFiles, path.Base(f.path)))
}

// checkLayer checks the imports of p, except those of tests.
func (c *checker) checkLayer(p *goPackage) {
	if p.layer == nil {
		c.report(RuleLayer, p.files[0].ast.Package, p.dir,
			"the layer table does not know %s: add a row to internal/tidy/layers.go with what it may import", p.dir)
		return
	}
	for _, f := range p.files {
		if f.test {
			continue
		}
		for _, spec := range f.ast.Imports {
			imported := importPath(spec)
			if why := c.refuseImport(p, imported); why != "" {
				c.report(RuleImports, spec.Pos(), imported, "%s", why)
			}
		}
	}
}

// refuseImport returns why p may not import the package, or "".
func (c *checker) refuseImport(p *goPackage, imported string) string {
	own, ours := strings.CutPrefix(imported, c.rules.Module+"/")
	switch {
	case imported == c.rules.Module || ours:
		return c.refuseOwn(p, own)
	case isStandard(imported):
		return "" // see checkPure
	case !allowsModule(p.layer.External, imported):
		return p.dir + " may not import " + imported + ": its row allows " + listOr(p.layer.External, "the standard library only") +
			""
	}
	return ""
}

// refuseOwn returns why p may not import a package of this module, or "".
func (c *checker) refuseOwn(p *goPackage, own string) string {
	target := findLayer(c.rules.Layers, own)
	switch {
	case target == p.layer:
		return ""
	case target == nil:
		return p.dir + " imports " + own + ", which the layer table does not know"
	case target.TestsOnly && !p.layer.TestsOnly:
		return p.dir + " imports " + own + ": only tests may"
	case !target.Shared && !slices.Contains(p.layer.Imports, target.Path):
		return p.dir + " may not import " + own + ": its row allows " + listOr(p.layer.Imports, "none of ours") +
			"; declare a small interface here instead, and let the caller pass it in"
	}
	return ""
}

// isStandard reports whether an import is part of the standard library. The path of any
// other module starts with a host name.
func isStandard(imported string) bool {
	host, _, _ := strings.Cut(imported, "/")
	return !strings.Contains(host, ".")
}

// allowsModule reports whether an import belongs to one of the modules.
func allowsModule(modules []string, imported string) bool {
	for _, m := range modules {
		if m == "*" || imported == m || strings.HasPrefix(imported, m+"/") {
			return true
		}
	}
	return false
}

// listOr joins names, or returns empty if there are none.
func listOr(names []string, empty string) string {
	if len(names) == 0 {
		return empty
	}
	return strings.Join(names, ", ")
}

// testLayers returns the packages below internal/testing.
func testLayers(core []string) []Layer {
	return []Layer{
		{Path: "internal/testing/allocated", TestsOnly: true},
		{Path: "internal/testing/conform", External: []string{"github.com/santhosh-tekuri/jsonschema/v6"}, TestsOnly: true},
		{Path: "internal/testing/filelimit", External: []string{"github.com/google/go-cmp/cmp"}, TestsOnly: true},
		{Path: "internal/testing/golden", External: []string{"github.com/google/go-cmp/cmp"}, TestsOnly: true},
		{Path: "internal/testing/invariant", Imports: []string{"placement", "fsm", "holder"}, TestsOnly: true},
		{Path: "e2e/internal/lincheck", External: []string{"github.com/anishathalye/porcupine"}, TestsOnly: true},
		{Path: "internal/testing/sweep", TestsOnly: true},
		{Path: "internal/testing/powercut", Imports: []string{"internal/testing/sweep"}, Goroutines: true, TestsOnly: true},
		{Path: "scheduler/internal/scene", Imports: []string{"placement", "fsm", "internal/simcluster"}, TestsOnly: true},
		{Path: "internal/testing/sim", Imports: slices.Concat(core, []string{"cluster/lessor", "internal/simcluster", "internal/testing/invariant"}), TestsOnly: true},
		{Path: "internal/testing/simnet", Imports: []string{"transport"}, External: []string{"*"}, Goroutines: true, TestsOnly: true},
	}
}

// sharedLayers returns the packages that every other one may import.
func sharedLayers() []Layer {
	return []Layer{
		{Path: "internal/textfile", Pure: true, Shared: true},
		{Path: "internal/limits", Pure: true, Shared: true},
		{Path: "internal/units", Pure: true, Shared: true},
		{Path: "internal/yamlfile", External: []string{"go.yaml.in/yaml/v3"}, Shared: true},
		{Path: "internal/plaintext", Pure: true, Shared: true},
	}
}
