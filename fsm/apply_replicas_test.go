package fsm

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

func withAcks(desired, acks int) placement.Spec { return placement.Spec{Desired: desired, Acks: &acks} }

// adapterRig returns a cluster whose nodes a to e have adapters, and whose node plain has none.
func adapterRig(t testing.TB, level int) *rig {
	r := newRigAt(t, level, "a", "b", "c", "d", "e", "plain")
	for _, n := range []placement.NodeID{"a", "b", "c", "d", "e"} {
		r.capable(n, placement.Capabilities{{Key: placement.CapabilityAdapter, Text: "yes"}, {Key: placement.CapabilityOwner, Text: "yes"}})
	}
	return r
}

// primaryRig returns a cluster with the chain db, which has 1 ack, the members a, b and c, and the primary a.
func primaryRig(t testing.TB) *rig {
	r := adapterRig(t, Level)
	r.chain("db", withAcks(3, 1), "a", "b", "c")
	r.do(r.primary("a", "a 0/0", "b 0/0", "c 0/0"))
	return r
}

func (r *rig) replication() *placement.Replication { return r.m.View().Replication("db") }

// primary returns a grant of db with seals such as "a 7/100".
func (r *rig) primary(n placement.NodeID, seals ...string) *GrantPrimary {
	r.Helper()
	b := &GrantPrimary{Chain: "db", Node: n, Incarnation: r.m.View().Node(n).Incarnation, Address: string(n) + ":1", Seal: r.replication().Seal}
	for _, text := range seals {
		var s Seal
		if _, err := fmt.Sscanf(text, "%s %d/%d", &s.Node, &s.Token, &s.Offset); err != nil {
			r.Fatal(err)
		}
		s.Address = string(s.Node) + ":1"
		b.Seals = append(b.Seals, s)
	}
	return b
}

// members returns a change of the members of db, such as "+d" or "-b".
func (r *rig) members(changes ...string) *ChangeMembers {
	b := &ChangeMembers{Chain: "db", Token: r.m.View().Owner("db").Token, Revision: r.replication().Revision}
	for _, text := range changes {
		if node := placement.NodeID(text[1:]); text[0] == '+' {
			b.Enter = append(b.Enter, Member{node, text[1:] + ":1"})
		} else {
			b.Leave = append(b.Leave, node)
		}
	}
	return b
}

// endPrimary ends the lease of the owner of db.
func (r *rig) endPrimary() { r.do(&ExpireLease{r.m.View().Owner("db").Incarnation}) }

func (r *rig) wantsMembers(primary placement.NodeID, members string) {
	r.Helper()
	if o, got := r.m.View().Owner("db"), memberList(r.replication()); o.Node != primary || got != "members: "+members {
		r.Fatalf("db has the primary %q and the %s, want %q and %s", o.Node, got, primary, members)
	}
}

func (r *rig) wantsLastReason(want string) {
	r.Helper()
	v := r.m.View()
	if got := v.Decision(v.Decided()).Decision.Reason.String(); got != want {
		r.Fatalf("the last decision has the reason\n got %s\nwant %s", got, want)
	}
}

// restoreOver restores a snapshot over the state, which is that of the cluster with that id.
func (r *rig) restoreOver(saved []byte, clusterID string) {
	r.Helper()
	present := *r.m.View()
	present.ClusterID = clusterID
	var out bytes.Buffer
	if err := Rewrite(bytes.NewReader(saved), &present, fmt.Sprint("after-", present.Revision), &out); err != nil {
		r.Fatal(err)
	}
	if err := r.m.Restore(&out); err != nil {
		r.Fatal(err)
	}
}

