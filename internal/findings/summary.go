package findings

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Titles that say that there is nothing to tell.
const (
	allWell = "All is well."
	idle    = "Nothing."
)

// repaired says that the copies of the nodes that are down have been replaced.
const repaired = "Every chain has all its copies again."

// Singles are the chains with a single live copy.
type Singles struct {
	Chains   []string
	Unwanted bool // one of them wants more copies
}

// Add adds a chain with a single live copy.
func (s *Singles) Add(chain string, desired int) {
	s.Chains, s.Unwanted = append(s.Chains, chain), s.Unwanted || desired > 1
}

// Summarize returns the headline and the answers to three questions. The status of the input must have
// its findings. singles is nil if the chains are too many to look at each.
func Summarize(in *Input, briefs []api.NodeBrief, singles *Singles) *api.Summary {
	out := &api.Summary{Headline: in.headline(), Safe: in.safe(singles), Stop: in.stop(briefs), Doing: in.doing()}
	in.addBalance(out)
	out.Doing.Detail = join(out.Doing.Detail, in.lastHour())
	return out
}

func says(severity, title, detail string) api.Statement {
	return api.Statement{Severity: api.NullString(severity), Title: title, Detail: detail}
}

// has reports whether there is a finding of a kind.
func (in *Input) has(kind string) bool {
	return slices.ContainsFunc(in.Status.Findings, func(f api.Finding) bool { return f.Kind == kind })
}

// unreadable returns how many chains have had a live copy, and have none now.
func (in *Input) unreadable() int { return in.Status.Chains.Unavailable - in.New }

// copied returns how many chains want copies.
func (in *Input) copied() int { return in.Status.Chains.Total - in.pooled().Chains }

// onlyPools reports whether the cluster has pools, and no other chains.
func (in *Input) onlyPools() bool { return in.Status.Pools != nil && in.copied() == 0 }

// lacking returns how many chains have some of their copies, but not all.
func (in *Input) lacking() int { return in.Status.Chains.Under + in.Status.Chains.Unplaceable }

func (in *Input) headline() api.Statement {
	s := in.Status
	nodes := plural.Grouped(len(in.Nodes), "node", "nodes")
	pools := ""
	if p := s.Pools; p != nil {
		pools = fmt.Sprintf("%s with %s and %s.", plural.Grouped(p.Total, "pool", "pools"),
			plural.Grouped(p.Workers, "worker", "workers"), plural.Grouped(p.Chains, "chain", "chains"))
	}
	switch {
	case len(s.Findings) > 0:
		f := &s.Findings[0]
		return says(f.Severity, f.Title, join(f.Cause, string(f.Advice)))
	case in.onlyPools():
		return says("", allWell, strings.TrimSuffix(pools, ".")+", served by "+nodes+".")
	case s.Chains.Total == 0:
		return says("", nodes+", and nothing to hold yet.", "Give it a file, and watch where its copies go: holdfast content put web /etc/hosts")
	}
	return says("", allWell,
		join(fmt.Sprintf("%s on %s, each with all its copies.", plural.Grouped(in.copied(), "chain", "chains"), nodes),
			pools))
}

func (in *Input) safe(singles *Singles) api.Statement {
	s := in.Status
	live := in.copied() - s.Chains.Unavailable
	exposed := slices.IndexFunc(s.Exposure, func(k api.ExposedChains) bool { return k.Risk == string(placement.RiskExposed) })
	switch {
	case in.onlyPools():
		return says("", "None is kept here.", "The chains of pools have no copies: their workers store the data.")
	case s.Leader == nil:
		return says(api.SeverityWarning, "Not known.", "Only a leader counts which copies are live. Nothing is deleted meanwhile.")
	case s.Stale != nil:
		return says(api.SeverityWarning, "Not known.", s.Node+" does not keep up with the leader. Ask another node.")
	case in.has("states-differ"):
		return says(api.SeverityCritical, "Not known.", "The servers do not agree on where the copies are.")
	case in.unreadable() > 0 && live == 0:
		return says(api.SeverityCritical, "No.", "No chain has a live copy.")
	case in.unreadable() > min(NamesMax, len(in.Unreadable)):
		return says(api.SeverityCritical, "Not all of it.",
			plural.Grouped(in.unreadable(), "chain", "chains")+" cannot be read, and "+num(live)+" can.")
	case in.unreadable() > 0:
		return says(api.SeverityCritical, "Not "+chains(in.unreadable(), in.Unreadable)+".",
			plural.Grouped(live, "other chain", "other chains")+" can be read.")
	case in.has("content-lost"):
		return says(api.SeverityCritical, "Not all of it.",
			"The last content of "+plural.Grouped(s.Recovery.Lost, "chain", "chains")+" is lost.")
	case in.has("seals-missing"):
		return says(api.SeverityCritical, "Not known.",
			"No copy of "+plural.Grouped(in.replication().Sealing.Chains, "chain", "chains")+
				" is proven to have every confirmed write.")
	case live == 0:
		return says("", "There is none yet.", "")
	case singles != nil && singles.Unwanted:
		return says(api.SeverityWarning, "Yes, but thinly.",
			list(singles.Chains, "and")+plural.Form(len(singles.Chains), " has", " have")+" one copy.")
	case exposed >= 0:
		k := &s.Exposure[exposed]
		return says(api.SeverityWarning, "Not if a "+k.Domain+" is lost.",
			plural.Grouped(k.Chains, "chain has", "chains have")+" all copies in one "+k.Domain+".")
	case in.has("replica-empty") || in.has("replica-disconnected") || in.has("replica-lags"):
		return says(api.SeverityWarning, "Yes, but thinly.", "Some replicas do not have the latest writes.")
	case singles == nil && in.catchingUp() && s.Chains.Unplaceable == 0:
		return says("", "Yes.", "All data can be read, and the missing copies are being made.")
	case singles == nil && in.lacking() > 0:
		return says(api.SeverityWarning, "Yes.",
			"All data can be read, and "+
				plural.Grouped(live-in.lacking(), "chain has all its", "chains have all their")+" copies.")
	case singles == nil:
		return says("", "Yes.", "Every chain with data has all its copies.")
	case len(singles.Chains) > 0:
		return says("", "Yes.",
			list(singles.Chains, "and")+plural.Form(len(singles.Chains), " has", " have")+" one copy, as set.")
	}
	return says("", "Yes.", "Every chain survives the loss of any one machine.")
}

