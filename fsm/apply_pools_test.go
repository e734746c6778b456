package fsm

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/placement"
)

func inPool(pool placement.PoolID) placement.Spec { return placement.Spec{Pool: pool} }

// A pool is created with its slots, its kind never changes, and a bad setting is refused by name.
func TestPutPool(t *testing.T) {
	old := newRigAt(t, placement.PoolsLevel-1)
	bodies := []Body{&PutPool{Pool: "p"}, &DeletePool{Pool: "p"}, &JoinPool{Pool: "p"}, NewPutChain("c", inPool("p"))}
	for _, body := range bodies {
		old.says(placement.Unsupported, "every server must first be upgraded", body)
	}
	r := newRig(t)
	for words, b := range map[string]*PutPool{
		"pool name": {Pool: "a:b"}, "slots: -1": {Pool: "p", Slots: -1}, "slots: 250001": {Pool: "p", Slots: placement.SlotsMax + 1},
		"on_demand": {Pool: "p", Slots: 1, OnDemand: true}, "on_silence": {Pool: "p", OnSilence: "wait"},
		"chains_max: -1": {Pool: "p", ChainsMax: -1}, "chains_max: 1": {Pool: "p", Slots: 2, ChainsMax: 1},
	} {
		r.says(placement.Invalid, words, b)
	}
	if !r.do(&PutPool{Pool: "p", Slots: 2}).Created || len(r.changes(&PutPool{Pool: "p", Slots: 2, OnSilence: placement.SilenceStop})) > 0 {
		t.Error("the first PutPool must create the pool, and the second must change nothing")
	}
	if v := r.m.View(); v.VacantIn("p").Len() != 2 || v.OwnedOn("").Len() != 0 || v.NodesOwn() || v.HealthOf(v.Chain("p-1")) != placement.HealthHealthy {
		t.Errorf("the slots are no vacant chains of the pool alone: %+v", v.Owner("p-1"))
	}
	r.says(placement.Exists, "exists already", &PutPool{Pool: "p", Slots: 2, CreateOnly: true})
	r.says(placement.Exists, "slots: pool p has 2, not 3", &PutPool{Pool: "p", Slots: 3})
	r.says(placement.Exists, "on_silence", &PutPool{Pool: "p", Slots: 2, OnSilence: placement.SilenceContinue})
	r.do(&PutPool{Pool: "p", Slots: 2, ChainsMax: 3})
	r.do(NewPutChain("named", inPool("p")))
	r.says(placement.PoolFull, "chains_max of 3", NewPutChain("more", inPool("p")))
}

// W9: a pool reserves the ids of its keys, is refused if one is taken, and keeps its name until its last
// chain is freed. Otherwise one key could have two owners.
func TestW9ReservedIDs(t *testing.T) {
	r, hashed := newRig(t), placement.ChainID("d-"+strings.Repeat("0f", 16))
	for _, id := range []placement.ChainID{"p-11", "p-01", "p-x", hashed} {
		r.do(NewPutChain(id, spec(1)))
	}
	r.says(placement.Exists, "chain p-11", &PutPool{Pool: "p", Slots: 12})
	r.says(placement.Exists, string(hashed), &PutPool{Pool: "d", OnDemand: true})
	r.do(&DeleteChain{Chain: hashed})
	r.do(&PutPool{Pool: "d", OnDemand: true})
	for _, body := range []Body{NewPutChain(hashed, spec(1)), NewPutChain(hashed, inPool("d")), &UndeleteChain{hashed}} {
		r.says(placement.Exists, "reserved", body)
	}
	r.do(&PutPool{Pool: "p", Slots: 2})
	r.says(placement.Invalid, "is a slot of pool p", &DeleteChain{Chain: "p-0"})

	owner, idle := r.join("p", "owner"), r.join("p", "idle")
	r.give(owner, "p-0")
	r.do(&DeletePool{Pool: "p"})
	r.lists(idle, "ended")
	r.lists(owner, "p-0:chain-gone")
	r.says(placement.Exists, "still own chains", &PutPool{Pool: "p", Slots: 1})
	r.says(placement.Exists, "reserved", NewPutChain("p-1", spec(1)))
	r.says(placement.UnknownPool, "is deleted", &JoinPool{Pool: "p"})
	got, want := r.changes(r.givesBack("p-0", false, 0)), []string{"chain p-0 deleted", fmt.Sprintf("worker p:%d deleted", owner), "pool p deleted"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the last release (-want +got):\n%s", diff)
	}
	r.do(&PutPool{Pool: "p", Slots: 1})
}

