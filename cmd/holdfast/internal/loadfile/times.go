package loadfile

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/text/units"
	"github.com/holdfast-cluster/holdfast/placement"
)

// lengthMax is the longest time that a file may cover, as for a scenario.
const lengthMax = 10 * placement.DurationMax

// Numbers in these ranges are Unix times of the years 2001 to 2286. Smaller ones count steps.
const (
	unixSecondsMin, unixSecondsMax = 1e9, 1e10
	unixMillisMin, unixMillisMax   = 1e12, 1e13
)

var errTooLong = errors.New("the steps take more than ten years")

// isTimeColumn reports whether name is a usual name of a column of times.
func isTimeColumn(name string) bool {
	first, _, _ := strings.Cut(strings.Trim(strings.ToLower(name), "_@"), " ")
	return slices.Contains([]string{"time", "timestamp", "ts", "date", "datetime", "step", "minute"}, first)
}

// isTime reports whether a cell is a time, and cannot be a load. That includes a date such as
// 01/02/2026, which timeOf refuses.
func isTime(c cell) bool {
	_, err := timeOf(c.Text)
	return isWord(c) && (err == nil || strings.Count(c.Text, "/") == 2 && c.Text[0] <= '9')
}

// timeOf parses a date, a time of day, a Unix time, or a duration since some start.
func timeOf(text string) (time.Time, error) {
	// Only differences matter. At this instant, all times of day fall on one day, and all dates in one year.
	now := time.Date(2001, 12, 31, 23, 58, 59, 0, time.UTC)
	n, _ := units.ParseNumber(text)
	switch {
	case n >= unixSecondsMin && n < unixSecondsMax:
		return time.UnixMilli(int64(n * 1000)), nil
	case n >= unixMillisMin && n < unixMillisMax:
		return time.UnixMilli(int64(n)), nil
	}
	if d, err := units.ParseDuration(text); err == nil {
		return now.Add(d), nil
	}
	return units.ParseTime(text, now)
}

// times returns when each step begins, and when the last one ends.
func times(stamps []cell, steps int, every time.Duration) ([]time.Duration, error) {
	if stamps != nil && !slices.ContainsFunc(stamps, isCount) || slices.ContainsFunc(stamps, isWord) {
		return fromStamps(stamps, every)
	}
	switch {
	case every == 0:
		return nil, errors.New("the file has no times; give the length of a step, such as every: 5m")
	case every > lengthMax/time.Duration(steps):
		return nil, errTooLong
	}
	list := make([]time.Duration, steps+1)
	for i := range list {
		list[i] = time.Duration(i) * every
	}
	return list, checkCounts(stamps, every)
}

// isCount reports whether a cell is a number that is too small for a Unix time.
func isCount(c cell) bool {
	n, err := units.ParseNumber(c.Text)
	return err == nil && n < unixSecondsMin
}

// checkCounts checks that numbers in place of times count the steps, or their seconds or minutes.
func checkCounts(stamps []cell, every time.Duration) error {
	rises := []float64{1, every.Seconds(), every.Minutes()}
	var before float64
	for i, c := range stamps {
		n, err := units.ParseNumber(c.Text)
		if err != nil {
			return c.Errorf("%w", err)
		}
		if i > 0 {
			if !slices.Contains(rises, n-before) {
				return c.Errorf("%s is not one step of %s after %s; write times with a unit, and leave out every",
					c.Text, units.FormatDurationExact(every), stamps[i-1].Text)
			}
			rises = []float64{n - before}
		}
		before = n
	}
	return nil
}

// fromStamps is times for a file that has times. The last step is as long as the one before it.
func fromStamps(stamps []cell, every time.Duration) ([]time.Duration, error) {
	var list []time.Duration
	var start time.Time
	step := every
	for i, c := range stamps {
		at, err := timeOf(c.Text)
		if err != nil {
			return nil, c.Errorf("%w", err)
		}
		if i == 0 {
			start = at
		} else {
			step = at.Sub(start.Add(list[i-1]))
		}
		switch {
		case i > 0 && step < time.Second:
			return nil, c.Errorf("%s is not at least 1s after %s; put the oldest first", c.Text, stamps[i-1].Text)
		case at.Sub(start) > lengthMax-step:
			return nil, c.Errorf("%w", errTooLong)
		case every != 0 && step != every:
			return nil, c.Errorf("%s is %s after the time before it, but every is %s; leave out every to use the times",
				c.Text, units.FormatDurationExact(step), units.FormatDurationExact(every))
		}
		list = append(list, at.Sub(start))
	}
	if step == 0 {
		return nil, stamps[0].Errorf("this is the only time; give the length of its step, such as every: 5m")
	}
	return append(list, list[len(list)-1]+step), nil
}
