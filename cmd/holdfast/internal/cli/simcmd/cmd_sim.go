package simcmd

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/simulator"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
	"github.com/holdfast-cluster/holdfast/internal/text/yamlfile"
)

// SimCommand returns the command `holdfast sim`.
func SimCommand(p *kit.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "sim [--scenario FILE] [--snapshot FILE]",
		Args:  kit.Arguments("sim"),
		Short: "Simulate how a cluster would rebalance and repair itself",
		Long: `Simulates a scenario (nodes, chains and events, as YAML) with the real scheduler and state machine,
but in virtual time. It shows how many copies move, how long that takes, and what each node holds in
the end. No cluster is needed. The same scenario and seed give the same result.

With "loads: {file: day.csv, every: 5m}", a scenario replays measured loads from a CSV file. sim
then shows the moves, the bytes and the busiest node beside those of a run without the rebalancer.
The file has a column for each chain, a row for each chain, or a row for each sample.

With --snapshot it starts from a real cluster, as "holdfast snapshot save" has saved it. A scenario
may then add events, config and a duration. docs/reference/scenarios.md describes scenarios and
results.`,
		Example: `  holdfast sim --scenario examples/scenarios/racks.yaml
  holdfast sim --scenario join-one.yaml --seed 7 -o svg > join-one.svg
  holdfast sim --scenario join-one.yaml -o json | jq .moves
  holdfast sim --snapshot monday.snap
  echo 'events: [{at: 1m, lose: {zone: a}}]' | holdfast sim --snapshot monday.snap --scenario -`,
	}
	f := cmd.Flags()
	path := f.String("scenario", "", "`FILE` with the scenario; - is standard input")
	snapshot := f.String("snapshot", "", "`FILE` with the state of a cluster to start from")
	allNodes := f.Bool("all-nodes", false, fmt.Sprintf("list every node, even if there are more than %d", simNodesMax))
	seed := f.Uint64("seed", 0, "`NUMBER` that all random numbers depend on (default: the scenario's)")
	output := f.StringP("output", "o", "table", "output `FORMAT`: table, json or svg (curves over time)")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if *output != "table" && *output != "json" && *output != "svg" {
			return kit.Usage("--output: %q is not table, json or svg", *output)
		}
		s, err := readScenario(p, *path, *snapshot)
		if err != nil {
			return err
		}
		if f.Changed("seed") {
			s.Seed = *seed
		}
		began := time.Now()
		r, err := simulator.Run(cmd.Context(), s)
		if err != nil {
			return fmt.Errorf("%s: %w", cmp.Or(*path, *snapshot), err)
		}
		switch *output {
		case "json":
			return json.NewEncoder(p.Stdout).Encode(r)
		case "svg":
			_, err := p.Stdout.Write(r.SVG())
			return err
		}
		took := time.Since(began)
		return p.Print(func(w io.Writer) {
			writeSim(w, r, took)
			writeSimLoads(w, r.Loads)
			writeSimNodes(w, r.PerNode, *allNodes)
		}, false)
	}
	return cmd
}

// readScenario reads a scenario, a snapshot, or both.
func readScenario(p *kit.Program, path, snapshot string) (*simulator.Scenario, error) {
	var data []byte
	var err error
	switch {
	case path == "-":
		data, err = yamlfile.ReadAll(p.Stdin)
	case path != "":
		data, err = yamlfile.ReadFile(path)
	case snapshot == "":
		return nil, kit.Usage("--scenario is missing; there are examples in examples/scenarios of the source, " +
			"or give --snapshot")
	}
	if err != nil {
		return nil, kit.Usage("--scenario: %w", err)
	}
	if bytes.HasPrefix(data, []byte("HOLDFAST-STATE")) {
		return nil, kit.Usage("--scenario: %s is a snapshot; give it with --snapshot", path)
	}
	files := filesBeside(path)
	parse := files.Parse
	if snapshot != "" {
		saved, err := readSimSnapshot(snapshot)
		if err != nil {
			return nil, kit.Usage("--snapshot: %w", err)
		}
		parse = func(data []byte) (*simulator.Scenario, error) { return files.ParseFrom(saved, data) }
	}
	s, err := parse(data)
	if err != nil {
		return nil, kit.Usage("--scenario: %s: %w", cmp.Or(path, snapshot), err)
	}
	return s, nil
}

