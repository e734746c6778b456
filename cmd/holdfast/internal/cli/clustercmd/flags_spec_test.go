package clustercmd

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/testing/paste"
)

// Every field of a spec must have a flag and a description.
func TestSpecFields(t *testing.T) {
	values := map[string]string{
		"size": "5GiB", "label": "team=a", "policy": "lazy", "spread": "none",
		"cooldown": "1m", "repair-delay": "1m", "owned": "true", "use": "cpu=2", "isolate": "zone",
	}
	for i := range reflect.TypeFor[api.Spec]().NumField() {
		_, name := SpecKey(i)
		cmd := new(cobra.Command)
		flags := specFlags(cmd)
		if cmd.Flags().Lookup(name) == nil {
			t.Errorf("specFlags in flags_spec.go forgets --%s", name)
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
			t.Errorf("specFlags in flags_spec.go binds --%s to another field", name)
		}
		if reflect.DeepEqual(specWords(&spec), specWords(new(api.Spec))) {
			t.Errorf("specWords in flags_spec.go forgets --%s", name)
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
		if _, err := kit.ParseResources(strings.Split(words, ",")); err == nil || !strings.Contains(err.Error(), want) {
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

// Times and values of the configuration are sent in the form that older servers read.
func TestCanonicalForms(t *testing.T) {
	for text, want := range map[string]string{
		"3m ago": "3m", "1 day": "24h", "2026-01-02 15:04": "2026-01-02T15:04:00Z", "2026-01-02T15:04:05.5+01:00": "2026-01-02T14:04:05.5Z", "": "",
	} {
		var got kit.TimeValue
		if err := got.Set(text); err != nil || string(got) != want {
			t.Errorf("time %q: got %q, %v; want %q", text, got, err, want)
		}
	}
	var age kit.AgeValue
	if err := age.Set("3m ago"); err != nil || time.Duration(age) != 3*time.Minute {
		t.Errorf("age: got %v, %v", &age, err)
	}
	for word, want := range map[string]string{
		"cooldown=1d": `"24h"`, "cooldown=0": `"0s"`, "moves_max=1,000": "1000", "moves_max=010": "10", "disk_full=90%": "0.9",
		"score_floor=0,25": "0.25", "move_bandwidth=100 MB/s": "100000000", "content_size_max=1.0 GiB": "1073741824",
		"balance_resources=load, bytes": `["load","bytes"]`, "swap_mode=evict-first": `"evict-first"`, "of_a_later_version=7": "7",
		"cooldown=90": "unit is missing", "cooldown=null": "not a duration", "moves_max=1.000": "ambiguous", "moves_max=1,5": "not a whole number",
	} {
		key, text, _ := strings.Cut(word, "=")
		value, err := configValue(key, text)
		got, _ := json.Marshal(value)
		if err == nil && string(got) != want || err != nil && (want[0] < 'a' || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: got %s, %v; want %s", word, got, err, want)
		}
	}
	for f := range reflect.TypeFor[api.Config]().Fields() {
		key, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if value, err := typedConfigValue(key, "0"); f.Type.Kind() != reflect.String && (err != nil || value == nil) {
			t.Errorf("%s is not parsed by its type: %v", key, err)
		}
	}
}

// The commands of dev and plan must pass on each argument as it is, also on continued lines.
func TestRepeatedCommandsKeepTheirArguments(t *testing.T) {
	texts := paste.Texts()
	node := kit.Child{ChildConfig: kit.ChildConfig{Exe: "holdfast", Args: texts}}
	paste.Check(t, node.CommandLine(), append([]string{"holdfast"}, texts...)...)

	flags := changeFlags{set: texts}
	want := []string{"holdfast"}
	for _, text := range texts {
		want = append(want, "--set", text)
	}
	words := append([]string{"holdfast"}, flags.words()...)
	paste.Check(t, commandLines(words), want...)
}

func TestLabelsWithCommas(t *testing.T) {
	for text, want := range map[string][]string{
		"a=1,b=2": {"a=1", "b=2"}, "a=1, example.com/b=,": {"a=1", "example.com/b="}, `a="1,b=2",c=3`: {"a=1,b=2", "c=3"},
		"note=a,b": nil, "note=a,": nil, "note=a,b c=d": nil, `a="x"`: nil, `a="x","y"`: nil, `a={"x":1,"y":2}`: nil, "": nil,
	} {
		if want == nil {
			want = []string{text}
		}
		if got := kit.SplitLabels([]string{text}); !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
	if got := labels(map[string]string{"a": "1,b=2", "c": "3"}); got != `a="1,b=2", c=3` {
		t.Errorf("shown as %s", got)
	}
}
