// Crossvet does what "go vet" does with another GOOS, but compiles nothing. The go command would
// first compile the standard library and every dependency for that system.
//
// Usage:
//
//	crossvet [-C dir] [-tags list] [-os darwin] packages
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"

	"golang.org/x/tools/go/analysis"
	"golang.org/x/tools/go/analysis/checker"
	"golang.org/x/tools/go/analysis/suite/vet"
	"golang.org/x/tools/go/packages"
)

func main() {
	dir := flag.String("C", ".", "the directory of the module")
	tags := flag.String("tags", "", "build tags, separated by commas")
	system := flag.String("os", "darwin", "the value of GOOS")
	flag.Parse()
	if err := check(*dir, *system, *tags, flag.Args()); err != nil {
		fmt.Fprintf(os.Stderr, "with GOOS=%s:\n%v\n", *system, err)
		os.Exit(1)
	}
}

// check returns the type errors in the packages and their tests or, if there are none, what vet finds.
func check(dir, system, tags string, patterns []string) error {
	roots, err := packages.Load(&packages.Config{
		Mode:       packages.LoadAllSyntax | packages.NeedModule,
		Dir:        dir,
		Env:        append(os.Environ(), "GOOS="+system, "CGO_ENABLED=0"),
		BuildFlags: []string{"-tags=" + tags},
		Tests:      true,
	}, patterns...)
	if err != nil {
		return err
	}
	var found []error
	for p := range packages.Postorder(roots) {
		for _, e := range p.Errors {
			found = append(found, e)
		}
	}
	if len(found) > 0 {
		return errors.Join(found...)
	}

	analyzers := slices.DeleteFunc(slices.Clone(vet.Suite), func(a *analysis.Analyzer) bool {
		return a.Name == "scannererr" || a.Name == "sqlrowserr" // the vet of Go 1.27 has neither
	})
	graph, err := checker.Analyze(analyzers, roots, nil)
	if err != nil {
		return err
	}
	for _, action := range graph.Roots {
		found = append(found, action.Err)
		for _, d := range action.Diagnostics {
			found = append(found, fmt.Errorf("%s: %s", action.Package.Fset.Position(d.Pos), d.Message))
		}
	}
	return errors.Join(found...)
}
