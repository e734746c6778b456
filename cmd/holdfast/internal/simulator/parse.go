package simulator

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/limits"
	"github.com/holdfast-cluster/holdfast/internal/simcluster"
	"github.com/holdfast-cluster/holdfast/internal/text/condition"
	"github.com/holdfast-cluster/holdfast/internal/text/near"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
	"github.com/holdfast-cluster/holdfast/internal/text/yamlfile"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Limits of a scenario. They catch a slipped digit before it fills the memory.
const (
	nodesMax  = limits.ScenarioNodes
	chainsMax = limits.ScenarioChains
	loadMax   = placement.LoadMax / 1000
)

// loadUsual is the run queue per core of a node, unless the scenario gives one.
const loadUsual = 0.5

// Parse reads a scenario and the files that it names, and fills in its defaults. An error names the
// line and the key that is wrong.
func (open Files) Parse(data []byte) (*Scenario, error) {
	s, file, err := decode(data)
	if err != nil {
		return nil, err
	}
	if err := s.check(open, file); err != nil {
		return nil, file.Locate(err)
	}
	return s, nil
}

func decode(data []byte) (*Scenario, *yamlfile.Value, error) {
	file, err := yamlfile.Parse(data)
	if err != nil {
		return nil, nil, err
	}
	s := &Scenario{
		Seed: 1, Duration: Duration{4 * time.Hour}, Tick: Duration{500 * time.Millisecond},
		Telemetry: Duration{5 * time.Second}, Bandwidth: 100e6, Pulls: 2,
	}
	if err := file.Decode(s); err != nil {
		return nil, nil, err
	}
	s.Sample.Duration = cmp.Or(s.Sample.Duration, max(s.Duration.Duration/400, s.Tick.Duration))
	return s, file, nil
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
	if value >= low && value <= high {
		return problem{}
	}
	return problem{true, fmt.Sprintf("%s: %s is not within %s..%s", key, digits(value), digits(low), digits(high))}
}

// digits formats a number without an exponent, unless that would be very long.
func digits(f float64) string {
	if text := strconv.FormatFloat(f, 'f', -1, 64); len(text) <= 20 {
		return text
	}
	return fmt.Sprint(f)
}