// R1: the members change only under the present token and revision, and neither a failover nor the removal of a
// node changes them.
func TestMembersChangeOnlyAtThePrimarysRequest(t *testing.T) {
	r := primaryRig(t)
	r.refuses(placement.NotHolder, r.members("+d"))
	r.do(r.move(placement.CauseBalance, "db", "c", "d"))
	early, revision := r.members("-c"), r.is("db").Revision
	r.do(r.members("+d"))
	r.wantsLastReason("entered: members: a, b, c, d")
	if r.is("db").Revision == revision {
		t.Error("the chain has kept its revision")
	}
	r.refuses(placement.StaleDecision, early)
	r.refuses(placement.OwnedCopy, r.members("-a"))
	r.refuses(placement.NotHolder, r.members("-e"))
	r.refuses(placement.BelowMinReady, r.members("-b", "-c", "-d"))
	r.refuses(placement.Invalid, r.members("+b", "-b"))

	late := r.members("-c")
	r.endPrimary()
	r.refuses(placement.StaleToken, late)
	r.refuses(placement.StaleToken, r.members("-c"))
	r.do(r.primary("b", "b 7/1", "c 7/1", "d 7/1"))
	r.refuses(placement.StaleToken, late)
	r.observe("a", placement.NodeDead)
	r.do(&RemoveNode{Node: "a"})
	r.wantsMembers("b", "a, b, c, d")
	r.do(r.members("-a"))
	r.wantsMembers("b", "b, c, d")

	moved, before := r.members("+c"), r.replication()
	moved.Enter[0].Address = "c:2"
	r.do(moved)
	if after := r.replication(); after.Member("c").Address != "c:2" || after.Revision != before.Revision || before.Member("c").Address != "c:1" {
		t.Errorf("a new address leads from %+v to %+v", before, after)
	}
}

// R1: the first grant needs more empty copies than acks, and makes them the members.
func TestFirstGrant(t *testing.T) {
	r := adapterRig(t, Level)
	r.chain("db", withAcks(3, 1), "a", "b", "c")
	r.refuses(placement.IneligibleTarget, r.primary("a", "a 0/0"))
	r.refuses(placement.IneligibleTarget, r.primary("a", "a 0/0", "b 0/1"))
	r.refuses(placement.Invalid, r.primary("a", "a 0/0", "a 0/0"))
	r.refuses(placement.IneligibleTarget, r.primary("plain", "plain 0/0", "a 0/0"))
	r.do(r.primary("c", "c 0/0", "a 0/0"))
	r.wantsMembers("c", "a, c")
}

// R2: only seals of the ended token, of all members but acks or of the old primary, give a chain its next owner.
func TestFailoverNeedsSeals(t *testing.T) {
	r := primaryRig(t)
	old, token := r.primary("b", "b 7/9", "c 7/5"), r.m.View().Owner("db").Token
	r.refuses(placement.StaleDecision, old)
	r.do(&HandOver{"db", "b", placement.YieldOperator})
	r.do(&ReleaseOwners{[]Release{{Chain: "db", Token: token}}})
	if o := r.m.View().Owner("db"); !o.Vacant() || o.To != "b" || o.Replication.Seal != token {
		t.Fatalf("after the release of token %d: %+v with %+v", token, o, o.Replication)
	}
	if res := r.do(&GrantOwners{"b", old.Incarnation, []placement.ChainID{"db"}}); res.Items[0] != placement.IneligibleTarget {
		t.Errorf("a grant without seals is answered %q", res.Items[0])
	}
	r.refuses(placement.StaleToken, old)
	r.refuses(placement.IneligibleTarget, r.primary("b", "b 7/9"))
	r.refuses(placement.IneligibleTarget, r.primary("b", "b 7/9", "d 7/1"))
	r.refuses(placement.IneligibleTarget, r.primary("c", "b 7/9", "c 7/5"))
	r.refuses(placement.IneligibleTarget, r.primary("c", "b 7/9", "c 6/500"))
	r.do(r.primary("b", "b 7/9", "c 7/5"))
	r.wantsLastReason("successor: test; at position 7/9; seals: b 7/9, c 7/5; members: a, b, c")

	r.endPrimary()
	r.refuses(placement.IneligibleTarget, r.primary("b", "b 7/8")) // less than it was chosen for
	r.do(r.primary("b", "b 7/9"))
	if o := r.m.View().Owner("db"); o.Token <= o.Replication.Seal || *o.Replication.From != (placement.Position{Token: 7, Offset: 9}) {
		t.Errorf("the owner is %+v with %+v", o, o.Replication)
	}
}

