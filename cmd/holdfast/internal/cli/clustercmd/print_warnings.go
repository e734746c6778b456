package clustercmd

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
)

// warningsShown is how many different warnings a list of chains prints.
const warningsShown = 20

// warn prints the warnings of an answer.
func warn(s *kit.Session, warnings []string) {
	if !s.JSON { // the answer has them
		warnAlways(s, warnings...)
	}
}

// warnAlways prints warnings, also with -o json.
func warnAlways(s *kit.Session, warnings ...string) {
	for _, text := range warnings {
		fmt.Fprintln(s.Program.Stderr,
			strings.Join(kit.Fold("Warning: "+text, cmp.Or(kit.Columns(s.Program.Stderr), kit.WidthPiped)), "\n"))
	}
}

// addWarnings adds the warnings of an item of a batch that are new.
func addWarnings(all []string, r *api.BatchResult) []string {
	for text := range strings.SplitSeq(r.Warning, "\n") {
		if text != "" && len(all) < warningsShown && !slices.Contains(all, text) {
			all = append(all, text)
		}
	}
	return all
}
