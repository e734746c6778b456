package findings

import (
	"fmt"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
)

// suspectsMax is how many conditions get a finding.
const suspectsMax = 10

// Suspect is a stored condition that is most likely not what its author meant.
type Suspect struct {
	Chain string // the first that has it
	Field string // of the spec
	Why   string // a clause that begins with the condition
}

func (r *report) suspects() {
	for i, s := range r.Suspects[:min(len(r.Suspects), suspectsMax)] {
		cause := s.Field + " " + s.Why
		if !strings.HasSuffix(cause, "?") {
			cause += "."
		}
		if more := len(r.Suspects) - suspectsMax; i == suspectsMax-1 && more > 0 {
			cause = join(cause, plural.Grouped(more, "other condition looks", "other conditions look")+" wrong, too.")
		}
		advice := fmt.Sprintf("Other chains may have it too. To replace the list: holdfast chain update %s --%s CONDITION",
			s.Chain, strings.ReplaceAll(s.Field, "_", "-"))
		r.add(api.SeverityWarning, "condition-suspect", "A condition of "+s.Chain+" looks wrong.", cause, advice).Chain = api.NullString(s.Chain)
	}
}
