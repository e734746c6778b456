package steps_test

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/replicas/steps"
	"github.com/holdfast-cluster/holdfast/placement"
)

const (
	lease = 5 * time.Second
	brief = 50 * time.Millisecond // enough for a few steps, and less than a tick
)

var db = holder.Replica{Chain: "db", ID: "lineage-5"}

// rig runs the copy of db on node a. A test changes its fields, lets time pass, and compares what has happened.
// At first, the members are a, b and c, token 10 has ended, and the copy is at 10/100.
type rig struct {
	t   *testing.T
	set *steps.Set
	now time.Duration

	// The state, and the lease.
	process placement.Incarnation
	holders []placement.Holder // none: the chain does not exist
	moves   []placement.Move
	owner   placement.Owner
	repl    placement.Replication
	own     steps.Ownership // without Until, the lease is renewed
	ttl     time.Duration   // in the state; 0 = lease
	down    bool
	spec    placement.Spec
	ask     *steps.Ask // the last one

	// What the adapter does.
	at        *placement.Position
	confirmed map[placement.NodeID]uint64
	restarted bool                     // it leads no more
	fails     func(holder.Step) error  // nil = none
	hangs     func(s holder.Step) bool // until its context ends
	ends      time.Duration            // when the running step does
	running   *holder.Step
	result    error
	busy      bool
	health    holder.Health

	standing *placement.Standing
	count    int // of steps
	last     string
	events   []string
}

func newRig(t *testing.T, held ...holder.Replica) *rig {
	r := &rig{
		t: t, set: steps.NewSet("a", held), now: time.Hour, process: 1, at: &placement.Position{Token: 10, Offset: 100},
		repl: placement.Replication{ID: db.ID, Acks: 1, Seal: 10, Revision: 7}, confirmed: map[placement.NodeID]uint64{},
	}
	for _, node := range []placement.NodeID{"a", "b", "c"} {
		r.holders = append(r.holders, placement.Holder{Node: node, Epoch: 6, Phase: placement.Ready})
		r.repl.Members = append(r.repl.Members, placement.Member{Node: node, Address: string(node) + ":1"})
	}
	return r
}

// serving returns a rig whose copy is the primary under token 20, at offset 101, which its replicas have.
func serving(t *testing.T) *rig {
	t.Helper()
	r := newRig(t, db)
	r.confirmed["b"], r.confirmed["c"] = 101, 101
	r.grant("a", 20)
	r.expect(steps.Tick/2, "sealed 10", "primary 20 promote [b c]", "primary 20 serve [b c]")
	return r
}

func (r *rig) grant(node placement.NodeID, token placement.Token) {
	r.owner, r.repl.From = placement.Owner{Node: node, Token: token}, &placement.Position{Token: 10, Offset: 100}
	if node == "a" {
		r.own = steps.Ownership{Token: token}
	}
}

func (r *rig) view() *fsm.View {
	v := *fsm.New().View()
	v.Lineage, v.Config.LeaseTTL, v.FeatureLevel = "lineage", cmp.Or(r.ttl, lease), placement.ReplicationLevel
	v.Nodes = placement.TableOf(map[placement.NodeID]*placement.Node{"a": {ID: "a", Incarnation: 1, Inventoried: true}})
	if len(r.holders) == 0 {
		return &v
	}
	chain := &placement.Chain{ID: db.Chain, Spec: new(r.spec), Holders: slices.Clone(r.holders)}
	chain.Moves = slices.Clone(r.moves)
	owner, repl := r.owner, r.repl
	owner.Replication, repl.Members = &repl, slices.Clone(repl.Members)
	v.Chains = placement.TableOf(map[placement.ChainID]*placement.Chain{db.Chain: chain})
	v.Owners = placement.TableOf(map[placement.ChainID]*placement.Owner{db.Chain: &owner})
	if chain.Holder("a") != nil {
		v.Held = placement.TableOf(map[placement.NodeID]placement.ChainSet{"a": placement.TableOf(map[placement.ChainID]struct{}{db.Chain: {}})})
	}
	return &v
}

