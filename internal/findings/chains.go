package findings

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
	"github.com/holdfast-cluster/holdfast/placement"
)

// reasonsMax is how many reasons a finding names.
const reasonsMax = 3

// chains names n chains if they are few and all known, and else counts them.
func chains(n int, first []api.Chain) string {
	if n > NamesMax || n > len(first) {
		return plural.Grouped(n, "chain", "chains")
	}
	var ids []string
	for i := range first[:n] {
		ids = append(ids, first[i].ID)
	}
	return list(ids, "and")
}

// holders sorts the nodes whose copies of a chain are not live by the reason.
type holders struct {
	away     []string // the node is down
	checking []string // the node has restarted, or a snapshot was restored
	pulling  []string
}

func (in *Input) holdersOf(c *api.Chain) (out holders) {
	for _, h := range c.Holders {
		switch n := in.node(h.Node); {
		case h.Phase == "dropping":
		case h.Phase == "pulling":
			out.pulling = append(out.pulling, h.Node)
		case n != nil && (n.State != api.NodeAlive || in.down(n)):
			out.away = append(out.away, h.Node)
		case slices.Contains(h.Marks, "unconfirmed"):
			out.checking = append(out.checking, h.Node)
		}
	}
	return out
}

// unconfirmed says why copies on a node do not count yet. Only the restore guard tells a restore from a
// restart, and an operator may have released the guard.
func (in *Input) unconfirmed(node, copies string) string {
	if guard := in.Status.RestoreGuard; guard != nil && slices.Contains(guard.Missing, node) {
		return node + " has not confirmed " + copies + " since the restore."
	}
	return node + " is still checking " + copies + " after a restart or a restore."
}

// RestoreMark and the id of a backup are the id of the chain that marks its unfinished restore.
const RestoreMark = "holdfast-restore-"

func (r *report) unavailable() {
	n := r.unreadable()
	if n <= 0 {
		return
	}
	f := r.add(api.SeverityCritical, "chains-unavailable", chains(n, r.Unreadable)+" cannot be read.", "No copy is live.",
		"To see which: holdfast chain list --health unavailable")
	if r.RestoringBackup != "" {
		f.Cause = "The restore of backup " + r.RestoringBackup + " has not finished."
		f.Advice = "If the command no longer runs, repeat it: holdfast backup restore DIR"
		return
	}
	if len(r.Unreadable) == 0 {
		return
	}
	c := &r.Unreadable[0]
	f.Chain = api.NullString(c.ID)
	if n == 1 {
		f.Advice = api.NullString("To see more: holdfast chain show " + c.ID)
	}
	switch h := r.holdersOf(c); {
	case len(h.checking) > 0:
		f.Nodes = h.checking
		f.Cause = r.unconfirmed(h.checking[0], "its copy of "+c.ID)
	case len(h.away) > 0:
		f.Nodes = h.away
		f.Cause = fmt.Sprintf("%s is only on %s, which %s down.", c.ID, list(h.away, "and"),
			plural.Form(len(h.away), "is", "are"))
		f.Advice = api.NullString("Bring "+list(h.away, "or")+" back. ") + f.Advice
	default:
		f.Cause = "No node has an intact copy of " + c.ID + "."
		if c.Content != nil && c.Content.SHA256 != "" {
			f.Advice = api.NullString("To find a version to revert to, run `holdfast chain versions "+c.ID+"`. ") + f.Advice
		}
	}
}

func (r *report) ownerless() {
	o := r.Status.Owned
	o.Total, o.Vacant = o.Total-r.continuing(), o.Vacant-r.pooled().Vacant // see poolVacant
	ownerless := r.Ownerless
	if sealing := r.replication().Sealing.Chains; sealing > 0 { // these have a finding of their own
		o.Vacant -= sealing
		ownerless = slices.DeleteFunc(slices.Clone(ownerless), func(c api.Chain) bool {
			return c.Replication != nil && len(c.Replication.Members) > 0
		})
	}
	switch {
	case r.expired(): // see staleLeases
	case r.Status.Leader == nil && o.Total > o.Continuing:
		r.add(api.SeverityCritical, "chains-ownerless", "Chains lose their owners if nobody leads for "+span(time.Duration(o.LeaseTTL))+".",
			"Only a leader renews leases.", "")
	case o.Vacant > 0:
		f := r.add(api.SeverityCritical, "chains-ownerless",
			chains(o.Vacant, ownerless)+plural.Form(o.Vacant, " has", " have")+" no owner.",
			"No service has taken over yet.", "To see each with its cause: holdfast chain list --vacant")
		if len(ownerless) > 0 && ownerless[0].Vacant != nil {
			c := &ownerless[0]
			f.Chain = api.NullString(c.ID)
			f.Cause = plural.Form(o.Vacant, Sentence(c.Vacant.Why), "For example "+c.ID+": "+c.Vacant.Why+".")
		}
	}
	r.lostOwners()
}

