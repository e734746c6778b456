package steps_test

import (
	"slices"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/replicas/steps"
	"github.com/holdfast-cluster/holdfast/placement"
)

func (r *rig) continues() {
	r.spec = placement.Spec{Acks: new(1), OnSilence: placement.SilenceContinue}
	r.repl.DirectTTL = lease
}

// end commits the end of token 20.
func (r *rig) end() {
	r.owner = placement.Owner{}
	r.repl.Seal = 20
}

// renewingFor checks that the copy is sealed, and for how long its seal does not count.
func (r *rig) renewingFor(d time.Duration) {
	r.t.Helper()
	r.run(max(d-brief, brief))
	if r.standing.Sealed != 20 || r.standing.Renewing != (d > 0) {
		r.t.Fatalf("before %v have passed, the standing is %+v", d, r.standing)
	}
	r.run(2 * brief)
	if r.standing.Renewing {
		r.t.Fatalf("after %v, the seal still does not count", d)
	}
}

// R11: a member renews only the present token for its owner, and its seal waits for the last renewal.
func TestMemberRenews(t *testing.T) {
	r := newRig(t, db)
	r.continues()
	r.grant("b", 20)
	renew := func(from placement.NodeID, token placement.Token) time.Duration {
		return r.set.Copies()[0].Renew(r.now, from, steps.Renewal{ID: db.ID, Token: token, TTL: time.Minute})
	}
	r.process = 0
	r.run(brief)
	if renew("b", 20) != 0 {
		t.Error("it renews before it has read the present state")
	}
	r.process = 1
	r.run(brief)
	if renew("c", 20) != 0 || renew("b", 19) != 0 || renew("b", 20) != lease {
		t.Error("it does not renew just the owner's token, for as long as the state allows")
	}
	r.end()
	r.renewingFor(lease)
	if renew("b", 20) != 0 {
		t.Error("it renews a token that has ended")
	}
}

// R11: a new process assumes a renewal, also after the setting has changed. Only one that knows that the primary
// on its own node has ended need not.
func TestRestartAssumesARenewal(t *testing.T) {
	for _, c := range []struct {
		primary placement.NodeID
		ended   placement.Incarnation
		waits   time.Duration
	}{{"b", 3, 2 * lease}, {"a", 0, 2 * lease}, {"a", 21, 2 * lease}, {"a", 3, 0}} {
		r := newRig(t, db)
		r.repl.DirectTTL = 2 * lease
		r.repl.Primary = c.primary
		r.set.Started = r.now
		r.set.Ended = c.ended
		r.end()
		r.renewingFor(c.waits)
	}
}

// R11: a primary asks only when the leader is late. No member leaves while such a lease runs, and one that is
// leaving does not count.
func TestPrimaryAsksMembers(t *testing.T) {
	r := serving(t)
	r.continues()
	r.run(lease)
	if r.ask != nil {
		t.Fatalf("it asks %v while the leader renews", r.ask.Nodes)
	}
	r.own.Until = r.now + lease/2
	asked := r.now
	r.run(brief)
	primary := r.set.Of(db.Chain)
	if r.ask == nil || !slices.Equal(r.ask.Nodes, []placement.NodeID{"b", "c"}) {
		t.Fatalf("it asks %+v", r.ask)
	}
	if until := primary.Renewed(r.ask, "c", 0); until != 0 {
		t.Errorf("a refusal renews the lease until %v", until)
	}
	if until := primary.Renewed(r.ask, "c", lease); until != asked+placement.LeaseValidFor(lease) {
		t.Errorf("the lease lasts for %v from the request", until-asked)
	}

	r.own.Until = 0
	r.holders = r.holders[:2]
	r.expect(4 * time.Second)
	r.expect(time.Second, "primary 20 serve [b]")
	if until := primary.Renewed(r.ask, "c", lease); until != 0 {
		t.Errorf("a member that is leaving renews the lease until %v", until)
	}
}
