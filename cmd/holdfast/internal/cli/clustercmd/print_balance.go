package clustercmd

import (
	"fmt"
	"io"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/findings"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
)

// oldCount is the age from which status says when the copies below the floor were counted.
const oldCount = 10 * time.Second

// writeBalance writes the lines of the status about copies below the floor and chains in cooldown.
func writeBalance(w io.Writer, s *api.ClusterStatus) {
	b := s.Balance
	if b == nil {
		return
	}
	counted := ""
	if age := time.Duration(s.Now - b.CountedAt); age >= oldCount {
		counted = fmt.Sprintf(" (counted %s ago)", kit.FormatCoarse(age))
	}
	if b.Unknown != "" {
		fmt.Fprintf(w, "floor\tnot known: %s\n", b.Unknown)
	}
	if low := b.Lowest; low != nil {
		fmt.Fprintf(w, "floor\t%s below it; the lowest is %s on %s, with %s%s\n",
			plural.Grouped(b.BelowFloor, "copy is", "copies are"), low.Chain, low.Node, findings.LowScore(low.Score), counted)
		for _, clause := range findings.Waiting(b) {
			fmt.Fprintf(w, "\t%s\n", clause)
		}
	}
	if b.InCooldown > 0 {
		fmt.Fprintf(w, "cooldown\t%s%s\n", plural.Grouped(b.InCooldown, "chain", "chains"), counted)
	}
}

// writeLowCopies lists the copies of chains that are below the floor.
func writeLowCopies(w io.Writer, chains []api.Chain) {
	if len(chains) == 0 {
		fmt.Fprintln(w, "No chain with a copy below the floor matches.")
		return
	}
	fmt.Fprintln(w, "CHAIN\tNODE\tSCORE\tFLOOR\tWAITS FOR")
	for i := range chains {
		c := &chains[i]
		for _, low := range c.BelowFloor {
			words := findings.WaitWords(low.WaitsFor)
			if left := time.Duration(c.CooldownRemaining); low.WaitsFor == "cooldown" && left > 0 {
				words += ", in " + kit.FormatCoarse(left)
			}
			fmt.Fprintf(w, "%s\t%s\t%s\t%v\t%s\n", c.ID, low.Node, findings.LowScore(low.Score), low.Floor, words)
		}
	}
}