// R7: with too few seals only a grant that allows loss, with a reason, gives a chain an owner.
func TestGrantThatAllowsLoss(t *testing.T) {
	r := primaryRig(t)
	r.endPrimary()
	grant := r.primary("d")
	r.refuses(placement.IneligibleTarget, grant)
	grant.AllowLoss = true
	if res := r.batch(Batch{Ops: []Op{{Actor: actor, Body: grant}}})[0]; res.Code != placement.Invalid {
		t.Errorf("without a reason: %+v", res)
	}
	r.do(grant)
	r.wantsMembers("d", "a, b, c, d")
	r.wantsLastReason("allow-data-loss: test; without a position; members: a, b, c, d")
}

// R7: after a recovery, or the restore of a chain that was purged or is unknown, no seal counts, and every token
// that may have been given has ended.
func TestRecoveryDoubtsMembers(t *testing.T) {
	for name, lose := range map[string]func(*rig, []byte){
		"recovery": func(r *rig, saved []byte) { r.restoreOver(saved, "recovered") },
		"purged": func(r *rig, saved []byte) {
			r.do(&PurgeChain{Chain: "db"})
			r.endPrimary()
			r.restoreOver(saved, "cluster-1")
		},
		"just purged": func(r *rig, saved []byte) {
			r.do(&PurgeChain{Chain: "db"})
			r.restoreOver(saved, "cluster-1")
		},
		"other cluster": func(r *rig, saved []byte) {
			r.m = adapterRig(t, Level).m
			r.restoreOver(r.bytes(), "cluster-2")
			r.restoreOver(saved, "cluster-2")
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := primaryRig(t)
			was := r.m.View().Owner("db")
			lose(r, r.bytes())
			if o := r.m.View().Owner("db"); !o.Vacant() {
				if o.Yielding != placement.YieldRestored {
					t.Fatalf("the owner goes on: %+v", o)
				}
				r.refuses(placement.RestoreGuard, r.members("-c"))
				r.endPrimary()
			}
			if is := r.replication(); !is.Doubted || is.ID != was.Replication.ID || is.Seal < was.Token+revisionJump {
				t.Fatalf("%+v after %+v", is, was.Replication)
			}
			grant := r.primary("b", "a 7/1", "b 7/1", "c 7/1")
			r.refuses(placement.IneligibleTarget, grant)
			grant.AllowLoss = true
			r.do(grant)
			r.endPrimary()
			r.do(r.primary("c", "b 7/1", "c 7/1"))
		})
	}
}

// R7: a restore keeps the present members, owner and holders of a chain, also of one that the snapshot lacks.
func TestRestoreKeepsMembers(t *testing.T) {
	for name, c := range map[string]struct {
		before  func(*rig)
		desired int
	}{
		"the same chain": {desired: 3},
		"no such chain":  {func(*rig) {}, 4},
		"other acks":     {func(r *rig) { r.chain("db", withAcks(5, 4), "e") }, 4},
		"no acks":        {func(r *rig) { r.chain("db", spec(1), "plain"); r.do(r.stored("db", 1, "plain")) }, 4},
		"of a pool":      {func(r *rig) { r.do(&PutPool{Pool: "p"}); r.do(NewPutChain("db", placement.Spec{Pool: "p"})) }, 4},
	} {
		t.Run(name, func(t *testing.T) {
			r := adapterRig(t, Level)
			var saved []byte
			if c.before != nil {
				c.before(r)
				saved = r.bytes()
				r.try(&DeleteChain{Chain: "db"})
			}
			r.chain("db", withAcks(3, 1), "a", "b", "c")
			r.do(r.primary("a", "a 0/0", "b 0/0", "c 0/0"))
			if saved == nil {
				saved = r.bytes()
			}
			r.chain("db", withAcks(4, 1), "d")
			r.do(r.members("+d"))
			was := r.m.View().Owner("db")
			v, err := ReadSnapshot(bytes.NewReader(saved))
			if err != nil {
				t.Fatal(err)
			}
			if plan := PlanRestore(v, r.m.View()); plan != (RestorePlan{Kept: c.desired - 3}) {
				t.Errorf("the plan is %+v", plan)
			}
			r.restoreOver(saved, "cluster-1")
			if diff := cmp.Diff(was, r.m.View().Owner("db")); diff != "" {
				t.Errorf("the owner (-was +is):\n%s", diff)
			}
			if is := r.is("db"); is.Spec.Desired != c.desired || *is.Spec.Acks != 1 || is.Content != nil || len(is.Holders) != 4 {
				t.Errorf("the chain is %+v with %+v", is, is.Spec)
			}
		})
	}
}

