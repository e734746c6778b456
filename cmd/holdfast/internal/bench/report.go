package bench

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"time"
)

// Unit is the unit of a figure.
type Unit string

// Units of figures.
const (
	Seconds   Unit = "s"
	Bytes     Unit = "B"
	PerSecond Unit = "/s"
	BytesRate Unit = "B/s"
	Count     Unit = ""
)

// Goal says whether the limit of a figure is an upper or a lower one.
type Goal string

// Goals. A figure without one is for information.
const (
	NoGoal  Goal = ""
	AtMost  Goal = "at most"
	AtLeast Goal = "at least"
)

// Figure is a measured value, with a limit or baseline.
type Figure struct {
	Key   string // key in JSON
	What  string // title in the table
	Value float64
	Unit  Unit

	Goal    Goal
	Limit   float64 // limit or baseline, in the same unit; 0 without a Goal = none
	Reach   float64 // fraction of Limit that is the goal; 0 = 1
	Against string  // what Limit is; "" = a fixed limit
}

// Ratio returns Value/Limit, or NaN without a limit.
func (f Figure) Ratio() float64 {
	if f.Limit == 0 {
		return math.NaN()
	}
	return f.Value / f.Limit
}

// OK reports whether the figure meets its goal.
func (f Figure) OK() bool {
	reach := f.Reach
	if reach == 0 {
		reach = 1
	}
	switch f.Goal {
	case AtMost:
		return f.Value <= f.Limit*reach
	case AtLeast:
		return f.Value >= f.Limit*reach
	case NoGoal:
	}
	return true
}

// Report is the result of a benchmark.
type Report struct {
	Figures []Figure
	Notes   []string // how the figures were measured
	Broken  error    // a guarantee that did not hold; unlike a missed goal, it fails the benchmark
}

func (r *Report) add(figures ...Figure) { r.Figures = append(r.Figures, figures...) }

func (r *Report) note(format string, args ...any) {
	r.Notes = append(r.Notes, fmt.Sprintf(format, args...))
}

// Value returns the value of a key, or NaN if the report does not have it.
func (r *Report) Value(key string) float64 {
	for _, f := range r.Figures {
		if f.Key == key {
			return f.Value
		}
	}
	return math.NaN()
}

// JSON returns the figures as a flat object. The ratio of a figure with a limit follows it,
// with the suffix _ratio.
func (r *Report) JSON() ([]byte, error) {
	var out bytes.Buffer
	put := func(key string, value float64) error {
		name, err := json.Marshal(key)
		if err != nil {
			return err
		}
		number, err := json.Marshal(value)
		if err != nil {
			return fmt.Errorf("figure %s: %w", key, err)
		}
		if out.Len() > 1 {
			out.WriteByte(',')
		}
		out.Write(name)
		out.WriteByte(':')
		out.Write(number)
		return nil
	}
	out.WriteByte('{')
	for _, f := range r.Figures {
		if err := put(f.Key, f.Value); err != nil {
			return nil, err
		}
		if f.Limit == 0 {
			continue
		}
		if err := put(f.Key+"_ratio", f.Ratio()); err != nil {
			return nil, err
		}
	}
	out.WriteByte('}')
	return out.Bytes(), nil
}

// WriteTable writes one line per figure with tab-separated cells, and then the notes.
func (r *Report) WriteTable(w io.Writer) {
	fmt.Fprintln(w, "WHAT\tMEASURED\tRATIO\tLIMIT OR RIVAL")
	for _, f := range r.Figures {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s%s\n", f.What, f.Unit.format(f.Value), f.ratio(), f.verdict(), f.limit())
	}
	for _, n := range r.Notes {
		fmt.Fprintln(w, "\n"+n)
	}
}

func (f Figure) limit() string {
	if f.Limit == 0 && f.Goal == NoGoal {
		return "-"
	}
	s := f.Unit.format(f.Limit)
	if f.Against != "" {
		s += " " + f.Against
	}
	switch {
	case f.Goal == NoGoal:
		return s
	case f.Reach != 0:
		return fmt.Sprintf("%s %.0f%% of %s", f.Goal, 100*f.Reach, s)
	}
	return string(f.Goal) + " " + s
}

func (f Figure) ratio() string {
	if f.Limit == 0 {
		return "-"
	}
	return fmt.Sprintf("%.3g", f.Ratio())
}

func (f Figure) verdict() string {
	switch {
	case f.Goal == NoGoal:
		return ""
	case f.OK():
		return "ok: "
	case f.Goal == AtLeast:
		return "too low: "
	}
	return "too high: "
}

// format returns a value with its unit.
func (u Unit) format(v float64) string {
	switch u {
	case Seconds:
		return time.Duration(v * float64(time.Second)).Round(precision(v)).String()
	case Bytes:
		return scaled(v, 1024, " B", " KiB", " MiB", " GiB", " TiB", " PiB")
	case BytesRate:
		return scaled(v, 1000, " B/s", " kB/s", " MB/s", " GB/s")
	case PerSecond:
		return scaled(v, 1000, " /s", " k/s", " M/s")
	case Count:
		if v >= 1000 {
			return fmt.Sprintf("%.0f", v)
		}
	}
	return fmt.Sprintf("%.4g", v)
}

// precision returns the unit to which a duration is rounded so that it has about three digits.
func precision(seconds float64) time.Duration {
	d := time.Duration(seconds * float64(time.Second))
	p := time.Nanosecond
	for d >= 1000 {
		d, p = d/10, p*10
	}
	return p
}

func scaled(v, step float64, units ...string) string {
	i := 0
	for ; v >= 999.5 && i < len(units)-1; i++ { // more would be printed as 1e+03
		v /= step
	}
	return fmt.Sprintf("%.3g%s", v, units[i])
}