func (s *Scenario) check(open Files, file *yamlfile.Value) error {
	s.Placement = cmp.Or(s.Placement, "even")
	if k, ok := strings.CutPrefix(s.Placement, "on-first-"); ok {
		s.onFirst, _ = strconv.Atoi(k)
	}
	if err := first(
		problem{s.Name == "", "name: give one"},
		problem{s.Duration.Duration <= 0 || s.Duration.Duration > 10*placement.DurationMax, "duration: must be above 0 and at most ten years"},
		problem{s.Tick.Duration < time.Millisecond, "tick: must be at least 1ms"},
		problem{s.Telemetry.Duration < s.Tick.Duration, "telemetry: must be at least tick"},
		problem{s.Bandwidth < 1, "bandwidth: must be at least 1 byte per second"},
		problem{s.Pulls < 1, "pulls: must be at least 1"},
		problem{len(s.Nodes) == 0 && s.snapshot == nil, "nodes: give at least one group"},
		problem{len(s.Chains) == 0 && s.snapshot == nil, "chains: give at least one group"},
		problem{
			!slices.Contains([]string{"even", "random", "scheduled"}, s.Placement) && s.onFirst < 1,
			fmt.Sprintf("placement: %q is none of even, random, scheduled, on-first-K", s.Placement),
		},
	); err != nil {
		return err
	}
	if _, err := override(s.baseConfig(), s.Config); err != nil {
		return fmt.Errorf("config.%w", err)
	}
	nodes, chains, names := 0, 0, map[string]bool{}
	for i := range s.Nodes {
		if err := s.Nodes[i].check(names); err != nil {
			return fmt.Errorf("nodes[%d].%w", i, err)
		}
		nodes += s.Nodes[i].Count
	}
	names, cluster := map[string]bool{}, s.cluster()
	for i := range s.Chains {
		if err := cmp.Or(s.Chains[i].check(names, cluster), s.checkStart(&s.Chains[i])); err != nil {
			return fmt.Errorf("chains[%d].%w", i, err)
		}
		chains += s.Chains[i].Count
	}
	if err := s.readLoads(open, file); err != nil { // it may change the duration
		return err
	}
	if s.Sample.Duration < s.Tick.Duration || s.Duration.Duration/s.Sample.Duration > 100_000 {
		return errors.New("sample: must be at least tick, and at least duration/100000")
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
	g.Name, g.Load = cmp.Or(g.Name, "n"), cmp.Or(g.Load, loadUsual)
	if g.Weight == nil {
		g.Weight = new(float64)
		*g.Weight = 1
	}
	if _, err := placement.ParseNodeID(g.Name); err != nil {
		return fmt.Errorf("name: %w", err)
	}
	if err := g.describe(); err != nil {
		return err
	}
	twice := names[g.Name]
	names[g.Name] = true
	return first(
		problem{twice, fmt.Sprintf("name: %q is given twice", g.Name)},
		outside("count", float64(g.Count), 1, nodesMax),
		outside("weight", *g.Weight, 0, 1),
		outside("noise", g.Noise, 0, 1),
		problem{g.Load < 0, "load: it is negative"},
		problem{g.Rack != "" && g.Racks != nil, "racks: give rack or racks, not both"},
	)
}

// describe sets what the nodes of the group have in common. All run a service that can own chains.
func (g *NodeGroup) describe() (err error) {
	g.like = placement.Node{
		Zone: g.Zone, Rack: g.Rack, CapacityBytes: int64(g.CapacityBytes),
		Capabilities: placement.Capabilities{{Key: placement.CapabilityOwner, Text: "yes"}},
	}
	if err := cmp.Or(placement.CheckText("zone", g.Zone), placement.CheckText("rack", g.Rack)); err != nil {
		return err
	}
	for _, rack := range g.Racks {
		if err := placement.CheckText("racks", rack); err != nil {
			return err
		}
	}
	g.like.Weight, _ = placement.ScoreOf(*g.Weight) // check reports what is wrong
	if g.like.Labels, err = placement.LabelsOf(g.Labels); err != nil {
		return fmt.Errorf("labels: %w", err)
	}
	if g.like.Resources, err = resourcesOf(g.Resources); err != nil {
		return fmt.Errorf("resources: %w", err)
	}
	if g.like.LoadCapacity, err = placement.AmountOf(float64(g.LoadCapacity)); err != nil {
		return fmt.Errorf("load_capacity: %w", err)
	}
	return nil
}

func resourcesOf(amounts map[string]Amount) (placement.Resources, error) {
	numbers := make(map[string]float64, len(amounts))
	for _, name := range slices.Sorted(maps.Keys(amounts)) {
		numbers[name] = float64(amounts[name])
	}
	return placement.ResourcesOf(numbers)
}

func (g *ChainGroup) check(names map[string]bool, cluster *condition.Cluster) error {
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
		g.Load.checkLoad("load"),
	); err != nil {
		return err
	}
	if err := g.readConditions(cluster); err != nil {
		return err
	}
	if _, err := resourcesOf(g.Spec.Uses); err != nil {
		return fmt.Errorf("spec.uses: %w", err)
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

// checkLoad checks a distribution of measured loads, which may be nil.
func (d *Distribution) checkLoad(key string) problem {
	if d == nil {
		return problem{}
	}
	if p := d.check(key, 1); p.found {
		return p
	}
	switch {
	case d.Zipf != nil:
		return outside(key, float64(d.Zipf.Max), 0, loadMax)
	case d.Uniform != nil:
		return outside(key, float64(d.Uniform[1]), 0, loadMax)
	}
	return outside(key, float64(*d.Fixed), 0, loadMax)
}

// spec returns the spec of a chain of the group with that size and weight.
func (g *ChainGroup) spec(size, weight float64) placement.Spec {
	w := &g.Spec
	labels, _ := placement.LabelsOf(w.Labels) // Normalize reports what is wrong
	uses, _ := resourcesOf(w.Uses)            // check does
	s := placement.Spec{
		Desired: g.Desired, MinReady: w.MinReady, SizeBytes: int64(size),
		Weight: max(int64(weight*float64(placement.ScoreOne)), 1),
		Labels: labels, Policy: placement.Policy(w.Policy), Floor: w.Floor, Gap: w.Gap,
		Require: g.conditions.Require, Prefer: g.conditions.Prefer, Spread: placement.Spread(w.Spread), MaxPerZone: w.MaxPerZone,
		AntiAffinity: g.conditions.AntiAffinity, Colocate: g.conditions.Colocate,
		Owned: w.Owned, Uses: uses, Isolate: placement.Isolation(w.Isolate),
	}
	if w.Cooldown != nil {
		s.Cooldown = &w.Cooldown.Duration
	}
	if w.RepairDelay != nil {
		s.RepairDelay = &w.RepairDelay.Duration
	}
	return s
}

// Duration is a span of time: "90s", "1h30m", "2 days".
type Duration struct{ time.Duration }

// UnmarshalText implements encoding.TextUnmarshaler.
func (d *Duration) UnmarshalText(text []byte) (err error) {
	if d.Duration, err = units.ParseDuration(string(text)); err == nil && d.Duration < 0 {
		return fmt.Errorf("%.40q is negative", text)
	}
	return err
}

// Amount is a number, or a size with a unit: 4096, "100MB", "1.5GiB".
type Amount float64

// UnmarshalText implements encoding.TextUnmarshaler.
func (a *Amount) UnmarshalText(text []byte) error {
	value, ok := simcluster.ParseAmount(yamlfile.Decimal(string(text)))
	if !ok {
		return fmt.Errorf("want %s, got %.40q", kindName(reflect.TypeFor[Amount]()), text)
	}
	*a = Amount(value)
	return nil
}

// Rate is a number of bytes per second: 4096, "100MB", "100 MB/s".
type Rate float64

// UnmarshalText implements [encoding.TextUnmarshaler].
func (r *Rate) UnmarshalText(text []byte) error {
	if err := (*Amount)(r).UnmarshalText(text); err == nil || !strings.HasSuffix(string(text), "s") {
		return err
	}
	n, err := units.ParseRate(string(text))
	*r = Rate(n)
	return err
}

// override returns cfg with some keys of the replicated configuration changed. The
// keys are the API's: the names of the fields in snake case.
func override(cfg placement.Config, keys map[string]any) (placement.Config, error) {
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		f := simcluster.Field(&cfg, key)
		if !f.IsValid() {
			return cfg, fmt.Errorf("%s: no such key of the configuration%s", key, near.Hint(key, near.Keys[api.Config]()))
		}
		text, isText := keys[key].(string)
		switch {
		case isText && key == "move_bandwidth":
			var r Rate
			if err := r.UnmarshalText([]byte(text)); err != nil {
				return cfg, fmt.Errorf("%s: %w", key, err)
			}
			f.SetInt(int64(r))
		case key == "balance_resources":
			names, ok := joined(keys[key])
			if !ok {
				return cfg, fmt.Errorf("%s: %v is not a list of names such as [load, bytes]", key, keys[key])
			}
			cfg.BalanceResources = names
		case key == "return_ban_cooldowns":
			length, err := placement.ParseBanLength(fmt.Sprint(keys[key]))
			if err != nil {
				return cfg, err
			}
			cfg.ReturnBanCooldowns = length
		case key == "load_half_life":
			halfLife, err := placement.ParseHalfLife(fmt.Sprint(keys[key]))
			if err != nil {
				return cfg, err
			}
			cfg.LoadHalfLife = halfLife
		case !simcluster.Set(f, keys[key]):
			return cfg, fmt.Errorf("%s: %v is not %s", key, keys[key], kindName(f.Type()))
		}
	}
	return cfg, cfg.Validate()
}

// joined returns a list of names joined by commas. Text is taken as it is.
func joined(value any) (names string, ok bool) {
	list, ok := value.([]any)
	if !ok {
		names, ok = value.(string)
		return names, ok
	}
	texts := make([]string, len(list))
	for i, item := range list {
		if texts[i], _ = item.(string); texts[i] == "" {
			return "", false
		}
	}
	return strings.Join(texts, ","), true
}