// The acks of a chain never change, and such a chain takes neither content nor a node without an adapter.
func TestAcksRefusals(t *testing.T) {
	adapterRig(t, placement.ReplicationLevel-1).refuses(placement.Unsupported, NewPutChain("db", withAcks(3, 1)))
	r := primaryRig(t)
	r.do(NewPutChain("web", spec(1)))
	kept := func(desired int) *PutChain {
		return &PutChain{Chain: "db", Spec: specToRecord(spec(desired)), KeepOwned: true}
	}
	for _, c := range []struct {
		op   Body
		want string
	}{
		{NewPutChain("db", withAcks(3, 2)), "was created with acks 1"},
		{NewPutChain("web", withAcks(3, 0)), "was created without acks"},
		{NewPutChain("db", spec(3)), "always needs an owner"},
		{kept(1), "acks: 1 needs at least 2 copies"},
		{NewPutChain("new", placement.Spec{Pool: "p", Acks: new(0)}), "a chain of a pool has none"},
		{&PutChain{Chain: "db", Spec: specToRecord(withAcks(3, 1)), From: "a"}, "has acks, and exists"},
		{r.stored("db", 1, "a", "b"), "has no content"},
		{&AwaitContent{"db"}, "has no content"},
		{&RevertChain{"db", sha(1)}, "no node with an adapter has version"},
		{&DeleteChain{Chain: "db", IfEmpty: true}, "may not be empty"},
		{r.evict(placement.CauseBalance, "db", "c", "d"), "only after it has been replaced"},
		{&Force{"db", "c", "plain"}, "node plain has no adapter"},
		{r.assign("web", "d"), "holds only chains with acks"},
		{&ChangeMembers{Chain: "web"}, "has no acks"},
	} {
		if res := r.try(c.op); res.OK() || !strings.Contains(res.Detail, c.want) {
			t.Errorf("%T is answered %q: %s; want %q", c.op, res.Code, res.Detail, c.want)
		}
	}
	if s := r.do(kept(4)).Chain.Spec; s.Acks == nil || *s.Acks != 1 || !s.Owned {
		t.Errorf("after an update without acks: %+v", s)
	}
}

// Logs of level 11 must replay as they were: nothing is kept of a deleted database.
func TestDeletionIsFinalAtLevel11(t *testing.T) {
	r := adapterRig(t, placement.ReplicationLevel)
	r.chain("db", withAcks(3, 1), "a", "b", "c")
	r.do(r.primary("a", "a 0/0", "b 0/0", "c 0/0"))
	r.do(&DeleteChain{Chain: "db"})
	r.refuses(placement.UnknownChain, &UndeleteChain{"db"})
}

// Logs of earlier levels must replay as they were, even if a node had a capability named adapter.
func TestAdapterMeansNothingBeforeLevel11(t *testing.T) {
	adapterRig(t, placement.ReplicationLevel-1).chain("web", spec(1), "a")
}

// A chain that is created while the owner of a deleted one yields shares nothing with that.
func TestAcksChainCreatedAgain(t *testing.T) {
	r := primaryRig(t)
	was, late := r.m.View().Owner("db"), r.members("-c")
	r.do(&DeleteChain{Chain: "db"})
	r.chain("db", withAcks(3, 2), "d")
	r.refuses(placement.StaleDecision, late)
	r.endPrimary()
	if is := r.replication(); is.ID == was.Replication.ID || is.Acks != 2 || is.Members != nil || is.Seal <= was.Token {
		t.Errorf("%+v after %+v", is, was.Replication)
	}
}

// S38: a revert to deleted data undoes the deletion, so that a node that returns with that data keeps it.
func TestRevertOfDatabaseUndoesItsDeletion(t *testing.T) {
	for _, level := range []int{feature.Revived - 1, feature.Revived} {
		r := adapterRig(t, level)
		create := func() string {
			r.chain("db", withAcks(1, 0), "a")
			r.do(r.primary("a", "a 0/0"))
			r.endPrimary()
			return r.replication().ID
		}
		deleted := create()
		r.do(&DeleteChain{Chain: "db"})
		create()
		version := r.m.View().Versions("db")[0]
		if version.Data != deleted {
			t.Fatalf("the first version is %+v, want the data %s", version, deleted)
		}
		r.do(&RevertChain{"db", version.SHA256})
		if _, stands := r.m.View().Tombstone("db"); stands != (level < feature.Revived) {
			t.Errorf("level %d: the deletion stands: %t", level, stands)
		}
	}
}

