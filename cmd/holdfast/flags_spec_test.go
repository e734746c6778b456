package main

import (
	"reflect"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/api"
)

// Every field of a spec must have a flag and a description.
func TestSpecFields(t *testing.T) {
	values := map[string]string{
		"size": "5GiB", "label": "team=a", "policy": "lazy", "spread": "none",
		"cooldown": "1m", "repair-delay": "1m", "owned": "true", "use": "cpu=2", "isolate": "zone",
	}
	for i := range reflect.TypeFor[api.Spec]().NumField() {
		_, name := specKey(i)
		cmd := new(cobra.Command)
		flags := specFlags(cmd)
		if cmd.Flags().Lookup(name) == nil {
			t.Errorf("specFlags in cmd/holdfast/flags_spec.go forgets --%s", name)
			continue
		}
		value := values[name]
		if value == "" {
			value = "2"
		}
		if err := cmd.Flags().Set(name, value); err != nil {
			t.Fatal(err)
		}
		var spec api.Spec
		if err := flags.change(cmd, &spec); err != nil {
			t.Fatal(err)
		}
		if reflect.ValueOf(spec).Field(i).IsZero() {
			t.Errorf("specFlags in cmd/holdfast/flags_spec.go binds --%s to another field", name)
		}
		if reflect.DeepEqual(specWords(&spec), specWords(new(api.Spec))) {
			t.Errorf("specWords in cmd/holdfast/flags_spec.go forgets --%s", name)
		}
	}
}

// Resetting uses and isolate must ask for their end, and bad amounts must name their cause.
func TestResourceFlags(t *testing.T) {
	spec := api.Spec{Uses: map[string]float64{"cpu": 1}, Isolate: "zone"}
	if err := resetSpec(&spec, []string{"use", "isolate"}); err != nil || spec.Uses == nil || len(spec.Uses) > 0 || spec.Isolate != api.IsolateNone {
		t.Errorf("after a reset: %v, %q, %v", spec.Uses, spec.Isolate, err)
	}
	for words, want := range map[string]string{
		"cpu": "not NAME=AMOUNT", "cpu=many": "not a number", "cpu=-1": "not within", "cpu=1,cpu=2": "twice", "load=1": "reserved",
	} {
		if _, err := parseResources(strings.Split(words, ",")); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", words, err, want)
		}
	}
}

// Resetting owned must ask for a chain without an owner: null would leave it as it was.
func TestResetOwned(t *testing.T) {
	spec := api.Spec{}
	if err := resetSpec(&spec, []string{"owned"}); err != nil || spec.Owned == nil || *spec.Owned {
		t.Errorf("owned is %v after a reset, %v", spec.Owned, err)
	}
}
