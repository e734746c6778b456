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
)

// seriesOf returns the series in an answer of Prometheus.
func (r *reader) seriesOf(value json.RawMessage) ([]json.RawMessage, error) {
	var answer struct {
		Status, Error string
		Warnings      []string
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
	for _, text := range answer.Warnings {
		r.warn("Prometheus warns: %.300s", text)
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

	texts := map[string]string{"chain": labels["chain"], "node": labels[label], "score": value}
	if host, _, err := net.SplitHostPort(labels[label]); err == nil && label == "instance" {
		texts["node"] = host
	}
	// Many series of a node also have its zone, so the zone counts only where there is no node.
	if texts["node"] == "" {
		if labels["zone"] == "" || r.nodeLabel != "" {
			return fmt.Errorf("%s has no label %s; name the label that has the node with --node-label", place, label)
		}
		texts["zone"] = labels["zone"]
		if labels["instance"] != "" {
			r.warn("series without the label node count for their whole zone; --node-label names another label")
		}
	}
	if value == "NaN" { // as from 0/0, for a node without requests
		r.warn("%s is NaN, so it gives no row", place)
		return nil
	}
	err = r.add(place, texts)
	switch {
	case errors.Is(err, errTwoScores):
		return fmt.Errorf("%w; combine them, as in min by (%s) (QUERY)", err, label)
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
