package fsm

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// serving returns a cluster whose nodes run a service that can own chains.
func serving(t testing.TB, nodes ...placement.NodeID) *rig {
	t.Helper()
	r := newRig(t, nodes...)
	for _, n := range nodes {
		r.serves(n, "run-1", 0)
	}
	return r
}

// serves announces a process with a service. ended is an earlier process that is known to
// have ended, or 0.
func (r *rig) serves(n placement.NodeID, run string, ended placement.Incarnation) {
	r.Helper()
	a := r.announce(n, "disk-"+string(n), run)
	a.SetCapabilities(placement.Capabilities{{Key: placement.CapabilityOwner, Text: "yes"}})
	a.Ended = ended
	r.do(a)
}

// owned creates a chain that needs an owner.
func (r *rig) owned(id placement.ChainID, nodes ...placement.NodeID) {
	r.Helper()
	r.chain(id, placement.Spec{Desired: len(nodes), Owned: true}, nodes...)
}

func (r *rig) grant(n placement.NodeID, chains ...placement.ChainID) *GrantOwners {
	r.Helper()
	return &GrantOwners{n, r.m.View().Node(n).Incarnation, chains}
}

// grants makes n the owner of chains, and returns the token of the last one.
func (r *rig) grants(n placement.NodeID, chains ...placement.ChainID) placement.Token {
	r.Helper()
	for i, code := range r.do(r.grant(n, chains...)).Items {
		if code != placement.Accepted {
			r.Fatalf("node %s does not get chain %s: %s", n, chains[i], code)
		}
	}
	return r.m.View().Owner(chains[len(chains)-1]).Token
}

func (r *rig) refusesGrant(code placement.Code, n placement.NodeID, id placement.ChainID) {
	r.Helper()
	if got := r.do(r.grant(n, id)).Items[0]; got != code {
		r.Errorf("granting chain %s to node %s is answered %q, want %q", id, n, got, code)
	}
}

// release gives a chain back with its present token.
func (r *rig) release(id placement.ChainID, failed bool) *ReleaseOwners {
	return &ReleaseOwners{[]Release{{Chain: id, Token: r.m.View().Owner(id).Token, Failed: failed}}}
}

// owns checks the owner of a chain: "none", "vacant", "a", or "a yields: cause" with the
// intended successor.
func (r *rig) owns(id placement.ChainID, want string) {
	r.Helper()
	got := "vacant"
	switch o := r.m.View().Owner(id); {
	case o == nil:
		got = "none"
	case o.Yielding != "":
		got = fmt.Sprintf("%s yields: %s", o.Node, o.Yielding)
		if o.To != "" {
			got += " to " + string(o.To)
		}
	case !o.Vacant():
		got = string(o.Node)
	}
	if got != want {
		r.Errorf("the owner of chain %s is %q, want %q", id, got, want)
	}
}