// lostOwners finds the chains whose owner is down while its lease still runs.
func (r *report) lostOwners() {
	n := 0
	ids := r.names(func(node *Node) bool { return node.Owners > 0 && node.State == string(placement.NodeDead) })
	for _, id := range ids {
		n += r.node(id).Owners
	}
	if n > 0 && r.Status.Leader != nil {
		r.add(api.SeverityCritical, "owner-lost",
			plural.Grouped(n, "chain has an owner that does", "chains have an owner that does")+" not answer.",
			fmt.Sprintf("Others take over when the lease of %s has ended, after %s.", list(ids, "and"), span(time.Duration(r.Status.Owned.LeaseTTL))),
			"To see which: holdfast chain list --owner "+ids[0]).Nodes = ids
	}
}

func (r *report) recovery() {
	v := r.Status.Recovery
	if v == nil || len(v.Examples) == 0 {
		return
	}
	add := func(severity, kind, title, cause, chain string) {
		r.add(severity, kind, title, cause, "To see one of them: holdfast chain versions "+chain).Chain = api.NullString(chain)
	}
	if v.Lost > 0 {
		add(api.SeverityCritical, "content-lost",
			plural.Grouped(v.Lost, "chain has lost its", "chains have lost their")+" last content.",
			"No node has it, and no other version is chosen yet.", v.Examples[0])
	}
	if v.Found > 0 {
		add(api.SeverityWarning, "versions-found",
			plural.Grouped(v.Found, "chain", "chains")+" may serve an old version.",
			"A node has a version on disk that may be newer.", v.Examples[min(v.Lost, len(v.Examples)-1)])
	}
}

// restoring finds the chains that "backup restore --chain" has not finished.
func (r *report) restoring() {
	if len(r.Restoring) == 0 {
		return
	}
	first := r.Restoring[0]
	which := plural.Form(len(r.Restoring), first, plural.Grouped(len(r.Restoring), "chain", "chains"))
	f := r.add(api.SeverityWarning, "restore-unfinished", "The restore of "+which+" has not finished.",
		"Until it does, a chain has no owner, and may lack the content of the backup.",
		"If the command no longer runs, repeat it: holdfast backup restore DIR --chain "+first)
	f.Chain = api.NullString(first)
}

// unplaceable finds the chains for which no node qualifies, and other new ones.
func (r *report) unplaceable() {
	s := r.Status
	add := func(kind, title, health string, reasons []api.WhyNowhere) {
		f := r.add(api.SeverityWarning, kind, title, "", "To see which: holdfast chain list --health "+health)
		for _, u := range reasons[:min(len(reasons), reasonsMax)] {
			f.Cause = join(f.Cause, fmt.Sprintf("No node can take a copy of %s, mostly because %s.", u.Example, u.Why))
			f.Chain = cmp.Or(f.Chain, api.NullString(u.Example))
		}
		f.Cause = cmp.Or(f.Cause, r.halted(), plural.Form(s.MovesOpen, "A copy is", "Copies are")+" being placed.")
	}
	unplaced := 0
	for _, u := range s.Unplaced {
		unplaced += u.Chains
	}
	if n := max(r.New, unplaced); n > 0 {
		add("chains-new", plural.Grouped(n, "new chain waits for its", "new chains wait for their")+" first copy.",
			"unavailable", s.Unplaced)
	}
	if n := s.Chains.Unplaceable; n > 0 {
		add("chains-unplaceable", plural.Grouped(n, "chain lacks", "chains lack")+" a copy that fits on no node.",
			"unplaceable", s.Unplaceable)
	}
}

// halted says why no copies are made at all, or returns "".
func (in *Input) halted() string {
	switch s := in.Status; {
	case s.Leader == nil:
		return "No copies are made without a leader."
	case s.Freeze != nil:
		return "No copies are made while the cluster is frozen."
	case s.RepairPause != nil:
		return "Repair is paused."
	}
	return ""
}

// catchingUp reports whether chains lack copies, and all of these are on their way.
func (in *Input) catchingUp() bool {
	return in.AllComing && in.Status.Chains.Under > 0 && in.Status.Leader != nil
}