func readSimSnapshot(name string) (*fsm.View, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if info, err := f.Stat(); err == nil && info.IsDir() {
		return nil, fmt.Errorf(`%s is a directory; give a file of "holdfast snapshot save"`, name)
	}
	saved, err := fsm.ReadSnapshot(f)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return saved, nil
}

// writeSim writes the summary.
func writeSim(w io.Writer, r *simulator.Result, took time.Duration) {
	last := r.Samples[len(r.Samples)-1]
	fmt.Fprintf(w, "scenario\t%s, seed %d\n", r.Name, r.Seed)
	for _, note := range r.Notes {
		fmt.Fprintf(w, "note\t%s\n", note)
	}
	fmt.Fprintf(w, "cluster\t%s, %s, %s\n",
		plural.Of(r.Nodes, "node"), plural.Of(r.Chains, "chain"), kit.Copies(&r.Copies))
	fmt.Fprintf(w, "simulated\t%s in %s (%.3g s per simulated hour)\n",
		kit.FormatSpan(seconds64(r.SimulatedSeconds)), kit.FormatSpan(took), took.Seconds()/r.SimulatedSeconds*3600)
	for _, e := range r.Events {
		fmt.Fprintf(w, "event\tat %s %s: %s until the next event; all copies there %s\n",
			kit.FormatSpan(seconds64(e.Seconds)), e.Name, plural.Of(e.Moves, "move"), after(e.RefillSeconds, "the event"))
	}
	fmt.Fprintf(w, "all copies there\t%s\n", after(r.RefillSeconds, "the last event"))
	fmt.Fprintf(w, "quiet\t%s\n", after(r.RestSeconds, "the last event"))
	fmt.Fprintf(w, "utilisation\tmax %.3f, min %.3f, standard deviation %.3f, relative to the mean\n", last.Max, last.Min, last.StdDev)
	fmt.Fprintf(w, "moves\t%d: %s; %s\n", r.Moves.Total, causeCounts(r.Moves), kit.FormatBytes(r.Bytes))
	fmt.Fprintf(w, "cancelled\t%d: %s\n", r.CalledOff.Total, causeCounts(r.CalledOff))
	fmt.Fprintf(w, "at worst\t%d below desired, %d unavailable, %s open\n", r.Peak.Under, r.Peak.Unavailable,
		plural.Of(r.Peak.Open, "move"))
	has := func(is func(n simulator.NodeResult) bool) bool { return slices.ContainsFunc(r.PerNode, is) }
	if r.Vacant > 0 || has(func(n simulator.NodeResult) bool { return n.Owned > 0 }) {
		fmt.Fprintf(w, "owners\t%s; %s without an owner in the end\n", plural.Of(r.HandOvers, "hand-over"),
			plural.Of(r.Vacant, "chain"))
	}
	if has(func(n simulator.NodeResult) bool { return n.Zone != "" }) {
		fmt.Fprintf(w, "sharing a zone\t%s with two or more copies in one\n", plural.Of(r.Sharing.Zone, "chain"))
	}
	if has(func(n simulator.NodeResult) bool { return n.Rack != "" }) {
		fmt.Fprintf(w, "sharing a rack\t%s with two or more copies in one\n", plural.Of(r.Sharing.Rack, "chain"))
	}
}

func seconds64(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

// after says how long after an event a condition was met, if at all.
func after(seconds *float64, event string) string {
	if seconds == nil {
		return "no"
	}
	return kit.FormatSpan(seconds64(*seconds)) + " after " + event
}

func causeCounts(c simulator.Counts) string {
	return kit.Counts([]kit.Count{
		{N: c.Balance, Name: "balance"},
		{N: c.Repair, Name: "repair"},
		{N: c.Drain, Name: "drain"},
		{N: c.Constraint, Name: "constraint"},
		{N: c.Forced, Name: "forced"},
	})
}
