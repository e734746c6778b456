package compat

import (
	"context"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"
)

var (
	typeLine   = regexp.MustCompile(`^# TYPE (holdfast_\w+) (\w+)`)
	labelValue = regexp.MustCompile(`(\w+)="([^"]*)"`)
)

// addMetrics adds the metrics of a node, once it has the awaited series.
func (f facts) addMetrics(ctx context.Context, n *node, awaited []string) error {
	var text string
	for range 300 { // if the metric is gone, the comparison reports it
		body, err := n.send(ctx, http.MethodGet, "/metrics", "")
		if err != nil {
			return err
		}
		text = string(body)
		if !slices.ContainsFunc(awaited, func(series string) bool { return !strings.Contains(text, series) }) {
			break
		}
		time.Sleep(100 * time.Millisecond)
	}
	name, kind := "", ""
	for line := range strings.Lines(text) {
		if m := typeLine.FindStringSubmatch(line); m != nil {
			name, kind = m[1], m[2]
			f["metric "+name] = kind
		} else if strings.HasPrefix(line, "holdfast_") {
			f.addSeries(name, kind, line)
		}
	}
	return nil
}

// addSeries adds the labels of a series. A new label is a change too, because queries match series
// by all their labels. Values are added where they do not depend on the run or the build: for
// gauges, and for the buckets of histograms.
func (f facts) addSeries(name, kind, line string) {
	varies := name == "holdfast_build_info" || name == "holdfast_findings"
	labels := map[string]bool{}
	for _, m := range labelValue.FindAllStringSubmatch(line, -1) {
		if m[1] == "le" || (kind == "gauge" && !varies) {
			f["metric "+name+"{"+m[0]+"}"] = ""
		}
		labels[m[1]] = true
	}
	delete(labels, "le")
	f["metric "+name+" labels"] = strings.Join(slices.Sorted(maps.Keys(labels)), ",")
}