// W10: the first use creates and grants in one operation or does neither, an idle release deletes the
// chain without a trace, and the next token is larger.
func TestW10FirstUse(t *testing.T) {
	r := newRig(t)
	r.do(&PutPool{Pool: "d", OnDemand: true, ChainsMax: 2})
	r.use("d", "ann", 0, placement.NoWorker)
	a, b := r.join("d", "a"), r.join("d", "b")
	empty := r.m.View().Size()
	r.items(&UseKeys{"d", []Use{{"ann", a}, {"ann", b}, {"", a}, {"\xff", a}, {"bob", b}, {"eve", a}}},
		"", "", placement.Invalid, placement.Invalid, "", placement.PoolFull)
	ann, bob := r.use("d", "ann", 0, ""), r.use("d", "bob", 0, "")
	r.lists(a, string(ann))
	if v := r.m.View(); v.Chains.Len() != 2 || v.Chain(ann).Key != "ann" {
		t.Fatalf("%d chains, and that of ann is %+v", v.Chains.Len(), v.Chain(ann))
	}
	first := r.givesBack(ann, true, b)
	r.do(&SetLoads{[]placement.ChainID{ann}, []int64{7}})
	r.do(r.givesBack(bob, true, 0))
	if diff := cmp.Diff([]string{"chain " + string(ann) + " deleted", fmt.Sprint("worker d:", a)}, r.changes(first)); diff != "" {
		t.Errorf("the idle release (-want +got):\n%s", diff)
	}
	if v := r.m.View(); v.Size() != empty || v.Owners != nil || v.Loads.Pooled != nil {
		t.Errorf("something is left: the size was %+v, and is %+v", empty, v.Size())
	}
	r.use("d", "ann", a, "")
	r.items(first, placement.StaleToken)
	if o := r.m.View().Owner(ann); o.Token <= first.Items[0].Token {
		t.Errorf("token %d follows %d", o.Token, first.Items[0].Token)
	}
}

// A chain that is created again waits for the owner of the deleted one, whose idle release must not delete it.
func TestUseAfterDelete(t *testing.T) {
	r := newRig(t)
	r.do(&PutPool{Pool: "d", OnDemand: true})
	a, b := r.join("d", "a"), r.join("d", "b")
	id := r.use("d", "ann", a, "")
	r.do(&DeleteChain{Chain: id})
	r.use("d", "ann", b, "")
	r.lists(a, string(id)+":chain-gone")
	r.items(&GrantChains{[]Grant{{id, b}}}, placement.StaleDecision)
	r.says(placement.StaleDecision, "an earlier chain", &HandOver{Chain: id, Cause: placement.YieldOperator})
	r.do(r.givesBack(id, true, b))
	r.lists(b, string(id))
	if v := r.m.View(); v.TombstoneCount() > 0 || len(v.Versions(id)) > 0 {
		t.Error("a chain without copies has left a tombstone or a version")
	}
}

// An id that passes between nodes and a pool has one owner at a time, and each side grants only its own.
func TestIDBetweenNodesAndPool(t *testing.T) {
	r := serving(t, "a")
	r.do(&PutPool{Pool: "p"})
	w, owned := r.join("p", "w"), placement.Spec{Desired: 1, Owned: true}
	r.chain("c", owned, "a")
	r.items(&GrantChains{[]Grant{{"c", w}}}, placement.IneligibleTarget)
	r.items(r.grant("a", "c"), "")
	r.do(&DeleteChain{Chain: "c"})
	r.do(NewPutChain("c", inPool("p")))
	r.items(&GrantChains{[]Grant{{"c", w}}}, placement.StaleDecision)
	r.items(&ReleaseOwners{[]Release{{Chain: "c", Token: r.held("c")[0].Token}}}, "")
	r.items(r.grant("a", "c"), placement.IneligibleTarget)
	r.give(w, "c")

	r.do(&DeleteChain{Chain: "c"})
	r.chain("c", owned, "a")
	r.items(r.grant("a", "c"), placement.StaleDecision)
	r.says(placement.StaleDecision, "an earlier chain", &HandOver{"c", "a", placement.YieldOperator})
	r.do(&ExpireLease{w})
	r.items(r.grant("a", "c"), "")
}

