package main

import (
	"cmp"
	"fmt"
	"io"

	"github.com/holdfast-cluster/holdfast/api"
)

// reasonsShown is how many reasons the status names for each kind of problem.
const reasonsShown = 3

// writeExposed writes how many chains have too many copies in one zone or rack, and why.
func writeExposed(w io.Writer, kinds []api.ExposedChains) {
	for i, k := range kinds {
		what := "would not survive the loss of a " + k.Domain
		if k.Risk == "crowded" {
			what = "with too many copies in one " + k.Domain
		}
		examined := 0
		for _, r := range k.Reasons {
			examined += r.Chains
		}
		if 0 < examined && examined < k.Chains {
			what += fmt.Sprintf("; of the first %d:", examined)
		}
		fmt.Fprintf(w, "%s\t%s %s\n", k.Risk, plural(k.Chains, "chain"), what)
		for _, r := range k.Reasons[:min(len(k.Reasons), reasonsShown)] {
			who := r.Example
			if r.Chains > 1 {
				who += fmt.Sprintf(" and %d more", r.Chains-1)
			}
			fmt.Fprintf(w, "\t%s: %s\n", who, r.Why)
			if r.Advice != "" {
				fmt.Fprintf(w, "\t  %s\n", r.Advice)
			}
		}
		if i+1 == len(kinds) || kinds[i+1].Risk != k.Risk {
			fmt.Fprintf(w, "\tto see which are %s: holdfast chain list --risk %[1]s\n", k.Risk)
		}
	}
}

// writeExposure writes where a chain has too many copies, and why. e may be nil.
func writeExposure(w io.Writer, e *api.Exposure) {
	if e == nil {
		return
	}
	if e.Risk == "crowded" {
		fmt.Fprintf(w, "%s\t%s has %s, and should have at most %d\n", e.Risk, place(e), copies(&e.Copies), e.Allowed)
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
