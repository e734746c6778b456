package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
)

// warningsShown is how many different warnings a list of chains prints.
const warningsShown = 20

// warn prints the warnings of an answer.
func (s *session) warn(warnings []string) {
	if !s.json { // the answer has them
		s.warnAlways(warnings...)
	}
}

// warnAlways prints warnings, also with -o json.
func (s *session) warnAlways(warnings ...string) {
	for _, text := range warnings {
		fmt.Fprintln(s.p.stderr, strings.Join(fold("Warning: "+text, cmp.Or(columns(s.p.stderr), widthPiped)), "\n"))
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
