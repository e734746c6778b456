package fsm

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/placement"
)

// act applies an operation as a client of the API does.
func (r *rig) act(who, why string, body Body) {
	r.Helper()
	key := fmt.Sprintf("key-%d", r.m.View().Index)
	res := r.batch(Batch{Wall: time.UnixMilli(5).UTC(), Ops: []Op{{
		Actor: who, Reason: why, Request: Request{key, bytes.Repeat([]byte{1}, HashBytes)}, Body: body,
	}}})[0]
	if !res.OK() {
		r.Fatalf("%T was refused: %s: %s", body, res.Code, res.Detail)
	}
}

func acts(v *View) []Act {
	var all []Act
	v.Acts(0, func(a *Act) bool {
		all = append(all, *a)
		return true
	})
	return all
}

// Every operation of a client that changes something must leave an act with the fields that
// it changed, in the words of the API, and with the reason given.
func TestActs(t *testing.T) {
	config := placement.DefaultConfig()
	config.MovesMax, config.Cooldown = 70, 90*time.Second
	small := placement.Spec{Desired: 1, Labels: placement.Labels{{Key: "team", Value: "blue"}}}
	large := small
	large.Desired, large.Weight = 2, 2_500_000
	r := newRig(t, "a", "b")
	for i, step := range []struct {
		body                       Body
		act, target, before, after string // act "" = none
	}{
		{&SetWeight{"a", 250_000}, "set-weight", "a", `{"weight":1}`, `{"weight":0.25}`},
		{&SetWeight{"a", 250_000}, "", "", "", ""},
		{&SetEligibility{"b", placement.Cordoned, 0}, "set-eligibility", "b", `{"eligibility":"eligible"}`, `{"eligibility":"cordoned"}`},
		{
			NewPutChain("web", small), "put-chain", "web", `{}`,
			`{"desired":1,"weight":1,"labels":{"team":"blue"},"policy":"eager","spread":"even"}`,
		},
		{NewPutChain("web", large), "put-chain", "web", `{"desired":1,"weight":1}`, `{"desired":2,"weight":2.5}`},
		{
			&PutChains{Items: []PutChain{*NewPutChain("web", large), *NewPutChain("db", small)}}, "put-chains", "db", `{}`,
			`{"db":{"desired":1,"weight":1,"labels":{"team":"blue"},"policy":"eager","spread":"even"}}`,
		},
		{
			&PutChains{Items: []PutChain{*NewPutChain("web", small), *NewPutChain("db", large)}}, "put-chains", "2 chains",
			`{"web":{"desired":2,"weight":2.5},"db":{"desired":1,"weight":1}}`, `{"web":{"desired":1,"weight":1},"db":{"desired":2,"weight":2.5}}`,
		},
		{NewPutConfig(config), "put-config", "", `{"cooldown":"5m0s","moves_max":64}`, `{"cooldown":"1m30s","moves_max":70}`},
		{
			&SetFreeze{time.Hour}, "set-freeze", "", `{"freeze":null}`,
			`{"freeze":{"reason":"why 9","actor":"ann","since":1.000,"until":3601.000}}`,
		},
		{&Thaw{}, "thaw", "", `{"freeze":{"reason":"why 9","actor":"ann","since":1.000,"until":3601.000}}`, `{"freeze":null}`},
		{
			&DeleteChain{Chain: "db"}, "delete-chain", "db",
			`{"desired":2,"weight":2.5,"labels":{"team":"blue"},"policy":"eager","spread":"even"}`, `{}`,
		},
		{&DeleteChain{Chain: "web"}, "delete-chain", "web", `{"desired":1,"weight":1,"labels":{"team":"blue"},"policy":"eager","spread":"even"}`, `{}`},
		{&StartMaintenance{"a", 15 * time.Minute, []placement.NodeID{"b"}}, "start-maintenance", "a", `{}`, `{"for":"15m0s"}`},
		{&EndMaintenance{"a"}, "end-maintenance", "a", `{}`, `{}`},
		{&SetEligibility{"b", placement.Draining, 0}, "set-eligibility", "b", `{"eligibility":"cordoned"}`, `{"eligibility":"drained"}`},
	} {
		known := len(acts(r.m.View()))
		r.act("ann", fmt.Sprintf("why %d", i+1), step.body)
		got := acts(r.m.View())
		if step.act == "" {
			if len(got) != known {
				t.Errorf("%T changed nothing, but there is an act %+v", step.body, got[0])
			}
			continue
		}
		if len(got) != known+1 {
			t.Fatalf("%T left %d acts, want 1", step.body, len(got)-known)
		}
		want := Act{
			Revision: r.m.View().Revision, Actor: "ann", Reason: fmt.Sprintf("why %d", i+1), Act: step.act, Target: step.target,
			Before: step.before, After: step.after, At: r.now, Wall: time.UnixMilli(5).UTC(),
		}
		if diff := cmp.Diff(want, got[0]); diff != "" {
			t.Errorf("%T (-want +got):\n%s", step.body, diff)
		}
		if !json.Valid([]byte(got[0].Before)) || !json.Valid([]byte(got[0].After)) {
			t.Errorf("%T: %s or %s is no JSON", step.body, got[0].Before, got[0].After)
		}
	}
}

