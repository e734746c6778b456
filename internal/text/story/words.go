package story

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/text/plural"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
	"github.com/holdfast-cluster/holdfast/placement"
)

// namesMax is how many names a sentence has.
const namesMax = 4

// names is a set of ids.
type names map[string]bool

func (n names) add(id string) {
	if id != "" {
		n[id] = true
	}
}

// sorted returns a list that is not nil.
func (n names) sorted() []string {
	all := slices.AppendSeq(make([]string, 0, len(n)), maps.Keys(n))
	slices.Sort(all)
	return all
}

// list joins the names, and counts those after the first few.
func (n names) list() string {
	all := n.sorted()
	if len(all) > namesMax {
		all = append(all[:namesMax-1], units.FormatInt(len(all)-namesMax+1)+" more")
	}
	if last := len(all) - 1; last > 0 {
		return strings.Join(all[:last], ", ") + " and " + all[last]
	}
	return strings.Join(all, "")
}

// nameOrCount returns the only name, or else their number.
func (n names) nameOrCount(noun string) string {
	if len(n) == 1 {
		return n.list()
	}
	return count(len(n), noun)
}

func count(n int, noun string) string {
	return plural.Grouped(n, noun, noun+"s")
}

func either(first bool, a, b string) string {
	if first {
		return a
	}
	return b
}

// join joins the clauses that are not empty.
func join(clauses ...string) string {
	return strings.Join(slices.DeleteFunc(clauses, func(c string) bool { return c == "" }), "; ")
}

func length(d time.Duration) string { return units.FormatDurationWords(d) }

// machines names nodes, or says how many they are and where.
func (t *teller) machines(ids names) string {
	if len(ids) <= namesMax {
		return ids.list()
	}
	zone := t.zoneOf(ids)
	return count(len(ids), "machine") + either(zone == "", "", " of zone "+zone)
}

// zoneOf returns the zone that has all these nodes, or "".
func (t *teller) zoneOf(ids names) string {
	zones := names{}
	for id := range ids {
		n := t.view.Node(placement.NodeID(id))
		if n == nil {
			return ""
		}
		zones[n.Zone] = true
	}
	return either(len(zones) == 1, zones.list(), "")
}
