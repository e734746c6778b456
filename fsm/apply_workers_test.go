package fsm

import (
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/internal/testing/allocated"
	"github.com/holdfast-cluster/holdfast/placement"
)

// twoWorkers returns a pool p with three slots, of which the first worker owns two.
func twoWorkers(t testing.TB) (r *rig, a, b placement.Incarnation) {
	r = serving(t, "n")
	r.do(&PutPool{Pool: "p", Slots: 3})
	a, b = r.join("p", "a"), r.join("p", "b")
	r.give(a, "p-0", "p-1")
	return r, a, b
}

// W6: a session is a process. The same process finds it again, one with the same name inherits nothing,
// and an ended session is forgotten, even if it never owned a chain.
func TestW6SessionIsAProcess(t *testing.T) {
	r, a, b := twoWorkers(t)
	restarted := r.do(&JoinPool{Pool: "p", Process: processOf("another"), Name: "a", Address: "a:80"}).Incarnation
	if again := r.join("p", "a"); again != a || restarted <= b {
		t.Fatalf("session %d joins again as %d, and its successor as %d", a, again, restarted)
	}
	r.lists(restarted, "")
	r.lists(a, "p-0 p-1")
	r.says(placement.Invalid, "name:", &JoinPool{Pool: "p", Name: "a\nb"})
	r.do(&ExpireLease{a})
	r.do(&ExpireLease{b})
	if v := r.m.View(); v.Workers.Len() != 1 || v.SessionOf("p", processOf("a")) != nil || v.VacantIn("p").Len() != 3 {
		t.Errorf("%d sessions are left, and %d chains are vacant", v.Workers.Len(), v.VacantIn("p").Len())
	}
	r.says(placement.UnknownSession, "has ended", &StopWorker{a})
	r.items(&GrantChains{[]Grant{{"p-0", a}}}, placement.UnknownSession)
}

// W6: a restore or a recovery ends all sessions, and no pool grants a chain until the leader resumes them,
// also if the state has lost a grant or a whole pool. Tokens and sessions go on growing.
func TestW6Restore(t *testing.T) {
	for _, recovers := range []bool{false, true} {
		r := serving(t, "n")
		r.chain("plain", placement.Spec{Desired: 1, Owned: true}, "n")
		r.items(r.grant("n", "plain"), "")
		node, withoutPools := *r.m.View().Owner("plain"), r.bytes()
		saved := pooledRig(r).bytes()
		late := r.join("p", "late")
		r.do(r.givesBack("p-2", false, late))
		token := r.held("p-2")[0].Token

		for _, snapshot := range [][]byte{saved, withoutPools} {
			r.pass(time.Second)
			r.restores(snapshot, recovers)
			if v := r.m.View(); v.Pool("gone") != nil || v.Leases.Len() != 1 || !cmp.Equal(*v.Owner("plain"), node) || v.Worker(late) != nil {
				t.Fatalf("recovers %t: %d processes own chains, and the node's owner is %+v", recovers, v.Leases.Len(), v.Owner("plain"))
			}
			r.do(&PutPool{Pool: "p", Slots: 3, OnSilence: placement.SilenceContinue})
			r.do(&PutPool{Pool: "d", OnDemand: true})
			w := r.join("p", "a")
			r.items(&GrantChains{[]Grant{{"p-2", w}}}, placement.RestoreGuard)
			r.use("d", "bob", r.join("d", "d"), placement.NoWorker)
			r.says(placement.StaleEpoch, "lineage", &ResumePools{lineage})
			r.do(&ResumePools{r.m.View().Lineage})
			r.give(w, "p-0", "p-1", "p-2")
			if next := r.held("p-2")[0].Token; next <= token || w <= late {
				t.Errorf("recovers %t: token %d follows %d, and session %d follows %d", recovers, next, token, w, late)
			}
			late, token = w, r.held("p-2")[0].Token
		}
	}
}

// While the pools are held, no node gets an id for which a worker from before the restore may still act.
func TestRestoreKeepsIDsFromNodes(t *testing.T) {
	r, a, _ := twoWorkers(t)
	r.do(NewPutChain("deleted", inPool("p")))
	saved := r.bytes()
	r.do(NewPutChain("lost", inPool("p")))
	r.give(a, "deleted", "lost")
	r.restores(saved, false)
	r.inventory("n")
	r.do(&DeleteChain{Chain: "deleted"})
	for _, id := range []placement.ChainID{"deleted", "lost", "new"} {
		r.chain(id, placement.Spec{Desired: 1, Owned: true}, "n")
	}
	r.items(r.grant("n", "deleted", "lost", "new"), placement.RestoreGuard, placement.RestoreGuard, "")
	r.do(&ResumePools{r.m.View().Lineage})
	r.items(r.grant("n", "deleted", "lost"), "", "")
}

