package simulator

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/holdfast-cluster/holdfast/internal/simcluster"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Limits of a scenario. They catch a slipped digit before it fills the memory.
const (
	nodesMax  = 20_000
	chainsMax = 5_000_000
)

// Parse reads a scenario and fills in its defaults. An error begins with the key
// that is wrong.
func Parse(data []byte) (*Scenario, error) {
	asJSON, err := yaml.YAMLToJSONStrict(data)
	if err != nil {
		return nil, fmt.Errorf("invalid YAML: %s", strings.Join(strings.Fields(err.Error()), " "))
	}
	s := &Scenario{
		Seed: 1, Duration: Duration{4 * time.Hour}, Tick: Duration{500 * time.Millisecond},
		Telemetry: Duration{5 * time.Second}, Bandwidth: 100e6, Pulls: 2, Placement: "even",
	}
	dec := json.NewDecoder(bytes.NewReader(asJSON))
	dec.DisallowUnknownFields()
	err = dec.Decode(s)
	if t, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return nil, fmt.Errorf("%s: want %s, got %s", t.Field, kindName(t.Type), t.Value)
	}
	if err != nil {
		return nil, errors.New(strings.TrimPrefix(err.Error(), "json: "))
	}
	s.Sample.Duration = cmp.Or(s.Sample.Duration, max(s.Duration.Duration/400, s.Tick.Duration))
	if err := s.check(); err != nil {
		return nil, err
	}
	return s, nil
}

func kindName(t reflect.Type) string {
	switch t {
	case reflect.TypeFor[Duration](), reflect.TypeFor[time.Duration]():
		return "a duration such as 90s or 1h30m"
	case reflect.TypeFor[Amount]():
		return "an amount such as 4096, 100MB or 1.5GiB"
	}
	switch t.Kind() {
	case reflect.Int, reflect.Int64, reflect.Uint64:
		return "a whole number"
	case reflect.Float64:
		return "a number"
	case reflect.String:
		return "text"
	case reflect.Bool:
		return "true or false"
	case reflect.Slice:
		return "a list"
	default:
		return "a mapping"
	}
}

// A problem is a mistake, if it is there, and its description, which begins with
// the key.
type problem struct {
	found bool
	text  string
}

// first returns the first problem that was found.
func first(list ...problem) error {
	for _, p := range list {
		if p.found {
			return errors.New(p.text)
		}
	}
	return nil
}

func outside(key string, value, low, high float64) problem {
	return problem{!(value >= low && value <= high), fmt.Sprintf("%s: %v is not within %v..%v", key, value, low, high)}
}

func (s *Scenario) check() error {
	if k, ok := strings.CutPrefix(s.Placement, "on-first-"); ok {
		s.onFirst, _ = strconv.Atoi(k)
	}
	if err := first(
		problem{s.Name == "", "name: give one"},
		problem{s.Duration.Duration <= 0 || s.Duration.Duration > 10*placement.DurationMax, "duration: must be above 0 and at most ten years"},
		problem{s.Tick.Duration < time.Millisecond, "tick: must be at least 1ms"},
		problem{s.Sample.Duration < s.Tick.Duration || s.Duration.Duration/s.Sample.Duration > 100_000, "sample: must be at least tick, and at least duration/100000"},
		problem{s.Telemetry.Duration < s.Tick.Duration, "telemetry: must be at least tick"},
		problem{s.Bandwidth < 1, "bandwidth: must be at least 1 byte per second"},
		problem{s.Pulls < 1, "pulls: must be at least 1"},
		problem{len(s.Nodes) == 0, "nodes: give at least one group"},
		problem{len(s.Chains) == 0, "chains: give at least one group"},
		problem{
			!slices.Contains([]string{"even", "random", "scheduled"}, s.Placement) && s.onFirst < 1,
			fmt.Sprintf("placement: %q is none of even, random, scheduled, on-first-K", s.Placement),
		},
	); err != nil {
		return err
	}
	if _, err := override(placement.DefaultConfig(), s.Config); err != nil {
		return fmt.Errorf("config.%w", err)
	}
	nodes, chains, names := 0, 0, map[string]bool{}
	for i := range s.Nodes {
		if err := s.Nodes[i].check(names); err != nil {
			return fmt.Errorf("nodes[%d].%w", i, err)
		}
		nodes += s.Nodes[i].Count
	}
	names = map[string]bool{}
	for i := range s.Chains {
		if err := s.Chains[i].check(names); err != nil {
			return fmt.Errorf("chains[%d].%w", i, err)
		}
		chains += s.Chains[i].Count
	}
	for i := range s.Events {
		e := &s.Events[i]
		if err := s.checkEvent(e); err != nil {
			return fmt.Errorf("events[%d].%w", i, err)
		}
		if e.Add != nil {
			nodes += e.Add.Count
		} else if e.Put != nil {
			chains += e.Put.Count
		}
	}
	return first(problem{
		nodes > nodesMax || chains > chainsMax,
		fmt.Sprintf("nodes: %d nodes and %d chains in all, at most %d and %d are allowed", nodes, chains, nodesMax, chainsMax),
	})
}