// O1: only a release, the end of a lease or a proven death ends an ownership. Whatever else
// happens to the chain or the node only asks the owner to yield. Naive: the chain is free at
// once, and two processes write.
func TestO1NothingElseEndsAnOwnership(t *testing.T) {
	for name, x := range map[string]struct {
		then func(*rig)
		want string
		next string // after the release
	}{
		"deleted":   {func(r *rig) { r.do(&DeleteChain{Chain: "x"}) }, "a yields: chain-gone", "none"},
		"not owned": {func(r *rig) { r.do(NewPutChain("x", spec(2))) }, "a yields: not-owned", "none"},
		"deleted and created again": {func(r *rig) {
			r.do(&DeleteChain{Chain: "x"})
			r.do(NewPutChain("x", placement.Spec{Desired: 2, Owned: true}))
		}, "a yields: chain-gone", "vacant"},
		"copy lost": {func(r *rig) { r.loses("a") }, "a yields: copy-gone", "vacant"},
		"copy reported lost": {func(r *rig) {
			r.report("a", false, placement.ReportItem{Chain: "x", Epoch: r.holder("x", "a").Epoch, Phase: placement.ReportLost})
		}, "a yields: copy-gone", "vacant"},
		"newer content cannot be pulled": {func(r *rig) {
			write := r.stored("x", 1, "b")
			write.Token = r.m.View().Owner("x").Token
			r.do(write)
			r.report("a", false, placement.ReportItem{Chain: "x", Epoch: r.holder("x", "a").Epoch, Phase: placement.ReportFailed})
		}, "a yields: copy-gone", "vacant"},
		"node left": {func(r *rig) {
			r.do(&Leave{Node: "a", Instance: "disk-a"})
		}, "a yields: copy-gone", "vacant"},
		"node removed": {func(r *rig) {
			r.observe("a", placement.NodeDead)
			r.do(&RemoveNode{Node: "a"})
		}, "a yields: copy-gone", "vacant"},
		"node suspect": {func(r *rig) { r.observe("a", placement.NodeSuspect) }, "a", "vacant"},
		"node restarted": {func(r *rig) {
			r.serves("a", "run-2", 0)
			r.inventory("a")
		}, "a", "vacant"},
	} {
		t.Run(name, func(t *testing.T) {
			r := serving(t, "a", "b")
			r.owned("x", "a", "b")
			r.configure(func(c *placement.Config) { c.WriteCopies = 1 })
			token := r.grants("a", "x")
			x.then(r)
			r.owns("x", x.want)
			if o := r.m.View().Owner("x"); o.Token != token {
				t.Errorf("the token is %d, want %d", o.Token, token)
			}
			r.do(r.grant("b", "x"))
			r.owns("x", x.want)
			r.do(&ReleaseOwners{[]Release{{"x", token, false, ""}}})
			r.owns("x", x.next)
		})
	}
}

// O6: a chain gets an owner only if it needs one and has none, and only a process with a
// service, on a node that is alive and has a live copy. Tokens grow with each owner.
func TestO6Grant(t *testing.T) {
	r := serving(t, "a", "b", "c", "d")
	r.owned("x", "a", "b", "c")
	r.chain("plain", spec(1), "a")
	r.start("c", "disk-c", "run-2") // without a service
	r.inventory("c")
	r.refusesGrant(placement.NoOwner, "a", "plain")
	r.refusesGrant(placement.NoOwner, "a", "no-such")
	r.refusesGrant(placement.IneligibleTarget, "c", "x")
	r.refusesGrant(placement.NotHolder, "d", "x")
	r.observe("a", placement.NodeSuspect)
	r.refusesGrant(placement.IneligibleTarget, "a", "x")
	r.observe("a", placement.NodeAlive)
	r.refuses(placement.UnknownNode, &GrantOwners{"nobody", 1, []placement.ChainID{"x"}})
	r.refuses(placement.StaleEpoch, &GrantOwners{"a", 1, []placement.ChainID{"x"}})
	r.refuses(placement.Invalid, r.grant("a", make([]placement.ChainID, ItemsMax+1)...))

	// None of these may delay a grant.
	r.do(&SetFreeze{})
	r.do(&SetEligibility{Node: "a", Eligibility: placement.NodeQuarantined})
	revision := r.is("x").Revision
	first := r.grants("a", "x")
	r.owns("x", "a")
	if r.is("x").Revision <= revision {
		t.Error("who waits for changes of the chain does not learn of its owner")
	}
	r.refusesGrant(placement.StaleDecision, "b", "x")
	r.do(r.release("x", false))
	if second := r.grants("b", "x"); second <= first {
		t.Errorf("token %d after %d", second, first)
	}
}

// O6: an owner stays owner while its copy pulls newer content, and while its node is suspect
// or restarts. A new process is not the owner.
func TestO6OwnerStays(t *testing.T) {
	r := serving(t, "a", "b", "c")
	r.configure(func(c *placement.Config) { c.WriteCopies = 1 })
	r.owned("x", "a", "b", "c")
	token := r.grants("a", "x")
	for i := range 3 {
		write := r.stored("x", i+1, "b")
		write.Token = token
		r.do(write)
		r.owns("x", "a")
	}
	r.refuses(placement.OwnedCopy, r.callOff("x", "a"))
	r.do(r.callOff("x", "c"))
	r.ready("x", "a")
	r.owns("x", "a")
}

