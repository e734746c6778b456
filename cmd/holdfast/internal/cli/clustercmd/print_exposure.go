package clustercmd

import (
	"cmp"
	"fmt"
	"io"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
)

// writeExposure writes where a chain has too many copies, and why. e may be nil.
func writeExposure(w io.Writer, e *api.Exposure) {
	if e == nil {
		return
	}
	if e.Risk == "crowded" {
		fmt.Fprintf(w, "%s\t%s has %s, and should have at most %d\n", e.Risk, place(e), kit.Copies(&e.Copies), e.Allowed)
	} else {
		fmt.Fprintf(w, "%s\tthe loss of %s would take all copies\n", e.Risk, place(e))
	}
	fmt.Fprintf(w, "\t%s\n", e.Why)
	if e.Advice != "" {
		fmt.Fprintf(w, "\t%s\n", e.Advice)
	}
}

// writeRisks lists chains with their exposure.
func writeRisks(w io.Writer, chains []api.Chain, risk string) {
	if len(chains) == 0 {
		fmt.Fprintf(w, "No chain is %s.\n", risk)
		return
	}
	fmt.Fprintln(w, "CHAIN\tCOPIES\tIN\tWHY")
	for i := range chains {
		if e := chains[i].Exposure; e != nil {
			fmt.Fprintf(w, "%s\t%d\t%s\t%s\n", chains[i].ID, e.Copies, place(e), e.Why)
		}
	}
}

// place names the zone or rack of an exposure.
func place(e *api.Exposure) string {
	zone := "zone " + string(cmp.Or(e.Zone, "(none)"))
	if e.Domain != "rack" {
		return zone
	}
	rack := "rack " + string(cmp.Or(e.Rack, "(none)"))
	if e.Zone == "" {
		return rack
	}
	return rack + " of " + zone
}
