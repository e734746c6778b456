package scorefile

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/internal/text/plural"
)

// seriesOf returns the series in an answer of Prometheus.
func (r *reader) seriesOf(value json.RawMessage) ([]json.RawMessage, error) {
	var answer struct {
		Status, Error string
		Warnings      []string
		IsPartial     bool // of VictoriaMetrics; Thanos uses warnings
		Data          struct {
			ResultType string
			Result     json.RawMessage
		}
	}
	err := json.Unmarshal(value, &answer)
	switch {
	case answer.Status == "error":
		return nil, fmt.Errorf("the query has failed: %.300s", answer.Error)
	case err != nil, answer.Data.Result == nil:
		return nil, errors.New("expected a list of rows, or the answer of a Prometheus query at /api/v1/query")
	case answer.Data.ResultType != "vector":
		return nil, fmt.Errorf("the result of the query is a %.20s: %w", answer.Data.ResultType, errNoVector)
	}
	if answer.IsPartial {
		r.warn("the answer is partial, so nodes may be missing from the table")
	}
	for _, text := range answer.Warnings {
		r.warn("the answer may be partial; Prometheus warns: %.300s", text)
	}
	return listOf(answer.Data.Result)
}

var errNoVector = errors.New("use an instant query that has one value for each node")

// readSeries reads a series of an instant vector. The list that promtool prints has the same form.
func (r *reader) readSeries(item json.RawMessage) error {
	var series struct {
		Metric map[string]string
		Value  [2]any // the time, and the value as a string
	}
	err := json.Unmarshal(item, &series)
	labels, label := series.Metric, cmp.Or(r.nodeLabel, "node")
	place := "series " + formatLabels(labels)
	value, isSample := series.Value[1].(string)
	if err != nil || !isSample {
		return fmt.Errorf("%s has no single value: %w", place, errNoVector)
	}

	rec := &record{place: place, score: value, isSeries: true, isTarget: labels["instance"] != ""}
	rec.target = target{node: labels[label], zone: labels["zone"]}
	for _, name := range slices.Sorted(maps.Keys(labels)) {
		switch field := r.fieldOf(name); {
		case field == "node", field == "zone":
			rec.set(field, labels[name])
		case name == "tenant_id" && labels[name] == "default-tenant": // Thanos adds it to every series
		case name != "__name__" && name != "job" && name != "instance": // every scraped series has these
			r.addCell(rec, heading{kind: "label", name: name}, labels[name])
		}
	}
	if host, _, err := net.SplitHostPort(rec.node); err == nil && label == "instance" {
		rec.node = host
	}
	// Many series of a node also have its zone, so the zone counts only where there is no node.
	if rec.node != "" || r.nodeLabel != "" {
		rec.zone = ""
	}
	r.hasNodes = r.hasNodes || rec.node != ""
	r.records = append(r.records, rec)
	return nil
}

// dropNodeless leaves out the series that name no node, because Prometheus may scrape machines outside the
// cluster. If that leaves none, the label is wrong, and an empty table would hide the mistake.
// If other series name nodes, one with instance and zone is left out too: it describes one machine, not its zone.
func (r *reader) dropNodeless() error {
	var dropped []string
	r.records = slices.DeleteFunc(r.records, func(rec *record) bool {
		switch {
		case !rec.isSeries, rec.node != "":
		case rec.zone == "", rec.isTarget && r.hasNodes:
			dropped = append(dropped, rec.place)
			rec.isDropped = true
			return true
		case rec.isTarget:
			r.warn("series without the label node count for their whole zone; --node-label names another label")
		}
		return false
	})
	if len(dropped) == 0 {
		return nil
	}
	label := cmp.Or(r.nodeLabel, "node")
	if len(r.records) == 0 {
		return fmt.Errorf("%s has no label %s; name the label that has the node with --node-label", dropped[0], label)
	}
	r.warn("%s left out for lack of the label %s, such as %s",
		plural.Grouped(len(dropped), "series is", "series are"), label, dropped[0])
	return nil
}

// addSample is add for a series. Its errors say how to change the query.
func (r *reader) addSample(rec *record) error {
	if rec.score == "NaN" { // as from 0/0, for a node without requests
		r.warn("%s is NaN, so it gives no row", rec.place)
		return nil
	}
	err := r.add(rec)
	switch {
	case errors.Is(err, errTwoScores):
		return fmt.Errorf("%w; combine them, as in min by (%s) (QUERY)", err, cmp.Or(r.nodeLabel, "node"))
	case errors.Is(err, errRange):
		return fmt.Errorf("%w; scale the values, or use clamp(QUERY, 0, 1)", err)
	}
	return err
}

// formatLabels returns the labels of a series as Prometheus writes them, shortened if they are long.
func formatLabels(labels map[string]string) string {
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(labels)) {
		if name != "__name__" {
			pairs = append(pairs, fmt.Sprintf("%s=%q", name, labels[name]))
		}
	}
	return fmt.Sprintf("%.80s{%.200s}", labels["__name__"], strings.Join(pairs, ","))
}