// callOff cancels the move to a node.
func (r *rig) callOff(id placement.ChainID, to placement.NodeID) *Decide {
	d := r.decision(placement.KindCallOff, placement.CauseRepair, id, "", to)
	d.Move, d.Reason.Name = moveTo(r.is(id), to, r.holder(id, to).Epoch).ID, placement.ReasonReturned
	return NewDecide(d)
}

// O6: a node that gave a chain up without having been asked backs off, for longer each time.
// It starts again once it has owned the chain for a while.
func TestO6BackOff(t *testing.T) {
	r := serving(t, "a", "b")
	r.owned("x", "a", "b")
	failures := func(want int) {
		t.Helper()
		got := 0
		if b := r.m.View().Owner("x").BackedOff("a", r.now); b != nil {
			got = b.Failures
		}
		if got != want {
			t.Errorf("node a backs off after %d failures, want %d", got, want)
		}
	}
	for i := range 10 {
		r.grants("a", "x")
		r.do(r.release("x", true))
		failures(i + 1)
	}
	r.pass(ownerBackoffMax)
	failures(0)
	r.grants("a", "x")
	r.pass(ownerBackoffMax)
	r.do(r.release("x", true))
	failures(1)
	r.pass(time.Second)
	failures(0)
	r.grants("b", "x")
	r.do(r.release("x", true))
	failures(0)
	if why := r.m.View().WhyVacant(r.is("x")); why != "a new owner is being chosen" {
		t.Errorf("chain x is vacant because %s", why)
	}
}

// O7: the entry that releases a chain grants it to the intended successor, if that can own
// it then. Only the present token releases, and there is no way back.
func TestO7HandOver(t *testing.T) {
	r := serving(t, "a", "b", "c", "d")
	r.owned("x", "a", "b", "c")
	r.refuses(placement.NoOwner, &HandOver{"x", "b", placement.YieldOperator})
	token := r.grants("a", "x")
	r.refuses(placement.UnknownChain, &HandOver{"no-such", "b", placement.YieldOperator})
	r.refuses(placement.StaleDecision, &HandOver{"x", "a", placement.YieldOperator})
	r.refuses(placement.NotHolder, &HandOver{"x", "d", placement.YieldOperator})
	r.refuses(placement.Invalid, &HandOver{"x", "b", placement.YieldDeleted})
	r.owns("x", "a")

	r.do(&HandOver{"x", "b", placement.YieldOperator})
	r.owns("x", "a yields: operator to b")
	r.do(&HandOver{"x", "c", placement.YieldBalance})
	r.owns("x", "a yields: operator to c")
	for _, stale := range []placement.Token{token - 1, token + 1, 0} {
		if code := r.do(&ReleaseOwners{[]Release{{"x", stale, false, ""}}}).Items[0]; code != placement.StaleToken {
			t.Errorf("releasing with token %d is answered %q", stale, code)
		}
	}
	r.owns("x", "a yields: operator to c")
	release := r.release("x", false)
	r.do(release)
	r.owns("x", "c")
	if code := r.do(release).Items[0]; code != placement.StaleToken { // repeated
		t.Errorf("the second release is answered %q", code)
	}
	r.owns("x", "c")

	r.do(&HandOver{"x", "b", placement.YieldOperator})
	r.observe("b", placement.NodeSuspect)
	r.do(r.release("x", false))
	r.owns("x", "vacant")
}

// O7: without a given successor, the state machine chooses the holder that owns least for its
// weight. If no other node can own the chain, the owner is not disturbed.
func TestO7ChoosesSuccessor(t *testing.T) {
	r := serving(t, "a", "b", "c")
	r.owned("x", "a", "b", "c")
	for i := range 4 {
		id := placement.ChainID(fmt.Sprint("y", i))
		r.owned(id, "a", "b", "c")
		r.grants([]placement.NodeID{"b", "c", "c", "c"}[i], id)
	}
	r.grants("a", "x")
	anyone := &HandOver{"x", "", placement.YieldOperator}
	r.do(anyone)
	r.owns("x", "a yields: operator to b")
	r.do(r.release("x", false))
	r.do(&SetWeight{Node: "a", Weight: 0})
	r.do(anyone)
	r.owns("x", "b yields: operator to c")
	r.do(r.release("x", false))
	r.do(&SetEligibility{Node: "b", Eligibility: placement.Draining})
	r.observe("a", placement.NodeSuspect)
	r.refuses(placement.IneligibleTarget, anyone)
	r.owns("x", "c")
}

