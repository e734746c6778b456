package fsm

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// membersMax limits each list in an operation on a database. It is far above what a chain needs.
const membersMax = 64

// newOwner returns the owner record of a new chain, which is vacant.
func (s *state) newOwner(c *placement.Chain) *placement.Owner {
	o := &placement.Owner{Chain: c.ID, Since: s.now, Pool: c.Spec.Pool}
	if c.Spec.Acks != nil {
		at := s.nextRevision() // above all tokens of earlier chains with this id
		o.Replication = &placement.Replication{
			ID: fmt.Sprintf("%.8s-%d", s.lineage, at), Acks: *c.Spec.Acks, Revision: at, Seal: placement.Token(at),
		}
	}
	return o
}

// sealedReplication returns a database's replication state after the given primary has ended. Its Seal
// covers that primary's token, which tells the copies to stop following it.
func sealedReplication(o *placement.Owner) *placement.Replication {
	r := *o.Replication
	r.Seal = max(r.Seal, o.Token)
	return &r
}

// suspendOrResumeMoves suspends the moves of a database that has lost its primary, and resumes them once it
// has one. A target cannot become ready without a primary, so a suspended move has no deadline, and does
// not count against the limits on moves. c must be writable, but may share its slices.
func (t *tx) suspendOrResumeMoves(c *placement.Chain) {
	o := t.owners.of(c.ID)
	suspended := o.Vacant() && len(o.Replication.Members) > 0
	c.Moves = slices.Clone(c.Moves)
	for i := range c.Moves {
		switch m := &c.Moves[i]; {
		case m.Phase != placement.MovePulling:
		case suspended:
			m.Unbudgeted, m.Deadline = true, placement.Never
		case m.Deadline == placement.Never:
			m.Unbudgeted, m.Deadline = false, t.now.Add(t.config.MoveDeadline)
		}
	}
}

// inheritAcks copies the existing chain's Acks into its new spec, or returns an error if the spec conflicts
// with them. old is nil for a new chain.
func (b *PutChain) inheritAcks(spec *placement.Spec, old *placement.Chain) error {
	if old == nil {
		return nil
	}
	if err := old.MayHaveAcks(spec.Acks); err != nil {
		return err
	}
	if old.Spec.Acks != nil && spec.Acks == nil && !spec.Owned && !b.KeepOwned {
		return fmt.Errorf("owned: chain %s has acks, and so always needs an owner", old.ID)
	}
	spec.Acks = old.Spec.Acks
	return nil
}

// databaseOwner returns the ownership of a database, or nil and the refusal.
func (t *tx) databaseOwner(id placement.ChainID) (*placement.Owner, Result) {
	switch c, o := t.chain(id), t.owners.of(id); {
	case t.level < placement.ReplicationLevel:
		return nil, t.needsUpgrade("acks")
	case c == nil:
		return nil, unknownChain(id)
	case c.Spec.Acks == nil:
		return nil, refuse(placement.Invalid, "chain %s has no acks", id)
	case o.Yielding == placement.YieldDeleted:
		return nil, refuse(placement.StaleDecision, "%s is giving back an earlier chain %s", o.Node, id)
	default:
		return o, Result{}
	}
}

// grantPrimary gives a database a primary, which ends a failover (docs/internals/rules.md#r2).
func (t *tx) grantPrimary(b *GrantPrimary) Result {
	old, refusal := t.databaseOwner(b.Chain)
	if old == nil {
		return refusal
	}
	seals := convert(b.Seals, Seal.seal)
	if verdict := t.mayGrantPrimary(old, b, seals); !verdict.OK() {
		return refused(verdict)
	}
	n, r := t.node(b.Node), *old.Replication
	r.Primary, r.From, r.Doubted = n.ID, nil, false
	for _, s := range seals {
		if s.Node == n.ID {
			r.From = new(s.Position)
		}
		if len(old.Replication.Members) == 0 || r.Member(s.Node) != nil {
			r.Members = withMember(r.Members, placement.Member{Node: s.Node, Address: s.Address})
		}
	}
	r.Members = withMember(r.Members, placement.Member{Node: n.ID, Address: b.Address})
	r.DirectTTL = t.replicaLeaseTTL(t.chain(b.Chain))
	t.skipSealedTokens(seals)
	token := t.nextRevision()
	if len(r.Members) != len(old.Replication.Members) {
		r.Revision = token
	}
	// An earlier grant may have given up writes that the new primary still has. The other members lack those
	// writes, so the copies have diverged, and this grant must be recorded as lossy too.
	diverged := t.level >= feature.Steady && r.Lossy != nil && r.From != nil && r.Lossy.MayLack(r.From)
	diverged = diverged || r.Exceeded(n.ID, r.From) != nil
	if (b.Keep && t.level >= placement.KeptDataLevel) || diverged {
		members := convert(r.Members, func(m placement.Member) placement.NodeID { return m.Node })
		r.Lossy = &placement.LossyGrant{Token: placement.Token(token), From: r.From, Unchecked: members}
	}
	if t.level >= feature.Ceilings {
		r.Ceilings = nextCeilings(old.Replication, &r, b, seals)
		if !b.Unwritten || r.Written == nil || r.From == nil || r.From.Compare(*r.Written) < 0 {
			r.Written = r.From
		}
	}
	t.putOwner(&placement.Owner{
		Chain: old.Chain, Node: n.ID, Incarnation: n.Incarnation, Token: placement.Token(token), Since: t.now,
		Backoffs: old.Backoffs, Replication: &r,
	})
	why := placement.Reason{Name: placement.ReasonChosen, Detail: grantDetail(&r, seals, t.op.Reason)}
	if b.AllowLoss {
		why.Name = placement.ReasonAllowDataLoss
	} else if n.ID == old.To {
		why.Name = placement.ReasonSuccessor
	}
	t.recordOwnerChange(placement.KindGrant, old.Chain, "", n.ID, why)
	return Result{Chain: t.chain(b.Chain)}
}

