package cli

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
)

// Every flag of every command reads its value as people write it.
func TestEveryFlagReadsUnits(t *testing.T) {
	samples := map[string][2]string{ // by type: the text, and the value that it means
		"duration": {"1d 30 min", "24h30m0s"}, "int": {"010", "10"}, "int64": {"1,000", "1000"}, "uint64": {"2.0", "2"},
		"float64": {"0,5", "0.5"}, "bool": {"Yes", "true"}, "bytes": {"1,5 gi", "1.5GiB"},
	}
	var visit func(cmd *cobra.Command)
	visit = func(cmd *cobra.Command) {
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
			sample, ok := samples[f.Value.Type()]
			if !ok {
				if !strings.HasPrefix(f.Value.Type(), "string") {
					t.Errorf("%s --%s has the type %s: add it to readWithUnits", cmd.CommandPath(), f.Name, f.Value.Type())
				}
				return
			}
			if err := f.Value.Set(sample[0]); err != nil || f.Value.String() != sample[1] {
				t.Errorf("%s --%s %q: got %s, %v; want %s", cmd.CommandPath(), f.Name, sample[0], f.Value, err, sample[1])
			}
		})
		for _, c := range cmd.Commands() {
			visit(c)
		}
	}
	visit(rootCommand(new(kit.Program)))
}