// O8: the copy of an owner is not dropped: a move waits until the chain has been handed over.
// Naive: the owner's data is deleted while it writes.
func TestO8MovesWaitForTheHandOver(t *testing.T) {
	r := serving(t, "a", "b", "c")
	r.owned("x", "a", "b")
	r.grants("a", "x")
	r.refuses(placement.OwnedCopy, r.evict(placement.CauseBalance, "x", "a", "c"))
	r.do(r.move(placement.CauseBalance, "x", "a", "c"))
	r.ready("x", "c")
	r.wants("x", "a:ready b:ready c:ready balance(a→c waiting)")
	r.refuses(placement.OwnedCopy, r.ends(placement.KindComplete, "x", placement.ReasonTargetReady))

	ask := func(to placement.NodeID) *Decide {
		return NewDecide(r.decision(placement.KindHandOver, placement.CauseBalance, "x", "a", to))
	}
	r.do(ask("c"))
	r.owns("x", "a yields: move to c")
	r.refuses(placement.StaleDecision, ask("b"))
	r.refuses(placement.OwnedCopy, r.ends(placement.KindComplete, "x", placement.ReasonTargetReady))
	r.do(r.release("x", false))
	r.owns("x", "c")
	r.do(r.ends(placement.KindComplete, "x", placement.ReasonTargetReady))
	r.wants("x", "a:dropping b:ready c:ready balance(a→c dropping)")

	r.do(NewPutChain("x", placement.Spec{Desired: 1, Owned: true}))
	r.dropped("x", "a")
	r.refuses(placement.OwnedCopy, r.drop("x", "c"))
	r.do(r.drop("x", "b"))
}

// O8: if a copy must go at once, because its chain is deleted or its bytes are wrong, the node
// still keeps the data until its process has given the chain back.
func TestO8NoDataIsDeletedUnderAnOwner(t *testing.T) {
	r := serving(t, "a", "b")
	r.owned("x", "a", "b")
	r.grants("a", "x")
	r.do(&DeleteChain{Chain: "x"})
	if d := r.m.View().Tasks("b").Discard; len(d) != 1 {
		t.Errorf("node b is asked to discard %v", d)
	}
	if d := r.m.View().Tasks("a").Discard; len(d) != 0 {
		t.Errorf("the owner is asked to discard %v", d)
	}
	r.do(r.release("x", false))
	if d := r.m.View().Tasks("a").Discard; len(d) != 1 {
		t.Errorf("after the release, node a is asked to discard %v", d)
	}

	r = serving(t, "a", "b", "c")
	r.owned("x", "a", "b")
	r.do(r.stored("x", 1, "a", "b"))
	r.do(r.move(placement.CauseBalance, "x", "b", "c"))
	r.ready("x", "c")
	r.grants("c", "x")
	r.report("b", false, placement.ReportItem{Chain: "x", Epoch: r.holder("x", "b").Epoch, Phase: placement.ReportKept, Successor: "c"})
	r.wants("x", "a:ready b:ready c:dropping")
	r.owns("x", "c yields: copy-gone")
	for _, tasks := range []placement.Tasks{r.m.View().Tasks("c"), r.m.View().TasksFor("c", []placement.ChainID{"x"})} {
		if len(tasks.List) != 0 {
			t.Errorf("the owner is asked to drop its copy: %+v", tasks.List)
		}
	}
	r.do(r.release("x", false))
	if tasks := r.m.View().Tasks("c"); len(tasks.List) != 1 {
		t.Errorf("after the release, node c has the tasks %+v", tasks.List)
	}
}