// skipSealedTokens advances the revision counter to the highest fencing token in the copies' positions. A
// database file from another cluster may have a token above this cluster's, and a stale copy of that file
// would then win every failover (docs/internals/rules.md#r12).
func (t *tx) skipSealedTokens(seals []placement.Seal) {
	for _, s := range seals {
		if t.level >= feature.Ceilings && s.Position.Token < revisionMax/2 {
			t.rev = max(t.rev, placement.Revision(s.Position.Token))
		}
	}
}

// nextCeilings returns a database's ceilings after a grant: the positions at which earlier primaries said
// that their writes end. old and r are the replication state before and after the grant.
func nextCeilings(old, r *placement.Replication, b *GrantPrimary, seals []placement.Seal) []placement.Ceiling {
	if c := old.Exceeded(b.Node, r.From); c != nil && !b.Keep { // another replica may be even further ahead
		return []placement.Ceiling{{Token: c.Token, At: *r.From, Nodes: c.Nodes}}
	}
	if r.Lossy != old.Lossy || r.From == nil { // a lossy grant keeps every copy that has other writes
		return nil
	}
	return old.CeilingsAfter(seals, *r.From)
}

// mayGrantPrimary checks a [GrantPrimary] against the database's owner record. The new primary need not be
// a ready holder, because a copy that is being dropped may be the only one with a confirmed write.
func (t *tx) mayGrantPrimary(o *placement.Owner, b *GrantPrimary, seals []placement.Seal) placement.Verdict {
	members := append(convert(b.Seals, func(s Seal) Member { return Member{s.Node, s.Address} }), Member{b.Node, b.Address})
	if err := cmp.Or(checkMembers("seals", members[:len(seals)]), checkMembers("node", members[len(seals):])); err != nil {
		return placement.Refuse(placement.Invalid, "%v", err)
	}
	r, v := o.Replication, t.liveView()
	switch n := t.node(b.Node); {
	case !o.Vacant():
		return placement.Refuse(placement.StaleDecision, "node %s owns chain %s", o.Node, o.Chain)
	case b.Seal != r.Seal:
		return placement.Refuse(placement.StaleToken, "the seals are for token %d, but chain %s needs them for %d", b.Seal, o.Chain, r.Seal)
	case n != nil && n.Incarnation != b.Incarnation:
		return placement.Refuse(placement.StaleEpoch, "node %s is at incarnation %d, not %d", n.ID, n.Incarnation, b.Incarnation)
	case b.AllowLoss && t.op.Reason == "":
		return placement.Refuse(placement.Invalid, "reason: allow_data_loss needs one")
	case !b.AllowLoss && !r.MayLead(b.Node, seals):
		return placement.Refuse(placement.IneligibleTarget,
			"the seals do not prove that node %s has every confirmed write of chain %s", b.Node, o.Chain)
	}
	return v.MayRunPrimary(o.Chain, b.Node)
}

// grantDetail describes a grant for the history. r is the replication state after the grant.
func grantDetail(r *placement.Replication, seals []placement.Seal, reason string) string {
	text := "without a position"
	if r.From != nil {
		text = "at position " + r.From.String()
	}
	if len(seals) > 0 {
		text += "; seals: " + strings.Join(convert(seals, func(s placement.Seal) string {
			return string(s.Node) + " " + s.Position.String()
		}), ", ")
	}
	if text += "; " + memberList(r); reason != "" {
		text = reason + "; " + text
	}
	return text
}

func memberList(r *placement.Replication) string {
	return "members: " + strings.Join(convert(r.Members, func(m placement.Member) string { return string(m.Node) }), ", ")
}

