package unreplicated

import (
	"strings"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Prefix begins such a warning. What is not replicated follows, up to a semicolon or the end.
const Prefix = "not replicated: "

// In returns the function that tells what the copy of a chain on a node has and the other copies lack, or "".
// standings may be nil.
func In(standings placement.Standings) func(placement.ChainID, placement.NodeID) string {
	return func(chain placement.ChainID, node placement.NodeID) string {
		s := standings.Of(chain, node)
		if s == nil {
			return ""
		}
		rest, found := strings.CutPrefix(s.Vitals.Warning, Prefix)
		if !found {
			return ""
		}
		what, _, _ := strings.Cut(rest, ";")
		return what
	}
}