func (r *report) under() {
	n := r.Status.Chains.Under
	if n == 0 {
		return
	}
	f := r.add(api.SeverityWarning, "chains-under",
		plural.Grouped(n, "chain has", "chains have")+" fewer copies than wanted.", "",
		"To see which: holdfast chain list --health under")
	if r.catchingUp() {
		f.Severity, f.Cause = api.SeverityNotice, "All missing copies are being made."
		return
	}
	coming := ""
	if m := r.Status.MovesOpen; m > 0 {
		coming = plural.Grouped(m, "copy is", "copies are") + " on the way."
	}
	if len(r.Under) == 0 {
		f.Cause = cmp.Or(coming, r.halted(), "Copies on nodes that are down do not count.")
		return
	}
	c := &r.Under[0]
	h := r.holdersOf(c)
	f.Chain, f.Nodes = api.NullString(c.ID), append(f.Nodes, h.away...)
	f.Advice = api.NullString("To see more of one of them: holdfast chain explain " + c.ID)
	switch {
	case len(h.away) > 0:
		f.Cause = fmt.Sprintf("%s lacks the %s on %s.", c.ID, plural.Form(len(h.away), "one", "ones"),
			list(h.away, "and"))
	case len(h.checking) > 0:
		f.Cause = r.unconfirmed(h.checking[0], "its copies")
		return
	}
	if coming == "" && len(h.away) == 0 && len(h.pulling) > 0 && r.Status.Leader != nil {
		coming = fmt.Sprintf("%s is being copied to %s.", c.ID, list(h.pulling, "and"))
	}
	f.Cause = join(f.Cause, cmp.Or(coming, r.halted(), r.repair(c, h.away)))
	if len(h.away) > 0 && !slices.ContainsFunc(h.away, r.unplanned) && !slices.ContainsFunc(r.Nodes, func(n Node) bool { return r.down(&n) && !n.inMaintenance() }) {
		f.Severity = api.SeverityNotice
	}
}

// repair says when the missing copies of c are made. Those on the nodes away are out of reach.
func (in *Input) repair(c *api.Chain, away []string) string {
	i := slices.IndexFunc(away, in.unplanned)
	if len(away) > 0 && i < 0 {
		return fmt.Sprintf("No new ones are made while %s %s in maintenance.", list(away, "and"),
			plural.Form(len(away), "is", "are"))
	}
	open := in.names(func(n *Node) bool {
		return n.State == api.NodeAlive && (n.Eligibility == string(placement.Eligible) || slices.ContainsFunc(c.Holders, func(h api.Holder) bool { return h.Node == n.ID }))
	})
	if d := c.Spec.Desired; d != nil && *d > len(open) {
		return fmt.Sprintf("%s wants %d copies, but only %s alive and eligible.", c.ID, *d,
			plural.Grouped(len(open), "node is", "nodes are"))
	}
	if i >= 0 {
		delay := cmp.Or(c.Spec.RepairDelay, new(api.Duration(in.RepairDelay)))
		if since := in.node(away[i]).Unreachable; since != 0 {
			if left := in.left(since + api.ClusterTime(*delay)); left > 0 {
				// Findings know nothing of constraints and room, so they cannot promise a copy.
				return fmt.Sprintf("New ones are made in %s, if %s is still away and a node can take them.",
					span(max(left.Round(time.Second), time.Second)), away[i])
			}
		}
	}
	return "New ones are made as soon as a node can take them."
}

func (r *report) quarantined() {
	n := r.Status.Chains.Quarantined
	if n == 0 {
		return
	}
	f := r.add(api.SeverityWarning, "chains-quarantined",
		chains(n, r.Quarantined)+plural.Form(n, " is", " are")+" quarantined, and not moved or repaired.",
		"Several moves have failed.", "To see which: holdfast chain list --health quarantined")
	if len(r.Quarantined) > 0 && r.Quarantined[0].Quarantine != nil {
		c := &r.Quarantined[0]
		q := c.Quarantine
		f.Chain = api.NullString(c.ID)
		f.Cause = fmt.Sprintf("%s of %s failed: %s. The next try is within %s.",
			plural.Grouped(q.Failures, "move", "moves"), c.ID, cmp.Or(q.Error, "no error is known"),
			span(r.left(q.Until)))
	}
}

func (r *report) exposure() {
	for _, k := range r.Status.Exposure {
		title := plural.Grouped(k.Chains, "chain", "chains") + " would not survive the loss of a " + k.Domain + "."
		severity := api.SeverityWarning
		if k.Risk == string(placement.RiskCrowded) {
			severity = api.SeverityNotice
			title = plural.Grouped(k.Chains, "chain has", "chains have") + " too many copies in one " + k.Domain + "."
		}
		f := r.add(severity, "chains-"+k.Risk, title, "", "")
		advice := ""
		for _, reason := range k.Reasons[:min(len(k.Reasons), reasonsMax)] {
			who := reason.Example
			if reason.Chains > 1 {
				who += " and others"
			}
			f.Cause, f.Chain = join(f.Cause, who+": "+reason.Why+"."), cmp.Or(f.Chain, api.NullString(reason.Example))
			advice = cmp.Or(advice, Sentence(string(reason.Advice)))
		}
		f.Advice = api.NullString(join(advice, "To see which: holdfast chain list --risk "+k.Risk))
	}
}