func (in *Input) stop(briefs []api.NodeBrief) api.Statement {
	if in.Status.Leader == nil {
		return says(api.SeverityWarning, "No.", "Wait until there is a leader.")
	}
	if in.has("states-differ") {
		return says(api.SeverityWarning, "Not known.", "Make the servers agree first.")
	}
	if in.Status.Stale != nil {
		return says(api.SeverityWarning, "Not known.", "Ask another node.")
	}
	var ok []string
	blocker := ""
	for i := range briefs {
		switch n := &briefs[i]; {
		case n.State != api.NodeAlive:
		case n.CanStop:
			ok = append(ok, n.ID)
		case blocker == "":
			blocker = "Not " + n.ID + ": " + strings.Replace(string(n.Blocker)+".", " is here.", " is there.", 1)
		}
	}
	why := cmp.Or(blocker, "Each chain would keep a live copy.")
	if in.onlyPools() {
		why = cmp.Or(blocker, "Workers go on with the other servers.")
	}
	if n := in.unreadable(); n > 0 {
		why = join(chains(n, in.Unreadable)+plural.Form(n, " has", " have")+" no live copy even now.", blocker)
	}
	switch {
	case len(ok) == 0 && in.lacking() > 0:
		return says(api.SeverityWarning, "Not yet.",
			plural.Grouped(in.lacking(), "chain has", "chains have")+" copies missing. Wait until they are complete.")
	case len(ok) == 0:
		return says(api.SeverityWarning, "No.", why)
	case len(ok) == 1:
		return says("", "Only "+ok[0]+".", why)
	case blocker == "":
		return says("", "Any one of them.", why)
	}
	return says("", "One of "+list(ok, "or")+".", why)
}

func (in *Input) doing() api.Statement {
	s, down := in.Status, in.names(in.down)
	switch {
	case in.has("not-joined"):
		return says("", "Looking for its cluster.", "")
	case s.Leader == nil:
		silent, _ := in.quorum()
		return says("", "Calling for a vote.", fmt.Sprintf("%d of %d voters answer, and it takes %d.", len(s.Voters)-len(silent), len(s.Voters), len(s.Voters)/2+1))
	case s.Stale != nil:
		return says("", "Not known.", "")
	case s.MovesOpen > 0 && in.lacking() > 0:
		return says("", "Making "+plural.Grouped(s.MovesOpen, "copy", "copies")+".",
			plural.Grouped(in.lacking(), "chain lacks", "chains lack")+" some.")
	case s.MovesOpen > 0:
		return says("", "Making "+plural.Grouped(s.MovesOpen, "copy", "copies")+".", "")
	case in.catchingUp():
		return says("", "Making copies.", plural.Grouped(s.Chains.Under, "chain lacks", "chains lack")+" some.")
	case s.Freeze != nil:
		return says(api.SeverityNotice, "Nothing: it is frozen.", "To end that: holdfast thaw")
	case s.RepairPause != nil:
		return says(api.SeverityWarning, "Nothing: repair is paused.", "Many machines were lost at once.")
	case s.RestoreGuard != nil:
		return says(api.SeverityWarning, "Waiting for "+list(s.RestoreGuard.Missing, "and")+".", "After a restore, every node reports what it holds.")
	case in.has("seals-missing"):
		return says(api.SeverityWarning, "Waiting for seals.",
			plural.Grouped(in.replication().Sealing.Chains, "chain needs", "chains need")+" a primary.")
	case in.lacking()+in.unreadable() > 0 && len(down) > 0:
		return says("", "Waiting for "+in.machines(down)+".", "A machine that is back soon saves copying everything.")
	case in.unreadable() > 0:
		return says(api.SeverityWarning, "Waiting for a node that has a copy.", "")
	case in.lacking()+in.New > 0:
		return says(api.SeverityWarning, "Waiting for a node that can take a copy.", "")
	case in.has("pools-held"):
		return says(api.SeverityWarning, "Waiting for earlier leases to end.", "")
	case in.pooled().Vacant > 0:
		return says("", "Looking for workers.",
			plural.Grouped(in.pooled().Vacant, "chain needs", "chains need")+" an owner.")
	case in.onlyPools():
		return says("", "Renewing leases.", "")
	case len(down) > 0 && s.Chains.Quarantined == 0:
		return says("", idle, repaired)
	}
	return says("", idle, "No copy is being made or moved.")
}
