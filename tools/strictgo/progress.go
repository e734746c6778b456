package main

import (
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"
	"time"
)

const progressInterval = 20 * time.Second

// A progress follows the packages whose tests have started and not ended.
type progress struct {
	running map[string]*testedPackage
}

// A testedPackage counts only tests at the top level.
type testedPackage struct {
	done   int
	active []string // the oldest first, without those that wait in t.Parallel
}

func (p *progress) note(e event) {
	if e.Test == "" {
		switch e.Action {
		case "start":
			p.running[e.Package] = &testedPackage{}
		case "pass", "fail", "skip":
			delete(p.running, e.Package)
		}
		return
	}
	pkg := p.running[e.Package]
	if pkg == nil || strings.Contains(e.Test, "/") {
		return
	}
	isThis := func(test string) bool { return test == e.Test }
	switch e.Action {
	case "run", "cont":
		pkg.active = append(pkg.active, e.Test)
	case "pause":
		pkg.active = slices.DeleteFunc(pkg.active, isThis)
	case "pass", "fail", "skip":
		pkg.active = slices.DeleteFunc(pkg.active, isThis)
		pkg.done++
	}
}

// print writes one line. It names the oldest test of each package, so that a hang has a name even
// if the run is killed before the package's time limit.
func (p *progress) print(out io.Writer, elapsed time.Duration) {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(p.running)) {
		pkg := p.running[name]
		state := fmt.Sprintf("%d done", pkg.done)
		if len(pkg.active) > 0 {
			state += ", in " + pkg.active[0]
		}
		parts = append(parts, fmt.Sprintf("%s (%s)", path.Base(name), state))
	}
	if len(parts) == 0 {
		parts = []string{"compiling"}
	}
	fmt.Fprintf(out, "... %s: %s\n", elapsed.Round(time.Second), strings.Join(parts, ", "))
}
