package main

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/holdfast-cluster/holdfast/api"
)

// Every flag of every command reads its value as people write it.
func TestEveryFlagReadsUnits(t *testing.T) {
	samples := map[string][2]string{ // by type: the text, and the value that it means
		"duration": {"1d 30 min", "24h30m0s"}, "int": {"010", "10"}, "int64": {"1,000", "1000"}, "uint64": {"2.0", "2"},
		"float64": {"0,5", "0.5"}, "bool": {"Yes", "true"}, "bytes": {"1,5 gi", "1.5GiB"},
	}
	var visit func(cmd *cobra.Command)
	visit = func(cmd *cobra.Command) {
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
			sample, ok := samples[f.Value.Type()]
			if !ok {
				if !strings.HasPrefix(f.Value.Type(), "string") {
					t.Errorf("%s --%s has the type %s: add it to readWithUnits", cmd.CommandPath(), f.Name, f.Value.Type())
				}
				return
			}
			if err := f.Value.Set(sample[0]); err != nil || f.Value.String() != sample[1] {
				t.Errorf("%s --%s %q: got %s, %v; want %s", cmd.CommandPath(), f.Name, sample[0], f.Value, err, sample[1])
			}
		})
		for _, c := range cmd.Commands() {
			visit(c)
		}
	}
	visit(new(program).rootCommand())
}

// Times and values of the configuration are sent in the form that older servers read.
func TestCanonicalForms(t *testing.T) {
	for text, want := range map[string]string{
		"3m ago": "3m", "1 day": "24h", "2026-01-02 15:04": "2026-01-02T15:04:00Z", "2026-01-02T15:04:05.5+01:00": "2026-01-02T14:04:05.5Z", "": "",
	} {
		var got timeValue
		if err := got.Set(text); err != nil || string(got) != want {
			t.Errorf("time %q: got %q, %v; want %q", text, got, err, want)
		}
	}
	var age ageValue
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
