package simcmd

import (
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/simulator"
)

// filesBeside opens relative paths in the directory of a scenario. For "-", that is the working one.
func filesBeside(scenario string) simulator.Files {
	return func(name string) (io.ReadCloser, error) {
		if !filepath.IsAbs(name) {
			name = filepath.Join(filepath.Dir(scenario), name)
		}
		return os.Open(name)
	}
}

// writeSimLoads writes the runs with and without the rebalancer, if the scenario has a file of loads.
func writeSimLoads(w io.Writer, c *simulator.Comparison) {
	if c == nil {
		return
	}
	row := func(name string, o simulator.Outcome) {
		fmt.Fprintf(w, "%s\t%d\t%s\t%.3f\t%.3f\n", name, o.Moves, kit.FormatBytes(o.Bytes), o.BusiestAverage, o.BusiestPeak)
	}
	fmt.Fprintln(w, "\nREBALANCER\tMOVES\tBYTES MOVED\tBUSIEST/MEAN, AVERAGE\tBUSIEST/MEAN, PEAK")
	row("on", c.With)
	row("off", c.Without)
}