// W8: only the session that owns a chain can release it, although anyone can know its token.
func TestW8ReleasesOnlyOwnChains(t *testing.T) {
	r, a, b := twoWorkers(t)
	r.chain("plain", placement.Spec{Desired: 1, Owned: true}, "n")
	r.items(r.grant("n", "plain"), "")
	token := r.held("p-0")[0].Token
	r.items(&ReleaseChains{b, []WorkerRelease{{"p-0", token, true, b}, {Chain: "plain", Token: r.held("plain")[0].Token}, {Chain: "p-2"}}},
		placement.StaleToken, placement.StaleToken, placement.StaleToken)
	r.items(&ReleaseOwners{[]Release{{Chain: "p-0", Token: token}}}, placement.StaleToken)
	r.items(&ReleaseChains{a, []WorkerRelease{{Chain: "p-0", Token: token - 1}}}, placement.StaleToken)
	r.lists(a, "p-0 p-1")
}

// A hand-over needs another worker, and its release grants the chain only to the one that the leader names.
func TestHandOverInPool(t *testing.T) {
	r, a, b := twoWorkers(t)
	r.do(&PutPool{Pool: "q"})
	stranger := r.join("q", "s")
	r.says(placement.NoOwner, "no owner", &HandOver{"p-2", "", placement.YieldOperator})
	r.says(placement.Invalid, "cause", &HandOver{"p-0", "", placement.YieldMove})
	r.says(placement.UnknownNode, "n is no worker of pool p", &HandOver{"p-0", "n", placement.YieldOperator})
	r.says(placement.IneligibleTarget, "does not belong", &HandOver{"p-0", placement.WorkerNode("q", stranger), placement.YieldOperator})
	for _, self := range []string{"p:%d", "p:0%d"} {
		r.says(placement.StaleDecision, "already", &HandOver{"p-0", placement.NodeID(fmt.Sprintf(self, a)), placement.YieldOperator})
	}
	r.do(&HandOver{"p-0", "", placement.YieldOperator})
	r.do(&HandOver{"p-1", placement.WorkerNode("p", b), placement.YieldBalance})
	r.lists(a, "p-0:operator p-1:balance")
	r.do(r.givesBack("p-0", false, b))
	r.do(r.givesBack("p-1", false, stranger))
	r.lists(b, "p-0")
	r.give(b, "p-1")
	if v := r.m.View(); !v.Owner("p-0").Moved || v.Owner("p-1").Moved || len(v.Owner("p-0").Backoffs) > 0 {
		t.Errorf("handed over: %+v; granted: %+v", v.Owner("p-0"), v.Owner("p-1"))
	}
	r.do(&StopWorker{a})
	r.says(placement.IneligibleTarget, "no other worker", &HandOver{"p-0", "", placement.YieldOperator})
}

// A stopping worker yields everything and gets nothing, and its session ends with its last chain, which is
// freed only after it was asked for and revoked.
func TestStopRevokeFree(t *testing.T) {
	r, a, _ := twoWorkers(t)
	r.items(&RevokeChains{r.held("p-0")}, placement.StaleDecision)
	r.do(&StopWorker{a})
	r.items(&GrantChains{[]Grant{{"p-2", a}}}, placement.IneligibleTarget)
	r.items(&FreeChains{r.held("p-0")}, placement.StaleDecision)
	r.items(&RevokeChains{append(r.held("p-0"), r.held("p-1")...)}, "", "")
	r.lists(a, "p-0:leaving:revoked p-1:leaving:revoked")
	if got := r.changes(r.givesBack("p-1", false, 0)); !cmp.Equal(got, []string{"chain p-1"}) {
		t.Errorf("the release of a chain that is not on the list has changed %v", got)
	}
	r.items(&FreeChains{r.held("p-0")}, "")
	r.lists(a, "ended")
}

// The brake limits grants, successors and first uses alike, until it ends.
func TestBrakeLimitsGrants(t *testing.T) {
	r := newRig(t)
	r.do(&PutPool{Pool: "d", OnDemand: true})
	a, b := r.join("d", "a"), r.join("d", "b")
	r.do(&SetBrake{"d", time.Minute, 1})
	r.items(&UseKeys{"d", []Use{{"ann", a}, {"bob", a}, {"bob", b}}}, "", placement.NoWorker, "")
	bob := r.use("d", "bob", 0, "")
	r.do(r.givesBack(bob, false, a))
	r.items(&GrantChains{[]Grant{{bob, a}}}, placement.OverCapacity)
	if why := r.m.View().WhyVacant(r.is(bob)); !strings.Contains(why, "brake") {
		t.Errorf("it is vacant because %s", why)
	}
	r.pass(time.Minute)
	r.give(a, bob)
}