// S38: the adoption of data that a deletion covers undoes that deletion too. Newer data leaves it standing.
func TestAdoptionOfDatabaseUndoesItsDeletion(t *testing.T) {
	for _, tc := range []struct {
		level  int
		data   string
		stands bool
	}{
		{feature.Revived, "other-1", false},
		{feature.Revived, "other-1000000", true},
		{feature.Revived - 1, "other-1", true},
	} {
		r := adapterRig(t, tc.level)
		r.chain("db", withAcks(1, 0), "a")
		r.do(r.primary("a", "a 0/0"))
		r.endPrimary()
		r.do(&PurgeChain{Chain: "db"})
		r.inventory("b", orphanData("db", tc.data))

		r.do(NewPutChain("db", withAcks(1, 0)))
		if got := r.replication().ID; got != tc.data {
			t.Fatalf("%+v: the new database has the data %s", tc, got)
		}
		if _, stands := r.m.View().Tombstone("db"); stands != tc.stands {
			t.Errorf("%+v: the deletion stands: %t", tc, stands)
		}
	}
}

// Members may have data although no holder is left. The primary then goes on, and the chain gets new holders,
// whose moves wait without a deadline or a budget while it is vacant.
func TestMembersWithoutHolders(t *testing.T) {
	r := primaryRig(t)
	for _, n := range []placement.NodeID{"a", "b", "c"} {
		r.report(n, true)
	}
	r.wants("db", "")
	if o := r.m.View().Owner("db"); o.Yielding != "" {
		t.Fatalf("the owner must yield: %+v", o)
	}
	r.do(r.assign("db", "d"))
	r.endPrimary()
	r.do(r.assign("db", "e"))
	r.pass(24 * time.Hour)
	r.refuses(placement.StaleDecision, r.ends(placement.KindCallOff, "db", placement.ReasonDeadline))
	if open := r.m.View().OpenMoves; open.Total != 0 {
		t.Errorf("the vacant chain uses the budgets: %+v", open)
	}
	r.do(r.primary("b", "b 7/1", "c 7/1"))
	if open := r.m.View().OpenMoves; open.Total != 2 {
		t.Errorf("after the grant, the budgets have %+v", open)
	}
	r.pass(r.m.View().Config.MoveDeadline)
	r.do(r.ends(placement.KindCallOff, "db", placement.ReasonDeadline))
}

// The copy of an unknown chain on a node with an adapter is adopted by no new chain, with or without acks.
func TestOrphanOfAnAdapterIsNotAdopted(t *testing.T) {
	r := adapterRig(t, Level)
	orphan := placement.ReportItem{Chain: "db", Epoch: 3, Phase: placement.ReportReady, Foreign: true}
	r.inventory("a", orphan)
	r.refuses(placement.Exists, NewPutChain("db", spec(3)))
	r.do(NewPutChain("db", withAcks(3, 1)))
	r.inventory("a", orphan)
	r.wants("db", "")
	r.refuses(placement.IneligibleTarget, r.assign("db", "a"))
}

// A snapshot with databases must remain readable, and a fork must have them too.
func TestGoldenReplicationSnapshot(t *testing.T) {
	r := adapterRig(t, placement.ReplicationLevel)
	r.chain("db", withAcks(3, 1), "a", "b")
	r.do(r.primary("a", "a 0/0", "b 0/0"))
	r.chain("async", withAcks(1, 0))
	r.restoreOver(r.bytes(), "recovered")
	back, err := ReadSnapshot(bytes.NewReader(golden(t, "snapshot-11", r.bytes())))
	if err != nil {
		t.Fatal(err)
	}
	for _, v := range []*View{back, back.Fork().View()} {
		for _, id := range []placement.ChainID{"db", "async"} {
			if diff := cmp.Diff([]any{r.m.View().Owner(id), r.is(id).Spec}, []any{v.Owner(id), v.Chain(id).Spec}); diff != "" {
				t.Errorf("chain %s (-was +is):\n%s", id, diff)
			}
		}
	}
}

