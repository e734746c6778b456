package scorefile

import (
	"slices"
	"strconv"
	"strings"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/chainlist"
	"github.com/holdfast-cluster/holdfast/internal/scoretable"
	"github.com/holdfast-cluster/holdfast/placement"
)

// record is a row or a series whose chain is not known yet.
type record struct {
	place    string
	texts    map[string]string // by field
	others   []other
	isSeries bool
	isTarget bool // it has the label instance, so it is about one machine
}

// other is a column or label that is no field. It may name the chain.
type other struct{ name, text string }

// newRecord returns the record of a row. names and fields have an entry for each cell.
func newRecord(place string, names, fields, cells []string) record {
	rec := record{place: place, texts: map[string]string{}}
	for i, cell := range cells {
		if fields[i] != "" {
			rec.texts[fields[i]] = cell
		} else if names[i] != "" || strings.Trim(cell, "0123456789") != "" { // pandas numbers its rows
			rec.others = append(rec.others, other{names[i], cell})
		}
	}
	return rec
}

// addRecords finds the chain of each record, and adds its row.
func (r *reader) addRecords() error {
	if err := r.dropNodeless(); err != nil {
		return err
	}
	matches := r.matches()
	for _, rec := range r.records {
		r.findChain(rec, matches)
	}
	for _, rec := range r.records {
		add := r.add
		if rec.isSeries {
			add = r.addSample
		}
		if err := add(rec.place, rec.texts); err != nil {
			return err
		}
	}
	return nil
}

// matches returns how surely each of the other columns names chains. A name such as id or user may mean
// something else, so it counts only if all its values may be chains.
func (r *reader) matches() map[string]chainlist.Match {
	matches := map[string]chainlist.Match{}
	counting := map[string]int{} // values that are the number of their row
	for i, rec := range r.records {
		for _, o := range rec.others {
			match, seen := matches[o.name]
			if !seen && !isOfMachine(o.name) {
				match = chainlist.MatchOf(o.name)
			}
			if match == chainlist.Vague && (o.text == strconv.Itoa(i) || o.text == strconv.Itoa(i+1)) {
				counting[o.name]++
			}
			numbersRows := counting[o.name] == len(r.records) && i > 0
			if match < chainlist.Sure && (numbersRows || !mayBeChain(o.text, rec.texts["node"])) {
				match = chainlist.NoMatch
			}
			matches[o.name] = match
		}
	}
	return matches
}

// isOfMachine reports whether a name such as host_id or RackID describes the node.
func isOfMachine(name string) bool {
	return slices.Contains([]string{
		"cluster", "host", "instance", "machine", "node", "rack", "region", "server", "worker",
	}, stemOf(name))
}

// mayBeChain reports whether text is valid as the chain of a row, and is not just the node again.
func mayBeChain(text, node string) bool {
	row := placement.ScoreRow{Chain: text, Node: "any"}
	return text == "" || (!strings.EqualFold(text, node) && scoretable.CheckRow(row) == nil)
}

// findChain sets the chain of a record to the best of its other columns, and warns of the rest.
func (r *reader) findChain(rec record, matches map[string]chainlist.Match) {
	kind, match, at := "column", chainlist.NoMatch, -1
	if rec.isSeries {
		kind = "label"
	}
	for i, o := range rec.others {
		if matches[o.name] > match {
			match = matches[o.name]
			at = i
		}
	}
	for i, o := range rec.others {
		switch {
		case i == at:
			rec.texts["chain"] = o.text
			if match < chainlist.Sure {
				r.warn("%s %.40q is taken for the chains; if the rows are for all chains, remove it", kind, o.name)
			}
		case at < 0:
			r.warn("%s %.40q is left out, so the rows count for all chains; if it names chains, call it chain",
				kind, o.name)
		case !rec.isSeries || matches[o.name] != chainlist.NoMatch:
			r.warn("%s %.40q is left out; %.40q names the chains", kind, o.name, rec.others[at].name)
		}
	}
}