func (g *NodeGroup) check(names map[string]bool) error {
	g.Name, g.Load = cmp.Or(g.Name, "n"), cmp.Or(g.Load, 0.5)
	if g.Weight == nil {
		g.Weight = new(float64)
		*g.Weight = 1
	}
	if _, err := placement.ParseNodeID(g.Name); err != nil {
		return fmt.Errorf("name: %w", err)
	}
	if _, err := placement.LabelsOf(g.Labels); err != nil {
		return fmt.Errorf("labels: %w", err)
	}
	twice := names[g.Name]
	names[g.Name] = true
	return first(
		problem{twice, fmt.Sprintf("name: %q is given twice", g.Name)},
		outside("count", float64(g.Count), 1, nodesMax),
		outside("weight", *g.Weight, 0, 1),
		outside("noise", g.Noise, 0, 1),
		problem{g.Load < 0, "load: it is negative"},
	)
}

func (g *ChainGroup) check(names map[string]bool) error {
	g.Name = cmp.Or(g.Name, "c")
	if _, err := placement.ParseChainID(g.Name); err != nil {
		return fmt.Errorf("name: %w", err)
	}
	twice := names[g.Name]
	names[g.Name] = true
	if err := first(
		problem{twice, fmt.Sprintf("name: %q is given twice", g.Name)},
		outside("count", float64(g.Count), 1, chainsMax),
		g.Size.check("size", 1<<30),
		g.Weight.check("weight", 1),
	); err != nil {
		return err
	}
	if _, err := g.spec(0, 1).Normalize(); err != nil {
		return fmt.Errorf("spec.%w", err)
	}
	return nil
}

func (d *Distribution) check(key string, standard Amount) problem {
	given := 0
	for _, is := range []bool{d.Fixed != nil, d.Uniform != nil, d.Zipf != nil} {
		if is {
			given++
		}
	}
	switch {
	case given == 0:
		d.Fixed = &standard
	case given > 1:
		return problem{true, key + ": give one of fixed, uniform, zipf"}
	case d.Uniform != nil && (len(d.Uniform) != 2 || !slices.IsSorted(d.Uniform)):
		return problem{true, key + ": uniform wants the smallest and the largest"}
	case d.Zipf != nil && !(d.Zipf.S >= 0 && d.Zipf.Max > 0 && d.Zipf.Cap >= 0):
		return problem{true, key + ": zipf wants s and cap of at least 0, and max above 0"}
	}
	return problem{}
}

// spec returns the spec of a chain of the group with that size and weight.
func (g *ChainGroup) spec(size, weight float64) placement.Spec {
	w := &g.Spec
	labels, _ := placement.LabelsOf(w.Labels) // Normalize reports what is wrong
	s := placement.Spec{
		Desired: g.Desired, MinReady: w.MinReady, SizeBytes: int64(size),
		Weight: max(int64(weight*float64(placement.ScoreOne)), 1),
		Labels: labels, Policy: placement.Policy(w.Policy), Floor: w.Floor, Gap: w.Gap,
		Require: w.Require, Prefer: w.Prefer, Spread: placement.Spread(w.Spread), MaxPerZone: w.MaxPerZone,
		AntiAffinity: w.AntiAffinity, Colocate: w.Colocate,
	}
	if w.Cooldown != nil {
		s.Cooldown = &w.Cooldown.Duration
	}
	if w.RepairDelay != nil {
		s.RepairDelay = &w.RepairDelay.Duration
	}
	return s
}

func (s *Scenario) checkEvent(e *Event) error {
	kind := ""
	for _, c := range []struct {
		key   string
		given bool
		check func() error
	}{
		{"add", e.Add != nil, func() error { return s.checkAdd(e.Add) }},
		{"lose", e.Lose != nil, func() error { return s.checkPick(e.Lose) }},
		{"return", e.Return != nil, func() error { return s.checkPick(e.Return) }},
		{"drain", e.Drain != nil, func() error { return s.checkDrain(e.Drain) }},
		{"uncordon", e.Uncordon != nil, func() error { return s.checkPick(e.Uncordon) }},
		{"weight", e.Weight != nil, func() error {
			return cmp.Or(first(outside("weight", e.Weight.Weight, 0, 1)), s.checkPick(&e.Weight.Pick))
		}},
		{"config", e.Config != nil, func() error { _, err := override(placement.DefaultConfig(), e.Config); return err }},
		{"noise", e.Noise != nil, func() error { return nil }},
		{"put", e.Put != nil, func() error { return e.Put.check(map[string]bool{}) }},
		{"delete", e.Delete != nil, func() error { return s.checkDelete(e.Delete) }},
		{"drift", e.Drift != nil, func() error { return s.checkDrift(e.Drift) }},
		{"resume_repair", e.ResumeRepair, func() error { return nil }},
	} {
		if !c.given {
			continue
		}
		if kind != "" {
			return fmt.Errorf("%s: an event does one thing, and %s is given already", c.key, kind)
		}
		kind = c.key
		if err := c.check(); err != nil {
			return fmt.Errorf("%s.%w", c.key, err)
		}
	}
	e.Name = cmp.Or(e.Name, strings.ReplaceAll(kind, "_", " "))
	if e.Noise != nil {
		if err := first(outside("noise", *e.Noise, 0, 1)); err != nil {
			return err
		}
	}
	return first(
		problem{e.At.Duration > s.Duration.Duration, fmt.Sprintf("at: it is after the end of the run (duration %v)", s.Duration.Duration)},
		problem{kind == "", "at: nothing happens then; give add, lose, return, drain, uncordon, weight, config, noise, put, delete, drift or resume_repair"},
	)
}