// A runner has yet to discard the copy of a purged chain when a database with the same id removes the tombstone. That
// database leaves no tombstone of its own. A third chain must not adopt the purged copy.
func TestUndoneDeletionKeepsDiscards(t *testing.T) {
	r := adapterRig(t, Level)
	r.report("plain", true)
	r.chain("db", spec(1), "plain")
	purged := placement.ReportItem{Chain: "db", Epoch: r.holder("db", "plain").Epoch, Phase: placement.ReportReady}
	r.do(&PurgeChain{Chain: "db"})
	r.inventory("b", orphanData("db", "other-1"))
	r.do(NewPutChain("db", withAcks(1, 0)))
	if _, stands := r.m.View().Tombstone("db"); stands {
		t.Fatal("the deletion stands")
	}

	r.start("old", "disk-old", "run-1")
	r.report("old", true, placement.ReportItem{Chain: "db", Epoch: 3, Phase: placement.ReportReady})
	r.do(&PurgeChain{Chain: "db"}) // a tombstone would erase the orphan on old
	r.do(&PurgeOrphan{Node: "old", Chain: "db"})
	r.do(NewPutChain("db", spec(1)))
	if got := answerFor(r.report("plain", true, purged), "db"); got != CopyDiscard {
		t.Errorf("the purged copy has the verdict %q, want %q", got, CopyDiscard)
	}
}

// createDatabaseOn creates the database db with one copy, which has been its primary. It returns the data ID.
func (r *rig) createDatabaseOn(node placement.NodeID) string {
	r.Helper()
	r.chain("db", withAcks(1, 0), node)
	r.do(r.primary(node, string(node)+" 0/0"))
	r.endPrimary()
	return r.replication().ID
}

// R9: a recovery loses the entries that deleted a database and created it again. It goes forward to the new data.
func TestRecoveryGoesForwardToNewDatabase(t *testing.T) {
	r := adapterRig(t, Level)
	r.createDatabaseOn("a")
	saved := r.bytes()
	r.do(&DeleteChain{Chain: "db"})
	latest := r.createDatabaseOn("b")

	(&disks{rig: r}).recoverFrom(saved)
	r.report("b", true, orphanData("db", latest))
	if got := r.replication().ID; got != latest {
		t.Errorf("the database has the data %s, want %s", got, latest)
	}
}

// R9: a revert to a database's first data removes the tombstone, which also covered its second, deleted data. A removed
// node returns with the latter. A later recovery must not go forward to it.
func TestRecoveryDoesNotGoForwardToDeletedDatabase(t *testing.T) {
	r := adapterRig(t, Level)
	r.report("plain", true)
	chosen := r.createDatabaseOn("a")
	r.do(&DeleteChain{Chain: "db"})
	deleted := orphanData("db", r.createDatabaseOn("b"))
	r.observe("b", placement.NodeDead)
	r.do(&RemoveNode{Node: "b", AllowDataLoss: true})
	r.do(&DeleteChain{Chain: "db"})
	r.do(NewPutChain("db", withAcks(1, 0)))
	for _, v := range r.m.View().Versions("db") {
		if v.Data == chosen {
			r.do(&RevertChain{"db", v.SHA256})
		}
	}
	r.inventory("a")
	grant := r.primary("a", "a 0/0")
	grant.AllowLoss = true
	r.do(grant)
	r.pass(r.m.View().Config.DeleteGrace) // the version with the second data ends

	r.start("b", "disk-b", "run-2")
	r.capable("b", r.m.View().Node("a").Capabilities)
	held := []placement.ReportItem{deleted}
	if tomb, ok := r.m.View().Tombstone("db"); ok && tomb.Epoch >= deleted.Epoch {
		held = nil // the node erases the copy; see steps.Set.isDeleted
	}
	r.report("b", true, held...)
	if got := r.replication().ID; got != chosen {
		t.Fatalf("before the recovery, the database has the data %s, want %s", got, chosen)
	}

	(&disks{rig: r}).recoverFrom(r.bytes())
	r.inventory("a")
	r.report("b", true, held...)
	if got := r.replication().ID; got != chosen {
		t.Errorf("the database has the data %s, want %s", got, chosen)
	}
}
