package main

import (
	"fmt"
	"io"
	"slices"
	"text/tabwriter"
	"time"
)

// A result is what a run has measured.
type result struct {
	System                   string
	Faults                   int // from which all tenants recovered
	Confirmed, Lost, Doubled int // writes
	Stuck                    int // times that a tenant got no new primary before the fault was healed
	// Gaps has, by fault, the longest time without a confirmed write for each tenant that lost its primary.
	Gaps             map[string][]time.Duration
	Manager, Servers footprint // before the first fault
}

type footprint struct {
	Processes int
	Bytes     int64
}

// printTable prints a column for each result, and for two of them the first divided by the second.
func printTable(out io.Writer, store string, results []result) {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	defer func() { _ = w.Flush() }()
	fmt.Fprint(w, store)
	for _, r := range results {
		fmt.Fprint(w, "\t", r.System)
	}
	if len(results) == 2 {
		fmt.Fprint(w, "\tratio")
	}
	fmt.Fprintln(w)
	// A negative value was not measured.
	row := func(title, format string, value func(result) float64) {
		fmt.Fprint(w, title)
		for _, r := range results {
			if v := value(r); v < 0 {
				fmt.Fprint(w, "\t-")
			} else {
				fmt.Fprintf(w, "\t"+format, v)
			}
		}
		if len(results) == 2 {
			if ours, theirs := value(results[0]), value(results[1]); ours >= 0 && theirs > 0 {
				fmt.Fprintf(w, "\t%.2f", ours/theirs)
			} else {
				fmt.Fprint(w, "\t-")
			}
		}
		fmt.Fprintln(w)
	}
	count := func(title string, value func(result) int) {
		row(title, "%.0f", func(r result) float64 { return float64(value(r)) })
	}
	count("faults", func(r result) int { return r.Faults })
	count("writes confirmed", func(r result) int { return r.Confirmed })
	count("  and lost", func(r result) int { return r.Lost })
	count("  by two primaries at once", func(r result) int { return r.Doubled })
	count("failovers that did not happen", func(r result) int { return r.Stuck })
	for _, f := range allFaults() {
		if slices.ContainsFunc(results, func(r result) bool { return len(r.Gaps[f.name]) > 0 }) {
			row("no primary, "+f.name+": median", "%.2f s", func(r result) float64 { return quantile(r.Gaps[f.name], 0.5) })
			row("  worst", "%.2f s", func(r result) float64 { return quantile(r.Gaps[f.name], 1) })
		}
	}
	count("processes of the manager", func(r result) int { return r.Manager.Processes })
	count("  of the servers", func(r result) int { return r.Servers.Processes })
	row("memory (PSS) of the manager", "%.0f MiB", func(r result) float64 { return float64(r.Manager.Bytes) / (1 << 20) })
	row("  of the servers", "%.0f MiB", func(r result) float64 { return float64(r.Servers.Bytes) / (1 << 20) })
}

// quantile returns seconds, or -1 if there are no gaps.
func quantile(gaps []time.Duration, q float64) float64 {
	if len(gaps) == 0 {
		return -1
	}
	return slices.Sorted(slices.Values(gaps))[min(int(q*float64(len(gaps))), len(gaps)-1)].Seconds()
}