// The spec of a pool's chain keeps its pool, also for a client that does not know the field, and whatever
// needs copies is refused.
func TestPoolChainSpec(t *testing.T) {
	r := newRig(t, "a")
	r.says(placement.UnknownPool, "pool p does not exist", NewPutChain("c", inPool("p")))
	r.do(&PutPool{Pool: "p"})
	r.do(NewPutChain("c", inPool("p")))
	r.do(NewPutChain("plain", spec(1)))
	read := *r.is("c").Spec
	dropped := read
	dropped.Pool, dropped.Desired = "", placement.DesiredDefault
	if got := append(r.changes(NewPutChain("c", read)), r.changes(NewPutChain("c", dropped))...); len(got) > 0 {
		t.Errorf("writing the spec back has changed %v", got)
	}
	dropped.Labels, dropped.Weight, dropped.Policy = placement.Labels{{Key: "team", Value: "blue"}}, 5, placement.PolicyPinned
	if s := r.do(NewPutChain("c", dropped)).Chain.Spec; s.Pool != "p" || s.Desired != 0 || !s.Owned || s.Weight != 5 {
		t.Errorf("the spec is %+v", s)
	}
	r.says(placement.Invalid, "pool: chain c belongs to pool p", NewPutChain("c", inPool("q")))
	r.says(placement.Invalid, "pool: chain plain has copies", NewPutChain("plain", inPool("p")))
	r.says(placement.Invalid, "owned:", NewPutChain("c", placement.Spec{}))
	r.says(placement.Invalid, "desired:", NewPutChain("c", placement.Spec{Desired: 2, Owned: true}))
	r.says(placement.Invalid, "from:", &PutChain{Chain: "c", Spec: specToRecord(read), From: "a"})
	for _, body := range []Body{
		r.stored("c", 1), (*ReplaceContent)(r.stored("c", 1)), &AwaitContent{"c"}, &RevertChain{"c", sha(1)},
		&Force{Chain: "c", To: "a"}, &CancelMove{"c"}, r.assign("c", "a"),
	} {
		r.says(placement.Invalid, "has neither copies nor content", body)
	}
}

// Data on a node that has the id of a pool's chain is an orphan: it is neither adopted nor discarded.
func TestPoolChainAdoptsNothing(t *testing.T) {
	r := newRig(t, "a")
	found := []placement.ReportItem{
		{Chain: "early", Phase: placement.ReportReady, SHA256: sha(1), SizeBytes: 4},
		{Chain: "p-0", Epoch: 3, Phase: placement.ReportReady, SHA256: sha(2), SizeBytes: 4},
	}
	r.inventory("a", found[0])
	r.do(&PutPool{Pool: "p", Slots: 1})
	r.do(NewPutChain("early", inPool("p")))
	res := r.inventory("a", found...)
	for _, item := range found {
		if c := r.is(item.Chain); answerFor(res, c.ID) != CopyOrphan || len(c.Holders)+len(c.Foreign) > 0 || c.Content != nil {
			t.Errorf("the verdict is %q, and the chain %+v", answerFor(res, c.ID), c)
		}
	}
}

// The loads of a pool's chains can be read, and change nothing for nodes.
func TestPoolLoads(t *testing.T) {
	r := newRig(t, "a")
	r.do(&PutPool{Pool: "p", Slots: 1})
	r.items(&SetLoads{[]placement.ChainID{"p-0"}, []int64{9000}}, "")
	v := r.m.View()
	if l, ok := v.Measured("p-0"); !ok || l.Value != 9000 || v.Loads != (placement.Loads{Pooled: v.Loads.Pooled}) {
		t.Errorf("the load is %+v, and the state has %+v", l, v.Loads)
	}
}

