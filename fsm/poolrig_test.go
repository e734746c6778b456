package fsm

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

func processOf(name string) placement.ProcessHash { return sha256.Sum256([]byte(name)) }

// join begins the session of a process, which also has that name.
func (r *rig) join(pool placement.PoolID, name string) placement.Incarnation {
	r.Helper()
	return r.do(&JoinPool{Pool: pool, Process: processOf(name), Name: name, Address: name + ":80"}).Incarnation
}

// items applies an operation, whose items must get these codes.
func (r *rig) items(body Body, want ...placement.Code) {
	r.Helper()
	if got := r.do(body).Items; !slices.Equal(got, want) {
		r.Fatalf("%T %+v: the items got %q, want %q", body, body, got, want)
	}
}

// give grants chains to a worker.
func (r *rig) give(to placement.Incarnation, chains ...placement.ChainID) {
	r.Helper()
	r.items(&GrantChains{convert(chains, func(id placement.ChainID) Grant { return Grant{id, to} })}, make([]placement.Code, len(chains))...)
}

// held returns the present ownership of a chain, as a list of one.
func (r *rig) held(id placement.ChainID) []Ownership {
	return []Ownership{{id, r.m.View().Owner(id).Token}}
}

// givesBack returns the release of a chain by its owner.
func (r *rig) givesBack(id placement.ChainID, idle bool, to placement.Incarnation) *ReleaseChains {
	o := r.m.View().Owner(id)
	return &ReleaseChains{o.Incarnation, []WorkerRelease{{id, o.Token, idle, to}}}
}

// use is the first use of a key, which must get that code. It returns the key's chain.
func (r *rig) use(pool placement.PoolID, key string, to placement.Incarnation, want placement.Code) placement.ChainID {
	r.Helper()
	r.items(&UseKeys{pool, []Use{{key, to}}}, want)
	id, _ := r.m.View().Pool(pool).ChainOf(key)
	return id
}

// lists checks what a worker owns: "p-0 p-1:balance p-2:operator:revoked".
func (r *rig) lists(session placement.Incarnation, want string) {
	r.Helper()
	v, words := r.m.View(), []string{"ended"}
	if w := v.Worker(session); w != nil {
		words = nil
		v.OwnedOn(w.Node()).Ascend("", func(id placement.ChainID, _ struct{}) bool {
			word, o := string(id), v.Owner(id)
			if o.Yielding != "" {
				word += ":" + string(o.Yielding)
			}
			if o.Revoked {
				word += ":revoked"
			}
			words = append(words, word)
			return true
		})
	}
	if got := strings.Join(words, " "); got != want {
		r.Fatalf("session %d has %q, want %q", session, got, want)
	}
}

// says checks that an operation is refused with that code and words, and changes nothing.
func (r *rig) says(code placement.Code, words string, body Body) {
	r.Helper()
	before := r.m.View().Revision
	if res := r.try(body); res.Code != code || !strings.Contains(res.Detail, words) || res.Revision != before {
		r.Fatalf("%T %+v was answered %q (%s) at revision %d, want %q (%s) at %d", body, body, res.Code, res.Detail, res.Revision, code, words, before)
	}
}

// restores replaces the state by a saved one, as a restore does, or as raft recover does.
func (r *rig) restores(saved []byte, recovers bool) {
	r.Helper()
	present := r.m.View()
	if recovers {
		survivor, err := ReadSnapshot(bytes.NewReader(saved))
		if err != nil {
			r.Fatal(err)
		}
		survivor.ClusterID, present = "recovered", survivor
	}
	var out bytes.Buffer
	now := time.Unix(1_900_000_000, 0).Add(time.Duration(r.now))
	if err := RewriteAt(bytes.NewReader(saved), present, fmt.Sprint("after-", r.m.View().Revision), now, &out); err != nil {
		r.Fatal(err)
	}
	if err := r.m.Restore(&out); err != nil {
		r.Fatal(err)
	}
}

// changes returns what an operation has changed, besides the history.
func (r *rig) changes(body Body) (list []string) {
	r.Helper()
	before := r.m.View().Revision
	r.do(body)
	r.m.View().ChangedSince(before, func(c Change) bool {
		if word := string(c.Kind) + " " + c.ID; c.Deleted {
			list = append(list, word+" deleted")
		} else if c.Kind != ChangeDecision {
			list = append(list, word)
		}
		return true
	})
	return list
}

// crowd returns a pool whose workers own perWorker slots each, but for the first, and their sessions.
func (r *rig) crowd(pool placement.PoolID, workers, perWorker int) (sessions []placement.Incarnation) {
	r.Helper()
	r.do(&PutPool{Pool: pool, Slots: workers * perWorker})
	var joins []Op
	for i := range workers {
		joins = append(joins, Op{Body: &JoinPool{Pool: pool, Process: processOf(strconv.Itoa(i)), Name: fmt.Sprint("pod-", i), Address: "10.0.0.7:8080"}})
	}
	for part := range slices.Chunk(joins, BatchOpsMax) {
		for _, res := range r.batch(Batch{Ops: part}) {
			sessions = append(sessions, res.Incarnation)
		}
	}
	var grants []Grant
	for i, p := perWorker, r.m.View().Pool(pool); i < p.Slots; i++ {
		grants = append(grants, Grant{p.Slot(i), sessions[i/perWorker]})
	}
	for part := range slices.Chunk(grants, ItemsMax) {
		r.do(&GrantChains{part})
	}
	return sessions
}

// pooledRig returns a state with every kind of record and flag that pools have.
func pooledRig(r *rig) *rig {
	r.do(&PutPool{Pool: "p", Slots: 3, OnSilence: placement.SilenceContinue, ChainsMax: 9})
	r.do(&PutPool{Pool: "d", OnDemand: true})
	r.do(&PutPool{Pool: "gone", Slots: 1})
	r.give(r.join("gone", "g"), "gone-0")
	r.do(&DeletePool{Pool: "gone"})
	a, b := r.join("p", "a"), r.join("p", "b")
	r.give(a, "p-0", "p-1", "p-2")
	r.do(r.givesBack("p-0", false, b))
	r.do(&HandOver{"p-1", placement.WorkerNode("p", b), placement.YieldBalance})
	r.do(&RevokeChains{r.held("p-1")})
	r.do(&SetLoads{[]placement.ChainID{"p-0"}, []int64{1500}})
	r.do(&SetBrake{"p", time.Minute, 2})
	r.use("d", "ann", r.do(JoinPool{Pool: "d", Zone: "a"}.WithLabels(placement.Labels{{Key: "team", Value: "blue"}})).Incarnation, "")
	return r
}