// A chain remembers the last few workers that gave it up, and says why it is vacant.
func TestWorkerBackoffs(t *testing.T) {
	r := newRig(t)
	r.do(&PutPool{Pool: "p", Slots: 1})
	why := func(want string) {
		t.Helper()
		if got := r.m.View().WhyVacant(r.is("p-0")); got != want {
			t.Fatalf("it is vacant because %s, want %s", got, want)
		}
	}
	for i := range 2 * workerBackoffsMax {
		why("pool p has no worker")
		w := r.join("p", strconv.Itoa(i))
		why("a new owner is being chosen")
		for range 2 {
			r.give(w, "p-0")
			r.do(r.givesBack("p-0", true, w)) // a slot is never idle
		}
		why(fmt.Sprintf("worker p:%d gave it up 2 times", w))
		r.do(&StopWorker{w})
	}
	if got := len(r.m.View().Owner("p-0").Backoffs); got != workerBackoffsMax {
		t.Errorf("%d backoffs", got)
	}
}

// oneLife applies one entry of each kind for one worker of the crowd p, and a restart of node n.
func oneLife(r *rig, other placement.Incarnation, run int) (changes int) {
	w := r.join("p", fmt.Sprint("passing-", run))
	changes += len(r.changes(&GrantChains{[]Grant{{"p-0", w}}}))
	changes += len(r.changes(&HandOver{"p-0", "", placement.YieldOperator}))
	changes += len(r.changes(&StopWorker{w}))
	changes += len(r.changes(r.givesBack("p-0", false, other)))
	changes += len(r.changes(r.givesBack("p-0", false, 0)))
	r.pass(time.Second)
	return changes + len(r.changes(r.announce("n", "disk-n", fmt.Sprint("run-", run))))
}

// W11: no entry costs more with many workers. Each worker whose list changes gets one change, the others
// none, and the memory that entries copy grows only with the depth of the trees.
func TestW11EntriesIgnoreOtherWorkers(t *testing.T) {
	var changes [2]int
	var bytes [2]uint64
	for i, workers := range []int{200, 4000} {
		r := serving(t, "n")
		sessions := r.crowd("p", workers, 1)
		oneLife(r, sessions[1], 2)
		bytes[i] = ^uint64(0)
		for run := range 3 { // the least, because the rings grow in blocks
			bytes[i] = min(bytes[i], allocated.Bytes(func() { changes[i] = oneLife(r, sessions[1], run+3) }))
		}
	}
	if changes[0] != changes[1] || bytes[1] > 3*bytes[0] {
		t.Errorf("200 and 4,000 workers: %v changes, %v bytes", changes, bytes)
	}
	r, a, b := twoWorkers(t)
	r.do(&HandOver{"p-0", "", placement.YieldBalance})
	got := r.changes(&ReleaseChains{a, append(r.givesBack("p-0", false, b).Items, r.givesBack("p-1", false, b).Items...)})
	if diff := cmp.Diff([]string{"chain p-0", "chain p-1", fmt.Sprint("worker p:", a), fmt.Sprint("worker p:", b)}, got); diff != "" {
		t.Errorf("a release of two chains (-want +got):\n%s", diff)
	}
}

// BenchmarkWorkerEntries applies the entries of one worker's life. It must cost about the same in all pools.
func BenchmarkWorkerEntries(b *testing.B) {
	for _, workers := range []int{1000, 10_000} {
		b.Run(strconv.Itoa(workers), func(b *testing.B) {
			r := serving(b, "n")
			sessions := r.crowd("p", workers, 10)
			b.ReportAllocs()
			for i := 2; b.Loop(); i++ {
				oneLife(r, sessions[1], i)
			}
		})
	}
}

// BenchmarkPoolStart creates 100,000 slots, and grants them to 10,000 workers.
func BenchmarkPoolStart(b *testing.B) {
	var r *rig
	for b.Loop() {
		r = newRig(b)
		r.crowd("p", 10_000, 10)
	}
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	b.ReportMetric(float64(m.HeapAlloc)/float64(r.m.View().Chains.Len()), "heap-B/chain")
}

// BenchmarkUseKeys applies the first uses of 100 keys, and their idle releases.
func BenchmarkUseKeys(b *testing.B) {
	r := newRig(b)
	r.crowd("p", 10_000, 10)
	r.do(&PutPool{Pool: "d", OnDemand: true})
	w, uses := r.join("d", "w"), &UseKeys{Pool: "d"}
	for i := range 100 {
		uses.Items = append(uses.Items, Use{fmt.Sprint("key-", i), w})
	}
	for b.Loop() {
		r.do(uses)
		idle := &ReleaseChains{Session: w}
		r.m.View().MembersOf("d").Chains.Ascend("", func(id placement.ChainID, _ struct{}) bool {
			idle.Items = append(idle.Items, WorkerRelease{Chain: id, Token: r.held(id)[0].Token, Idle: true})
			return true
		})
		r.do(idle)
	}
}