// O5: a newer process of a node frees what an older one owned only if that is known to have
// ended. Otherwise the state records when the newer one was announced. To announce the same
// process again changes nothing.
func TestO5Restart(t *testing.T) {
	r := serving(t, "a", "b")
	r.owned("x", "a", "b")
	r.owned("y", "a", "b")
	r.grants("a", "x")
	first := r.m.View().Node("a").Incarnation
	r.pass(time.Second)
	r.serves("a", "run-2", first-1) // another one has ended
	r.owns("x", "a")
	lease, _ := r.m.View().Leases.Get(first)
	if lease != (placement.Lease{Node: "a", Chains: 1, Superseded: r.now}) {
		t.Errorf("the lease of the older process is %+v", lease)
	}
	r.inventory("a")
	r.grants("a", "y")
	r.pass(time.Second)
	before := r.still()
	r.serves("a", "run-2", first-1)
	if !bytes.Equal(before, r.still()) {
		t.Error("announcing the same process again has changed the state")
	}
	r.serves("a", "run-3", first)
	r.owns("x", "vacant")
	r.owns("y", "a")
	if n := r.m.View().Leases.Len(); n != 1 {
		t.Errorf("%d processes own chains, want 1", n)
	}
}

// O4: the end of a lease frees everything that the process owns, and nothing else. Chains
// with an intended successor go to it at once.
func TestO4ExpireLease(t *testing.T) {
	r := serving(t, "a", "b")
	for _, id := range []placement.ChainID{"x", "y", "z", "gone"} {
		r.owned(id, "a", "b")
	}
	r.grants("a", "x", "y", "gone")
	r.grants("b", "z")
	r.do(&HandOver{"y", "b", placement.YieldLeaving})
	r.do(&DeleteChain{Chain: "gone"})
	expire := &ExpireLease{r.m.View().Node("a").Incarnation}
	r.do(expire)
	for id, want := range map[placement.ChainID]string{"x": "vacant", "y": "b", "z": "b", "gone": "none"} {
		r.owns(id, want)
	}
	revision := r.m.View().Revision
	r.do(expire)
	if r.m.View().Revision != revision {
		t.Error("the second expiry of a lease has changed something")
	}
}

// O3: a shorter lease counts for expiry only after the longer ones have ended.
func TestO3ShorterLeases(t *testing.T) {
	r := serving(t, "a")
	max := func(want time.Duration) {
		t.Helper()
		if got := r.m.View().LeaseMax; got != want {
			t.Errorf("the longest lease lasts %v, want %v", got, want)
		}
	}
	ttl := func(d time.Duration) { r.configure(func(c *placement.Config) { c.LeaseTTL = d }) }
	max(5 * time.Second)
	ttl(30 * time.Second)
	max(30 * time.Second)
	ttl(2 * time.Second)
	max(30 * time.Second)
	r.refuses(placement.StaleConfig, &SettleLeases{5 * time.Second})
	r.do(&SettleLeases{2 * time.Second})
	max(2 * time.Second)
	r.do(&SetHeartbeat{time.Second})
	max(6 * time.Second)
}

// O11: while a chain has an owner, only its token may write content. Naive: the late save of
// an old owner replaces what the new one has read.
func TestO11ContentIsFenced(t *testing.T) {
	r := serving(t, "a", "b")
	r.owned("x", "a", "b")
	version := 0
	write := func(token placement.Token, want placement.Code) {
		t.Helper()
		version++
		b := r.stored("x", version, "a", "b")
		b.Token = token
		if got := r.try(b); got.Code != want {
			t.Errorf("writing with token %d is answered %q (%s), want %q", token, got.Code, got.Detail, want)
		}
	}
	write(0, placement.Accepted)
	write(1, placement.StaleToken)
	first := r.grants("a", "x")
	write(first, placement.Accepted)
	write(0, placement.StaleToken)
	r.do(&HandOver{"x", "b", placement.YieldOperator})
	write(first, placement.Accepted) // it saves before it yields
	r.do(r.release("x", false))
	write(first, placement.StaleToken)
	write(r.m.View().Owner("x").Token, placement.Accepted)
	r.do(r.release("x", false))
	write(first, placement.StaleToken)
	write(0, placement.Accepted)
}

// O11: an owner that is asked to yield because its chain was deleted must not save to a new chain
// with the same id. Naive: a tenant that is created again has the data of the deleted one.
func TestO11DeletedDataStaysDeleted(t *testing.T) {
	for _, asked := range []bool{false, true} {
		r := serving(t, "a", "b")
		r.owned("x", "a", "b")
		token := r.grants("a", "x")
		if asked {
			r.do(&HandOver{"x", "b", placement.YieldOperator})
		}
		r.do(&DeleteChain{Chain: "x"})
		r.owned("x", "a", "b")
		late := r.stored("x", 1, "a", "b")
		late.Token = token
		r.refuses(placement.StaleToken, late)
		r.do(r.stored("x", 2, "a", "b"))
	}
}