func (s *Scenario) nodeGroup(name string) *NodeGroup {
	if i := slices.IndexFunc(s.Nodes, func(g NodeGroup) bool { return g.Name == name }); i >= 0 {
		return &s.Nodes[i]
	}
	return nil
}

func (s *Scenario) checkAdd(a *AddNodes) error {
	a.Like = cmp.Or(a.Like, s.Nodes[0].Name)
	return first(
		problem{s.nodeGroup(a.Like) == nil, fmt.Sprintf("like: there is no group of nodes %q", a.Like)},
		outside("count", float64(a.Count), 1, nodesMax),
	)
}

func (s *Scenario) checkPick(p *Pick) error {
	zoned := slices.Contains(s.Zones, p.Zone) || slices.ContainsFunc(s.Nodes, func(g NodeGroup) bool { return g.Zone == p.Zone })
	return first(
		problem{!p.All && len(p.Nodes) == 0 && p.Group == "" && p.Zone == "" && p.Count == 0, "all: say which nodes: all, nodes, group, zone or count"},
		problem{p.Group != "" && s.nodeGroup(p.Group) == nil, fmt.Sprintf("group: there is no group of nodes %q", p.Group)},
		problem{p.Zone != "" && !zoned, fmt.Sprintf("zone: no node is in zone %q", p.Zone)},
		problem{p.Count < 0, "count: it is negative"},
	)
}

func (s *Scenario) checkDrain(d *Drain) error {
	d.Then = cmp.Or(d.Then, thenStay)
	return cmp.Or(first(
		problem{!slices.Contains([]string{thenStay, thenUncordon, thenRemove}, d.Then), fmt.Sprintf("then: %q is none of stay, uncordon, remove", d.Then)},
		problem{d.AtOnce < 0, "at_once: it is negative"},
	), s.checkPick(&d.Pick))
}

func (s *Scenario) checkDelete(d *DeleteChains) error {
	known := slices.ContainsFunc(s.Chains, func(g ChainGroup) bool { return g.Name == d.Group }) ||
		slices.ContainsFunc(s.Events, func(e Event) bool { return e.Put != nil && e.Put.Name == d.Group })
	return first(
		problem{!known, fmt.Sprintf("group: there is no group of chains %q", d.Group)},
		problem{d.Count < 0, "count: it is negative"},
	)
}

func (s *Scenario) checkDrift(d *Drift) error {
	d.Every.Duration = cmp.Or(d.Every.Duration, time.Minute)
	d.For.Duration = cmp.Or(d.For.Duration, s.Duration.Duration)
	return first(
		outside("share", d.Share, 0, 1),
		problem{len(d.Factor) != 2 || !(d.Factor[0] > 0 && d.Factor[0] <= d.Factor[1] && d.Factor[1] <= 1000), "factor: give the smallest and the largest, above 0 and at most 1000"},
		problem{d.Every.Duration < time.Second, "every: must be at least 1s"},
	)
}

// Duration is a span of time, written as in Go: "90s", "1h30m".
type Duration struct{ time.Duration }

// UnmarshalJSON implements json.Unmarshaler.
func (d *Duration) UnmarshalJSON(data []byte) error {
	var text string
	err := json.Unmarshal(data, &text)
	if err == nil {
		d.Duration, err = time.ParseDuration(text)
	}
	if err != nil || d.Duration < 0 {
		return &json.UnmarshalTypeError{Value: string(data), Type: reflect.TypeFor[Duration]()}
	}
	return nil
}

// Amount is a number, or a size with a unit: 4096, "100MB", "1.5GiB".
type Amount float64

// UnmarshalJSON implements json.Unmarshaler.
func (a *Amount) UnmarshalJSON(data []byte) error {
	value, ok := simcluster.ParseAmount(strings.Trim(string(data), `"`))
	if !ok {
		return &json.UnmarshalTypeError{Value: string(data), Type: reflect.TypeFor[Amount]()}
	}
	*a = Amount(value)
	return nil
}

// override returns cfg with some keys of the replicated configuration changed. The
// keys are the API's: the names of the fields in snake case.
func override(cfg placement.Config, keys map[string]any) (placement.Config, error) {
	for _, key := range sortedKeys(keys) {
		f := simcluster.Field(&cfg, key)
		if !f.IsValid() {
			return cfg, fmt.Errorf("%s: no such key of the configuration", key)
		}
		if !simcluster.Set(f, keys[key]) {
			return cfg, fmt.Errorf("%s: %v is not %s", key, keys[key], kindName(f.Type()))
		}
	}
	return cfg, cfg.Validate()
}
