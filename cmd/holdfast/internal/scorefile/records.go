package scorefile

import (
	"cmp"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/chainlist"
)

// record is a row or a series. Its chain is set once the whole file is read.
type record struct {
	target
	place, score, chain string
	chainColumn         *column // nil while no column counts for this record
	isSeries            bool
	isTarget            bool // it has the label instance, so it is about one machine
	isDropped           bool
}

// target is the node or the zone that a record scores.
type target struct{ node, zone string }

// set stores the text of a field, unless the record has one already.
func (rec *record) set(field, text string) {
	switch field {
	case "node":
		rec.node = cmp.Or(rec.node, text)
	case "zone":
		rec.zone = cmp.Or(rec.zone, text)
	case "score":
		rec.score = cmp.Or(rec.score, text)
	}
}

// column is a column, key or label that is no field. It may name the chains.
type column struct {
	heading
	match  chainlist.Match
	cells  []cell // none if the name rules out chains
	counts bool
}

// heading identifies a column.
type heading struct {
	kind, name string // kind is "column" or "label"
	position   int    // in a sheet, from 1, because names may repeat there; 0 in JSON
}

type cell struct {
	record *record
	text   string
}

// addCell keeps a cell that is no field.
func (r *reader) addCell(rec *record, h heading, text string) {
	if h.name == "" && strings.Trim(text, "0123456789") == "" { // pandas numbers its rows
		return
	}
	c := r.byHeading[h]
	if c == nil {
		c = &column{heading: h}
		if !isOfMachine(h.name) {
			c.match = chainlist.MatchOf(h.name)
		}
		r.byHeading[h] = c
		r.columns = append(r.columns, c)
	}
	if c.match == chainlist.NoMatch {
		return
	}
	if key, value, isLabel := strings.Cut(text, "="); isLabel {
		text = strings.TrimSpace(key) + "=" + strings.TrimSpace(value)
	}
	c.cells = append(c.cells, cell{rec, text})
}

// isOfMachine reports whether a name such as host_id or RackID describes the node.
func isOfMachine(name string) bool {
	return slices.Contains([]string{
		"cluster", "host", "instance", "machine", "node", "rack", "region", "server", "worker",
	}, stemOf(name))
}

// addRecords finds the chain of each record, and adds its row.
func (r *reader) addRecords(cluster Cluster) error {
	if err := r.dropNodeless(); err != nil {
		return err
	}
	if err := r.findChains(cluster); err != nil {
		return err
	}
	r.warnOfLeftOut()
	for _, rec := range r.records {
		add := r.add
		if rec.isSeries {
			add = r.addSample
		}
		if err := add(rec); err != nil {
			return err
		}
	}
	return nil
}