// A request whose effect comes later, such as a move, is recorded with its parameters.
// Operations of nodes, the leader and uploads are not recorded as acts.
func TestActsOfRequests(t *testing.T) {
	r := newRig(t, "a", "b")
	r.chain("web", placement.Spec{Desired: 1}, "a")
	before := len(acts(r.m.View()))
	r.act("ann", "a is hot", &Force{"web", "a", "b"})
	r.observe("b", placement.NodeSuspect)
	got := acts(r.m.View())
	if len(got) != before+1 || got[0].Act != "force" || got[0].Target != "web" || got[0].After != `{"from":"a","to":"b"}` {
		t.Errorf("after a forced move, the acts are %+v", got)
	}
}

// The state keeps the newest acts, also in a snapshot and through a restore, and none below feature level
// 3, where older builds could not read them.
func TestActsAreReplicated(t *testing.T) {
	r := newRig(t, "a")
	for i := range ActsMax + 5 {
		r.act("ann", "", &SetWeight{"a", placement.Score(i)})
	}
	all := acts(r.m.View())
	if len(all) != ActsMax || all[0].After != fmt.Sprintf(`{"weight":%v}`, placement.Score(ActsMax+4)) {
		t.Fatalf("%d acts are kept, the newest is %+v", len(all), all[0])
	}
	data := r.bytes()
	back := New()
	if err := back.Restore(bytes.NewReader(data)); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(all, acts(back.View())); diff != "" {
		t.Errorf("acts after a snapshot (-was +is):\n%s", diff)
	}
	var rewritten bytes.Buffer
	if err := Rewrite(bytes.NewReader(newRig(t, "a").bytes()), r.m.View(), "other", &rewritten); err != nil {
		t.Fatal(err)
	}
	restored, err := ReadSnapshot(&rewritten)
	if err != nil || len(acts(restored)) != ActsMax {
		t.Errorf("a restored snapshot has %d acts, want %d (%v)", len(acts(restored)), ActsMax, err)
	}
	old := newRigAt(t, 2, "a")
	old.act("ann", "", &SetWeight{"a", 1})
	if n := len(acts(old.m.View())); n != 0 {
		t.Errorf("at level 2, the state has %d acts", n)
	}
}

// Acts with much text, which bulk operations leave, must not make the state and its snapshots
// large: the oldest go first, and a restored state counts the same bytes.
func TestActBytesAreBounded(t *testing.T) {
	s, back := stateOf(newRig(t).m), New()
	for range ActBytesMax/10_000 + 100 {
		s.appendAuditRecord(Act{Revision: s.nextRevision(), After: strings.Repeat("x", 10_000)})
	}
	var data bytes.Buffer
	if _, err := s.immutableView().WriteTo(&data); err != nil {
		t.Fatal(err)
	}
	if err := back.Restore(&data); err != nil {
		t.Fatal(err)
	}
	for _, s := range []*state{s, stateOf(back)} {
		if n := s.auditLog.len(); n != ActBytesMax/10_000 || s.auditLogBytes != n*10_000 {
			t.Errorf("%d acts with %d bytes are kept", n, s.auditLogBytes)
		}
	}
}

// The names in acts come from the names of Go fields and types, and acts are replicated. So a
// name must not change: during an upgrade, replicas would differ. New names may be added with
// -update.
func TestNamesInActsStay(t *testing.T) {
	var names []string
	seen := map[reflect.Type]bool{}
	objects := []reflect.Type{reflect.TypeFor[placement.View](), reflect.TypeFor[placement.Chain](), reflect.TypeFor[placement.Node]()}
	var add func(reflect.Type)
	add = func(x reflect.Type) {
		for x.Kind() == reflect.Pointer || x.Kind() == reflect.Slice {
			x = x.Elem()
		}
		if x.Kind() != reflect.Struct || seen[x] {
			return
		}
		seen[x] = true
		for f := range x.Fields() {
			if !slices.Contains(objects, x) || !isInternalField(x, f.Name) {
				names = append(names, fieldName(x.Name())+"."+fieldName(f.Name))
				add(f.Type)
			}
		}
	}
	for _, x := range objects {
		add(x)
	}
	for _, body := range samples() {
		names = append(names, fieldName(reflect.TypeOf(body).Elem().Name()))
		add(reflect.TypeOf(body))
	}
	slices.Sort(names)
	path := filepath.Join("testdata", "golden", "names-in-acts.txt")
	if *update {
		if err := os.WriteFile(path, []byte(strings.Join(names, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(strings.Fields(string(want)), names); diff != "" {
		t.Errorf("names in acts (-want +got):\n%s", diff)
	}
}
