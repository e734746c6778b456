package main

import (
	"fmt"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
)

// formatBytes formats a number of bytes with about three digits.
func formatBytes(n int64) string { return units.FormatSize(n) }

// formatSpan formats a duration; short ones are more precise.
func formatSpan(d time.Duration) string { return units.FormatDuration(d) }

// formatAgo formats a time of the last day as "3m ago", and older ones as a date.
func formatAgo(t time.Time) string { return units.FormatAgo(t, time.Now()) }

// formatUntil formats a cluster time relative to now, which is 0 if unknown.
func formatUntil(t, now api.ClusterTime) string {
	switch {
	case t == 0 || now == 0:
		return "-"
	case t > now && time.Duration(t-now) < time.Hour:
		return "in " + formatSpan(time.Duration(t-now).Round(time.Second))
	case t > now:
		return "in " + formatCoarse(time.Duration(t-now))
	}
	return formatCoarse(time.Duration(now-t)) + " ago"
}

// formatCoarse formats a duration in whole seconds, or minutes if it is long.
func formatCoarse(d time.Duration) string { return units.FormatAge(d) }

// formatScore formats a score, or returns a dash for nil.
func formatScore(s *float64) string {
	if s == nil {
		return "-"
	}
	return fmt.Sprintf("%.3f", *s)
}

// dash returns s, or a dash if it is empty.
func dash[T ~string](s T) string {
	if s == "" {
		return "-"
	}
	return string(s)
}

// inParentheses returns " (detail)", or nothing for an empty detail.
func inParentheses(detail string) string {
	if detail == "" {
		return ""
	}
	return " (" + detail + ")"
}

// list joins names, or returns a dash for none.
func list(names []string) string { return dash(strings.Join(names, ", ")) }