// run lets time pass. Like the driver, it advances the copy only when that has asked for it.
func (r *rig) run(d time.Duration) {
	view := r.view()
	for end := r.now + d; r.now < end; {
		r.set.See(view, r.process)
		wake := end
		for _, c := range r.set.Copies() {
			wake = min(wake, r.advance(c))
		}
		r.now = wake
	}
}

func (r *rig) advance(c *steps.Copy) (wake time.Duration) {
	if r.running != nil && r.now >= r.ends {
		r.finish(c)
	}
	own := r.own
	own.Until = cmp.Or(own.Until, r.now+lease*4/5)
	a := c.Advance(steps.Input{Now: r.now, Own: own, Down: r.down})
	r.standing = a.Standing
	r.ask = cmp.Or(a.Ask, r.ask)
	if a.GiveBack {
		r.own = steps.Ownership{}
		r.note(strings.TrimSuffix(fmt.Sprint("give back: ", a.Cause), ": <nil>"))
	}
	if a.Cancel {
		r.ends, r.result = r.now, context.Canceled
		r.note("cancel")
	}
	if a.Step != nil {
		r.start(*a.Step, a.Timeout)
	}
	if r.running != nil {
		return min(a.Wake, r.ends)
	}
	return a.Wake
}

func (r *rig) start(s holder.Step, timeout time.Duration) {
	r.running, r.ends, r.result = &s, r.now+time.Millisecond, nil
	if r.hangs != nil && r.hangs(s) {
		r.ends, r.result = r.now+timeout, context.DeadlineExceeded
	} else if r.fails != nil {
		r.result = r.fails(s)
	}
	text := fmt.Sprint(s.Role, " ", cmp.Or(s.Token, s.Seal))
	for _, flag := range []struct {
		set  bool
		text string
	}{
		{!s.Member, "outside"},
		{s.Promote, "promote"},
		{s.Serve, "serve"},
		{s.Role == holder.RolePrimary, fmt.Sprint(s.Attach)},
		{s.Successor != "", "to " + string(s.Successor)},
		{s.Role == holder.RoleReplica, "of " + s.Primary},
	} {
		if flag.set {
			text += " " + flag.text
		}
	}
	if r.count++; text != r.last || s.Promote {
		r.last = text
		r.note(text)
	}
}

func (r *rig) finish(c *steps.Copy) {
	s := r.running
	if r.running = nil; s.Promote {
		r.at = &placement.Position{Token: s.Token, Offset: 101}
	}
	state := holder.CopyState{Role: s.Role, Address: "a:1", Position: r.at, Confirmed: r.confirmed}
	state.Busy = r.busy
	state.Health = r.health
	if r.restarted && s.Role == holder.RolePrimary {
		state.Role = holder.RoleSealed
	}
	c.Done(r.now, state, r.result)
}

func (r *rig) note(event string) { r.events = append(r.events, event) }

// expect lets time pass, in which exactly these things must happen. A step that only repeats is left out.
func (r *rig) expect(d time.Duration, want ...string) {
	r.t.Helper()
	r.events = nil
	if r.run(d); !slices.Equal(r.events, want) {
		r.t.Fatalf("within %v:\n got %q\nwant %q", d, r.events, want)
	}
}

// reports checks the phases of the report that is due.
func (r *rig) reports(want ...placement.ReportPhase) placement.Report {
	r.t.Helper()
	report, _ := r.set.Report()
	var got []placement.ReportPhase
	for _, item := range report.Items {
		got = append(got, item.Phase)
	}
	if !slices.Equal(got, want) {
		r.t.Fatalf("the report has %+v, want %v", report.Items, want)
	}
	return report
}

func (r *rig) serves() bool { return r.set.Of(db.Chain).Serves(r.now, 20) }

func always(holder.Step) bool { return true }
