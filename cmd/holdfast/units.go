package main

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/findings"
)

// parseBytes parses a number of bytes, such as 500GiB, 1.5TB or 4096.
func parseBytes(s string) (int64, error) {
	digits := strings.TrimRight(s, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ ")
	unit, known := unitOf(strings.TrimSpace(s[len(digits):]))
	n, err := strconv.ParseFloat(digits, 64)
	if err != nil || !known || math.IsNaN(n) || n < 0 || n*unit >= math.MaxInt64 {
		return 0, fmt.Errorf("%q is not a number of bytes, such as 500GiB, 20GB or 4096", s)
	}
	return int64(math.Round(n * unit)), nil
}

// bytesValue is the value of a flag for a number of bytes. 0 is shown as nothing.
type bytesValue int64

// Set implements pflag.Value.
func (b *bytesValue) Set(s string) error {
	n, err := parseBytes(s)
	*b = bytesValue(n)
	return err
}

// String implements pflag.Value.
func (b *bytesValue) String() string {
	if *b == 0 {
		return ""
	}
	return strings.Replace(strings.Replace(formatBytes(int64(*b)), ".0 ", " ", 1), " ", "", 1)
}

// Type implements pflag.Value.
func (b *bytesValue) Type() string { return "bytes" }

// unitOf returns the number of bytes in a unit: KiB is 1024, kB is 1000.
func unitOf(name string) (float64, bool) {
	name = strings.TrimSuffix(strings.ToLower(name), "b")
	if name == "" {
		return 1, true
	}
	power := strings.IndexByte("kmgtpe", name[0]) + 1
	switch {
	case power == 0:
		return 0, false
	case len(name) == 1:
		return math.Pow(1000, float64(power)), true
	}
	return math.Pow(1024, float64(power)), name[1:] == "i"
}

// formatBytes formats a number of bytes with about three digits.
func formatBytes(n int64) string { return findings.Bytes(n) }

// formatSpan formats a duration; short ones are more precise.
func formatSpan(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d >= 2*day:
		return fmt.Sprintf("%dd", d/day)
	case d >= time.Hour:
		d = d.Round(time.Minute)
	case d >= 10*time.Second:
		d = d.Round(time.Second)
	case d >= time.Second:
		d = d.Round(100 * time.Millisecond)
	default:
		d = d.Round(time.Millisecond)
	}
	s := d.String()
	if strings.HasSuffix(s, "m0s") {
		s = strings.TrimSuffix(s, "0s")
	}
	if strings.HasSuffix(s, "h0m") {
		s = strings.TrimSuffix(s, "0m")
	}
	return s
}

// formatAgo formats a time of the last day as "3m ago", and older ones as a date.
func formatAgo(t time.Time) string {
	age := time.Since(t)
	if age > 24*time.Hour || age < -time.Hour {
		return t.UTC().Format("2006-01-02 15:04")
	}
	return formatCoarse(age) + " ago"
}

// formatUntil formats a cluster time relative to now, which is 0 if unknown.
func formatUntil(t, now api.ClusterTime) string {
	switch {
	case t == 0 || now == 0:
		return "-"
	case t > now:
		return "in " + formatCoarse(time.Duration(t-now))
	}
	return formatCoarse(time.Duration(now-t)) + " ago"
}

// formatCoarse formats a duration in whole seconds, or minutes if it is long.
func formatCoarse(d time.Duration) string {
	if d > 2*time.Minute {
		return formatSpan(d.Round(time.Minute))
	}
	return formatSpan(max(d, 0).Round(time.Second))
}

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

// plural formats a number of things.
func plural(n int, one string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %ss", n, one)
}