// A view must not change when the first chain gets an owner later. Naive: without owners, a
// view has the table that the machine writes to.
func TestOwnersOfAViewStay(t *testing.T) {
	r := serving(t, "a")
	before := r.m.View()
	r.owned("x", "a")
	with := r.m.View()
	r.grants("a", "x")
	if before.Owners != nil || before.Owner("x") != nil || !with.Owner("x").Vacant() || with.OwnedOn("").Len() != 1 || r.m.View().OwnedOn("a").Len() != 1 {
		t.Error("an earlier view has the owner of a later one")
	}
}

// restored restores a snapshot over the present state.
func (r *rig) restored(saved []byte, lineage string) {
	r.Helper()
	var out bytes.Buffer
	if err := Rewrite(bytes.NewReader(saved), r.m.View(), lineage, &out); err != nil {
		r.Fatal(err)
	}
	if err := r.m.Restore(&out); err != nil {
		r.Fatal(err)
	}
}

// O1, O10: a restore keeps the present owners, because their processes go on, and makes every
// later token much larger. Naive: the restored owners come back, and two processes write.
func TestO10Restore(t *testing.T) {
	r := serving(t, "a", "b")
	for _, id := range []placement.ChainID{"kept", "moved", "later-vacant", "deleted"} {
		r.owned(id, "a", "b")
	}
	r.chain("later-owned", spec(2), "a", "b")
	r.owned("elsewhere", "b")
	r.grants("a", "kept", "moved", "deleted")
	r.configure(func(c *placement.Config) { c.LeaseTTL = time.Minute })
	saved := r.bytes()

	r.configure(func(c *placement.Config) { c.LeaseTTL = time.Second })
	r.do(&SettleLeases{time.Second})
	r.do(r.release("moved", false))
	r.grants("b", "moved")
	r.do(&DeleteChain{Chain: "deleted"})
	r.do(r.release("deleted", false))
	r.do(NewPutChain("later-owned", placement.Spec{Desired: 2, Owned: true}))
	r.owned("new", "a", "b")
	r.owned("new-vacant", "a")
	r.do(r.move(placement.CauseBalance, "elsewhere", "b", "a"))
	r.ready("elsewhere", "a")
	last := r.grants("a", "later-owned", "new", "elsewhere")

	r.restored(saved, "lineage-2")
	for id, want := range map[placement.ChainID]string{
		"kept": "a", "moved": "b", "later-vacant": "vacant", "deleted": "vacant",
		"later-owned": "a yields: not-owned", "new": "a yields: chain-gone", "new-vacant": "none", "elsewhere": "a yields: copy-gone",
	} {
		r.owns(id, want)
	}
	v := r.m.View()
	if v.Config.LeaseTTL != time.Minute || v.LeaseMax != time.Minute {
		t.Errorf("leases last %v, and the longest %v: both must be a minute", v.Config.LeaseTTL, v.LeaseMax)
	}
	for _, n := range []placement.NodeID{"a", "b"} {
		r.inventory(n)
	}
	if token := r.grants("b", "later-vacant"); token < last+1<<40 || token >= 1<<53 {
		t.Errorf("token %d after %d and a restore", token, last)
	}
	for range 10_000 {
		if next := jumpRevision(v.Revision); next < v.Revision || next > 1<<53-1<<40 {
			t.Fatalf("revision %d after %d", next, v.Revision)
		} else {
			v.Revision = next
		}
	}
}

// A snapshot of an older feature level has no settings for owners. Restored, it gets the
// defaults.
func TestRestoreOlderLevelGetsLeases(t *testing.T) {
	saved := newRigAt(t, 3, "a").bytes()
	r := serving(t, "a")
	r.restored(saved, "lineage-2")
	if got, want := r.m.View().Config, placement.DefaultConfig(); got != want {
		t.Errorf("the configuration is %+v, want %+v", got, want)
	}
}
