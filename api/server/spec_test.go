package server

import (
	"reflect"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Every field of the state's spec must exist in the API's, be read from a request, and be returned
// in an answer.
func TestSpecFields(t *testing.T) {
	sent := api.Spec{
		Desired: new(2), MinReady: new(1), SizeBytes: new(int64(5)), Weight: new(0.5), Labels: map[string]string{"team": "a"},
		Policy: "lazy", Floor: new(0.25), Gap: new(0.125), Cooldown: new(api.Duration(time.Minute)), RepairDelay: new(api.Duration(time.Hour)),
		Require: []string{"ssd"}, Prefer: []string{"gpu"}, Spread: "none", MaxPerZone: new(4),
		AntiAffinity: []string{"chain=x"}, Colocate: []string{"chain=y"}, Near: []string{"zone=a"},
		Owned: new(true), Uses: map[string]float64{"cpu": 0.5}, Isolate: "rack", Pool: "rooms", Acks: new(1),
		OnSilence: api.OnSilenceContinue,
	}
	standard, err := (&expressionReader{view: fsm.New().View()}).readSpec("", "c", new(api.Spec))
	if err != nil {
		t.Fatal(err)
	}
	for field := range reflect.TypeFor[placement.Spec]().Fields() {
		want := reflect.ValueOf(sent).FieldByName(field.Name)
		if !want.IsValid() {
			t.Errorf("Spec in api/chain.go lacks %s", field.Name)
			continue
		}
		if want.IsZero() {
			t.Errorf("give %s a value in this test", field.Name)
			continue
		}
		var in api.Spec
		reflect.ValueOf(&in).Elem().FieldByName(field.Name).Set(want)
		if in.OnSilence != "" { // it is refused without
			in.Acks = sent.Acks
		}
		spec, err := (&expressionReader{view: fsm.New().View()}).readSpec("", "c", &in)
		if err != nil || spec.Equal(&standard) {
			t.Errorf("readSpec in api/server/spec.go ignores %s (%v)", field.Name, err)
			continue
		}
		got := reflect.ValueOf(api.SpecOf(&spec)).FieldByName(field.Name)
		if diff := cmp.Diff(want.Interface(), got.Interface()); diff != "" {
			t.Errorf("SpecOf in api/spec.go ignores %s (-sent +answered):\n%s", field.Name, diff)
		}
	}
}
