package simulator

import (
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/loadfile"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
	"github.com/holdfast-cluster/holdfast/internal/text/yamlfile"
	"github.com/holdfast-cluster/holdfast/placement"
)

// LoadFile names a CSV file with the measured loads of chains over time.
type LoadFile struct {
	File  string   `json:"file"`
	Every Duration `json:"every"` // length of a step; default: as the times in the file say

	trace *loadfile.Trace
}

// Files opens the files that a scenario names.
type Files func(name string) (io.ReadCloser, error)

// readLoads reads the file of loads, if there is one, and derives the defaults that depend on it.
// The groups of chains must be valid.
func (s *Scenario) readLoads(open Files, file *yamlfile.Value) error {
	l := s.Loads
	if l == nil {
		return nil
	}
	chains, err := s.startChains()
	if err != nil {
		return err
	}
	if err := first(
		problem{l.File == "", "loads.file: give the path of a CSV file"},
		problem{l.Every.Duration != 0 && l.Every.Duration < time.Second, "loads.every: must be at least 1s"},
	); err != nil {
		return err
	}
	in, err := open(l.File)
	if err != nil {
		return fmt.Errorf("loads.file: %w", err)
	}
	defer in.Close()
	l.trace, err = loadfile.Read(in, chains, l.Every.Duration)
	if err != nil {
		return fmt.Errorf("loads.file: %s: %w", l.File, err)
	}
	length, steps := l.trace.Length(), len(l.trace.Loads)
	if !hasKey(file, "duration") {
		s.Duration.Duration = length
	}
	if !hasKey(file, "sample") { // at least one for each step, or a peak may be missed
		sample := min(s.Duration.Duration/400, length/time.Duration(steps))
		s.Sample.Duration = max(sample, s.Tick.Duration, s.Duration.Duration/100_000)
	}
	s.notes = append(s.notes, l.describe(len(chains), s.Duration.Duration))
	if t := l.trace; t.Tiny > 0 {
		s.notes = append(s.notes, fmt.Sprintf("%s has %s of %.2g or less; loads are rounded to thousandths, and those "+
			"below 0.0005 to 0, so use a smaller unit, such as millicores", l.File, plural.Of(t.Tiny, "load"), t.TinyMax))
	}
	return nil
}

func hasKey(file *yamlfile.Value, key string) bool {
	return slices.ContainsFunc(file.Fields, func(f yamlfile.Field) bool {
		return strings.EqualFold(f.Key, key) && !f.Value.Null()
	})
}

// describe says how the file was read, because its layout is inferred.
func (l *LoadFile) describe(chains int, duration time.Duration) string {
	t, matched := l.trace, "order"
	if t.ByName {
		matched = "name"
	}
	note := fmt.Sprintf("%s has %s in %s for %d of %s, matched by %s", l.File, plural.Of(len(t.Loads), "step"),
		units.FormatDurationExact(t.Length()), len(t.Chains), plural.Of(chains, "chain"), matched)
	if duration < t.Length() {
		note += "; the run ends after " + units.FormatDurationExact(duration)
	}
	return note
}

// startChains returns the chains at the start: by group and number, or those of a snapshot by id.
func (s *Scenario) startChains() ([]placement.ChainID, error) {
	var ids []placement.ChainID
	if s.snapshot != nil {
		s.snapshot.Chains.Ascend("", func(id placement.ChainID, _ *placement.Chain) bool {
			ids = append(ids, id)
			return true
		})
	}
	for _, g := range s.Chains {
		if len(ids)+g.Count > chainsMax {
			return nil, fmt.Errorf("chains: at most %d are allowed", chainsMax)
		}
		for i := range g.Count {
			ids = append(ids, chainID(g.Name, i))
		}
	}
	return ids, nil
}

// setLoadsOf sets the loads of one step of the file, if there is one.
func (w *world) setLoadsOf(step int) {
	if w.scenario.Loads == nil {
		return
	}
	t, v := w.scenario.Loads.trace, w.Machine.View()
	for i, load := range t.Loads[step] {
		if !math.IsNaN(load) && v.Chain(t.Chains[i]) != nil { // an event may have deleted it
			w.setLoad(t.Chains[i], load)
		}
	}
}

// beginReplay schedules the steps of the file after the first, which is part of the setup.
func (w *world) beginReplay() {
	if w.scenario.Loads != nil {
		w.measured.pending++
		w.replayLater(1)
	}
}

// replayLater schedules a step of the file, or its end.
func (w *world) replayLater(step int) {
	t := w.scenario.Loads.trace
	w.queue.add(w.start.Add(t.Times[step]), func() error {
		if step == len(t.Loads) {
			w.measured.pending--
			return nil
		}
		w.measured.active = w.Clock
		w.setLoadsOf(step)
		w.planBy(w.Clock)
		w.replayLater(step + 1)
		return nil
	})
}
