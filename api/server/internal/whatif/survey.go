package whatif

import "github.com/holdfast-cluster/holdfast/placement"

// ChainsListed is how many chains a [Finding] lists.
const ChainsListed = 100

// Finding is the chains that have one kind of problem.
type Finding struct {
	Count int
	First []*placement.Chain // by id, at most ChainsListed
}

func (f *Finding) add(c *placement.Chain) {
	if f.Count++; f.Count <= ChainsListed {
		f.First = append(f.First, c)
	}
}

// Findings are the problems of the chains in one state.
type Findings struct {
	Unavailable Finding // they have had a live copy, but have none
	Short       Finding // the others that have fewer live copies than desired
	Misplaced   Finding // a copy is on a node that does not satisfy the chain
	Exposed     Finding // see [placement.RiskExposed]
	Crowded     Finding // see [placement.RiskCrowded]
}

// Survey examines every chain.
func Survey(v *placement.View) Findings {
	var f Findings
	domains := v.Domains()
	v.Chains.Ascend("", func(_ placement.ChainID, c *placement.Chain) bool {
		switch live := v.LiveCount(c); {
		case c.Spec.Pool != "":
			return true
		case live == 0 && c.EverReady:
			f.Unavailable.add(c)
			return true
		case live < c.Spec.Desired:
			f.Short.add(c)
		}
		if Misplaced(v, c) != "" {
			f.Misplaced.add(c)
		}
		switch domains.ExposureOf(v, c).Risk {
		case placement.RiskExposed:
			f.Exposed.add(c)
		case placement.RiskCrowded:
			f.Crowded.add(c)
		}
		return true
	})
	return f
}

// Misplaced returns why a live copy of c may not stay on its node, or "" if all may.
func Misplaced(v *placement.View, c *placement.Chain) string {
	for i := range c.Holders {
		h := &c.Holders[i]
		if why, ok := v.EligibleHolder(c, h.Node); !ok && v.Live(c, h) {
			return "node " + string(h.Node) + ": " + why
		}
	}
	return ""
}
