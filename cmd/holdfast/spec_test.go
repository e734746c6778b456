package main

import (
	"reflect"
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
			t.Errorf("specFlags in cmd/holdfast/spec.go forgets --%s", name)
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
			t.Errorf("specFlags in cmd/holdfast/spec.go binds --%s to another field", name)
		}
		if reflect.DeepEqual(specWords(&spec), specWords(new(api.Spec))) {
			t.Errorf("specWords in cmd/holdfast/spec.go forgets --%s", name)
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