// Pools, keys and sessions count towards the quota, but a full state still lets workers be replaced.
func TestPoolQuota(t *testing.T) {
	r := newRig(t)
	empty := r.m.View().Size().Bytes
	r.configure(func(c *placement.Config) { c.StateQuota = 16 << 10 })
	r.says(placement.QuotaExceeded, "no room for this pool", &PutPool{Pool: "p", Slots: 100})
	r.do(&PutPool{Pool: "d", OnDemand: true})
	w, uses := r.join("d", "w"), &UseKeys{Pool: "d"}
	for i := range 20 {
		uses.Items = append(uses.Items, Use{fmt.Sprintf("%0512d", i), w})
	}
	if codes, z := r.do(uses).Items, r.m.View().Size(); codes[6] != "" || codes[8] != placement.QuotaExceeded || z.Bytes > z.QuotaBytes {
		t.Fatalf("the keys got %q, and the size is %+v", codes, z)
	}
	joined := 0
	for ; joined < 2000 && r.try(&JoinPool{Pool: "d", Process: processOf(strconv.Itoa(joined))}).OK(); joined++ {
	}
	if joined < 500 || joined == 2000 {
		t.Errorf("%d workers have joined a full state", joined)
	}
	r.do(&DeletePool{Pool: "d"})
	r.do(&ExpireLease{w})
	if got := r.m.View().Size().Bytes; got != empty {
		t.Errorf("%d bytes are left", got)
	}
}

// The audit has what clients did to pools, and the history remembers a session. Neither shows its process.
func TestPoolHistory(t *testing.T) {
	r := newRig(t)
	var got []string
	r.m.Follow(func(e *Entry) {
		for _, x := range e.Records {
			got = append(got, fmt.Sprintf("%s %s>%s %s", x.Decision.Kind, x.Decision.From, x.Decision.To, x.Decision.Reason))
		}
		for _, a := range e.Acts {
			got = append(got, strings.Join([]string{a.Act, a.Target, a.Before, a.After}, " "))
		}
	})
	client := func(body Body) Result {
		return r.batch(Batch{Ops: []Op{{Body: body, Request: Request{strconv.Itoa(len(got)), make([]byte, HashBytes)}}}})[0]
	}
	client(&PutPool{Pool: "p", Slots: 1})
	client(&PutPool{Pool: "p", Slots: 1, ChainsMax: 5})
	w := client(&JoinPool{Pool: "p", Process: processOf("secret"), Name: "web-0", Address: "10.0.0.7:80"}).Incarnation
	r.give(w, "p-0")
	client(&DeletePool{Pool: "p"})
	r.do(&ExpireLease{w})
	want := strings.Split(strings.ReplaceAll(`put-pool p {} {"slots":1,"on_silence":"stop"}
put-pool p {"chains_max":0} {"chains_max":5}
worker >W joined: web-0 at 10.0.0.7:80
grant >W chosen: test
hand-over W> chain-gone
delete-pool p {"slots":1,"on_silence":"stop","chains_max":5} {}
expire W> lease-expired
worker >W lease-expired: web-0 at 10.0.0.7:80`, "W", fmt.Sprint("p:", w)), "\n")
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// A snapshot with pools must remain readable, and give the same state. A fork must not touch its origin.
func TestGoldenSnapshotWithPools(t *testing.T) {
	r := pooledRig(newRigAt(t, placement.PoolsLevel))
	v, back := r.m.View(), New()
	if err := back.Restore(bytes.NewReader(golden(t, "snapshot-10", r.bytes()))); err != nil {
		t.Fatal(err)
	}
	for _, id := range []placement.PoolID{"p", "d"} {
		join := &JoinPool{Pool: id, Process: processOf("new")}
		v.Fork().Apply(Batch{Ops: []Op{{Body: join}, {Body: &DeletePool{Pool: id}}}})
	}
	all := func(v *View) []any {
		members := v.MembersOf("p")
		return []any{
			mapOf(v.pools.all).Values(), mapOf(v.pools.workers).Values(), v.Size(), chainsOf(v), v.Owner("p-0"), v.Owner("p-1"),
			v.SessionOf("p", processOf("a")), v.SessionOf("p", processOf("new")), members.Chains.Len(), members.Workers.Len(), viewBytes(t, v),
		}
	}
	if diff := cmp.Diff(all(v), all(back.View())); diff != "" {
		t.Errorf("(-was +restored):\n%s", diff)
	}
}
