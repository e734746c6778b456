package units

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// Day is 24 hours, also when clocks change.
const Day = 24 * time.Hour

// A hintError says how to write a duration that was understood, but is refused.
type hintError string

// Error implements error.
func (e hintError) Error() string { return string(e) }

// ParseDuration parses a duration: all that [time.ParseDuration] does, and 1d, 5 min, 1h 30m,
// 2 weeks, 1,5 h, 01:30:00 and PT5M. It may be negative. Only 0 needs no unit.
func ParseDuration(text string) (time.Duration, error) { return Typed.ParseDuration(text) }

// ParseDuration is like the function [ParseDuration].
func (n Notation) ParseDuration(text string) (time.Duration, error) {
	s := strings.TrimSpace(text)
	if d, err := time.ParseDuration(s); err == nil && (n == Typed || !strings.Contains(s, ".")) {
		return d, nil
	}
	s, negative := strings.CutPrefix(s, "-")
	d, err := n.sum(asTerms(s))
	if hint, ok := errors.AsType[hintError](err); ok {
		return 0, fmt.Errorf("%.40q is not a duration: %w", text, hint)
	} else if err != nil {
		return 0, refuse(text, "a duration such as 90s, 5m or 1d", err)
	}
	if negative {
		d = -d
	}
	return d, nil
}

// asTerms rewrites h:mm:ss, PowerShell's d.hh:mm:ss and ISO 8601 as numbers with units.
func asTerms(s string) string {
	if parts := strings.Split(s, ":"); len(parts) == 3 && len(parts[1]) == 2 && parts[1] < "60" && parts[2] < "60" {
		return strings.Replace(parts[0], ".", "d", 1) + "h" + parts[1] + "m" + parts[2] + "s"
	}
	if iso, ok := strings.CutPrefix(strings.ToUpper(s), "P"); ok {
		date, clock, _ := strings.Cut(iso, "T")
		return strings.ReplaceAll(date, "M", "months") + strings.ToLower(clock)
	}
	return s
}

// sum adds up numbers with units.
func (n Notation) sum(s string) (time.Duration, error) {
	switch {
	case strings.Count(s, ":") == 1:
		return 0, hintError("it may be hours or minutes; write 1h30m or 1:30:00")
	case strings.HasSuffix(s, "M") && strings.IndexFunc(s, unicode.IsLetter) == len(s)-1 && len(s) > 1:
		return 0, hintError("M may be minutes or months; write 5m or 30d")
	}
	var total time.Duration
	for first := true; first || s != ""; first = false {
		digits, rest := cutNumber(s)
		s = strings.TrimLeftFunc(rest, unicode.IsLetter)
		f, err := n.float(digits)
		if err != nil {
			return 0, err
		}
		if first && f == 0 && rest == "" {
			return 0, nil
		}
		unit, err := durationOf(strings.ToLower(rest[:len(rest)-len(s)]))
		if err != nil {
			return 0, err
		}
		term, err := round(f * float64(unit))
		switch {
		case f < 0:
			return 0, errSyntax
		case err != nil || time.Duration(term) > math.MaxInt64-total:
			return 0, strconv.ErrRange
		}
		total += time.Duration(term)
		if s == "." || strings.HasPrefix(s, ". ") { // 5 min.
			s = s[1:]
		}
		s = strings.TrimPrefix(strings.TrimSpace(strings.TrimPrefix(s, ", ")), "and ")
	}
	return total, nil
}

// durationOf returns the length of a unit.
func durationOf(name string) (time.Duration, error) {
	switch name {
	case "ns", "nanosecond", "nanoseconds":
		return time.Nanosecond, nil
	case "us", "\u00b5s", "\u03bcs", "microsecond", "microseconds":
		return time.Microsecond, nil
	case "ms", "msec", "msecs", "millisecond", "milliseconds":
		return time.Millisecond, nil
	case "s", "sec", "secs", "second", "seconds":
		return time.Second, nil
	case "m", "min", "mins", "minute", "minutes":
		return time.Minute, nil
	case "h", "hr", "hrs", "hour", "hours":
		return time.Hour, nil
	case "d", "day", "days":
		return Day, nil
	case "w", "wk", "wks", "week", "weeks":
		return 7 * Day, nil
	case "mo", "month", "months", "y", "yr", "yrs", "year", "years":
		return 0, hintError("months and years differ in length; write days, such as 30d")
	case "":
		return 0, hintError("a unit is missing; write 90s, 5m or 1d")
	}
	return 0, errSyntax
}

// FormatDuration formats a duration for a table; short ones are more precise.
func FormatDuration(d time.Duration) string {
	switch {
	case d >= 2*Day:
		return fmt.Sprintf("%dd", d/Day)
	case d >= time.Hour:
		d = d.Round(time.Minute)
	case d >= 10*time.Second:
		d = d.Round(time.Second)
	case d >= time.Second:
		d = d.Round(100 * time.Millisecond)
	default:
		d = d.Round(time.Millisecond)
	}
	return FormatDurationExact(d)
}

// FormatDurationRough is like [FormatDuration], but has only whole minutes above two minutes, and
// no days.
func FormatDurationRough(d time.Duration) string {
	if d > 2*time.Minute {
		return FormatDurationExact(d.Round(time.Minute))
	}
	return FormatDuration(d)
}

// FormatDurationExact is like [time.Duration.String], without the units that are zero: 2h, 1m30s.
func FormatDurationExact(d time.Duration) string {
	return strings.Replace(strings.Replace(d.String(), "m0s", "m", 1), "h0m", "h", 1)
}

// FormatDurationWords formats a duration for a sentence: 45 s, 5 min, 2 h 30 min, 3 days.
func FormatDurationWords(d time.Duration) string {
	s := int(d.Round(time.Second).Seconds())
	switch {
	case s < 90:
		return fmt.Sprintf("%d s", s)
	case s < 3600:
		return fmt.Sprintf("%d min", (s+30)/60)
	case s < 48*3600:
		return fmt.Sprintf("%d h %d min", s/3600, s%3600/60)
	}
	return fmt.Sprintf("%d days", (s+12*3600)/(24*3600))
}
