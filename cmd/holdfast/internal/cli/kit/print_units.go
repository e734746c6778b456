package kit

import (
	"fmt"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
)

// FormatBytes formats a number of bytes with about three digits.
func FormatBytes(n int64) string { return units.FormatSize(n) }

// FormatSpan formats a duration; short ones are more precise.
func FormatSpan(d time.Duration) string { return units.FormatDuration(d) }

// FormatAgo formats a time of the last day as "3m ago", and older ones as a date.
func FormatAgo(t time.Time) string { return units.FormatAgo(t, time.Now()) }

// FormatUntil formats a cluster time relative to now, which is 0 if unknown.
func FormatUntil(t, now api.ClusterTime) string {
	switch {
	case t == 0 || now == 0:
		return "-"
	case t > now && time.Duration(t-now) < time.Hour:
		return "in " + FormatSpan(time.Duration(t-now).Round(time.Second))
	case t > now:
		return "in " + FormatCoarse(time.Duration(t-now))
	}
	return FormatCoarse(time.Duration(now-t)) + " ago"
}

// FormatCoarse formats a duration in whole seconds, or minutes if it is long.
func FormatCoarse(d time.Duration) string { return units.FormatAge(d) }

// Dash returns s, or a dash if it is empty.
func Dash[T ~string](s T) string {
	if s == "" {
		return "-"
	}
	return string(s)
}

// List joins names, or returns a dash for none.
func List(names []string) string { return Dash(strings.Join(names, ", ")) }

// FormatNumber formats a number with at least three digits, or returns "" for 0.
func FormatNumber(x float64) string {
	switch {
	case x == 0:
		return ""
	case x >= 100:
		return fmt.Sprintf("%.0f", x)
	}
	return fmt.Sprintf("%.3g", x)
}