// changeMembers adds and removes members of a database under its current primary
// (docs/internals/rules.md#r1).
func (t *tx) changeMembers(b *ChangeMembers) Result {
	o, refusal := t.databaseOwner(b.Chain)
	if o == nil {
		return refusal
	}
	if verdict := t.mayChangeMembers(o, b); !verdict.OK() {
		return refused(verdict)
	}
	old, r := o.Replication, *o.Replication
	r.Members = slices.DeleteFunc(slices.Clone(r.Members), func(m placement.Member) bool { return contains(b.Leave, m.Node) })
	for _, m := range b.Enter {
		r.Members = withMember(r.Members, placement.Member(m))
	}
	r.Lossy = withNodesChecked(r.Lossy, slices.Concat(b.Checked, b.Leave))
	if slices.Equal(r.Members, old.Members) && r.Lossy == old.Lossy {
		return Result{Chain: t.chain(b.Chain)}
	}
	detail := memberList(&r)
	for _, m := range b.Enter {
		if old.Member(m.Node) == nil {
			t.recordOwnerChange(placement.KindMembers, o.Chain, "", m.Node,
				placement.Reason{Name: placement.ReasonEntered, Detail: detail})
			r.Revision = t.rev
		}
	}
	for _, node := range b.Leave {
		t.recordOwnerChange(placement.KindMembers, o.Chain, node, "",
			placement.Reason{Name: placement.ReasonDetached, Detail: detail})
		r.Revision = t.rev
	}
	next := *o
	next.Replication = &r
	t.putOwner(&next)
	return Result{Chain: t.chain(b.Chain)}
}

// withNodesChecked returns the lossy grant with the given nodes removed from its Unchecked list. g may be nil.
func withNodesChecked(g *placement.LossyGrant, nodes []placement.NodeID) *placement.LossyGrant {
	checked := func(node placement.NodeID) bool { return contains(nodes, node) }
	if g == nil || !slices.ContainsFunc(g.Unchecked, checked) {
		return g
	}
	next := *g
	next.Unchecked = slices.DeleteFunc(slices.Clone(g.Unchecked), checked)
	return &next
}

func (t *tx) mayChangeMembers(o *placement.Owner, b *ChangeMembers) placement.Verdict {
	named := slices.Concat(b.Enter, convert(b.Leave, func(node placement.NodeID) Member { return Member{Node: node} }))
	r := o.Replication
	switch err := checkMembers("members", named); {
	case err != nil:
		return placement.Refuse(placement.Invalid, "%v", err)
	case o.Vacant() || o.Token != b.Token:
		return placement.Refuse(placement.StaleToken, "token %d does not own chain %s", b.Token, o.Chain)
	case r.Doubted:
		return placement.Refuse(placement.RestoreGuard, "the members of chain %s may be outdated", o.Chain)
	case o.Token <= r.Seal:
		return placement.Refuse(placement.StaleToken, "token %d of chain %s has ended", b.Token, o.Chain)
	case b.Revision != r.Revision:
		return placement.Refuse(placement.StaleDecision, "the members of chain %s are at revision %d, not %d", o.Chain, r.Revision, b.Revision)
	case len(b.Leave) > 0 && len(r.Members)-len(b.Leave) <= r.Acks: // new members have confirmed no write yet
		return placement.Refuse(placement.BelowMinReady, "chain %s needs %d members besides its primary", o.Chain, r.Acks)
	}
	for _, node := range b.Leave {
		if node == o.Node {
			return placement.Refuse(placement.OwnedCopy, "node %s owns chain %s and must hand it over first", node, o.Chain)
		}
		if r.Member(node) == nil {
			return placement.Refuse(placement.NotHolder, "the copy of chain %s on node %s is no member", o.Chain, node)
		}
	}
	for _, m := range b.Enter {
		if r.Member(m.Node) == nil && !t.chain(o.Chain).Wanted(m.Node) {
			return placement.Refuse(placement.NotHolder, "node %s has no copy of chain %s that is to stay", m.Node, o.Chain)
		}
	}
	return placement.Verdict{}
}

// checkMembers returns an error, which begins with field, unless the list is valid and has each node once.
func checkMembers(field string, list []Member) error {
	if len(list) > membersMax {
		return fmt.Errorf("%s: %d given, at most %d fit one operation", field, len(list), membersMax)
	}
	for i, m := range list {
		_, err := placement.ParseNodeID(string(m.Node))
		if err = cmp.Or(err, placement.CheckText("address", m.Address)); err != nil {
			return fmt.Errorf("%s: %w", field, err)
		}
		if slices.ContainsFunc(list[:i], func(other Member) bool { return other.Node == m.Node }) {
			return fmt.Errorf("%s: node %s is named twice", field, m.Node)
		}
	}
	return nil
}

// withMember returns a copy of a sorted list with the member added. It replaces any member on the same
// node.
func withMember(list []placement.Member, m placement.Member) []placement.Member {
	i, found := slices.BinarySearchFunc(list, m, func(a, b placement.Member) int { return cmp.Compare(a.Node, b.Node) })
	if found {
		return slices.Concat(list[:i], []placement.Member{m}, list[i+1:])
	}
	return slices.Concat(list[:i], []placement.Member{m}, list[i:])
}
