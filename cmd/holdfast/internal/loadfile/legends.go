package loadfile

import (
	"regexp"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/chainlist"
	"github.com/holdfast-cluster/holdfast/placement"
)

// ids has the chains of a scenario.
type ids struct {
	exact  map[string]bool
	folded map[string]placement.ChainID // by the id in lower case
}

func newIDs(chains []placement.ChainID) *ids {
	known := &ids{exact: map[string]bool{}, folded: map[string]placement.ChainID{}}
	for _, id := range chains {
		known.exact[string(id)] = true
		known.folded[strings.ToLower(string(id))] = id
	}
	return known
}

// has reports whether a cell is the id of a chain.
func (k *ids) has(c cell) bool { return k.exact[c.Text] }

// isName reports whether a cell names a chain, perhaps in a legend. A number does not: it may as well be a load.
func (k *ids) isName(c cell) bool {
	return !isNumber(c) && (k.has(c) || (k.exact[k.idIn(c.Text)] && !isTime(c)))
}

// labelPair matches chain="c1", chain=c1 and "chain": "c1".
var labelPair = regexp.MustCompile(`(\w+)["']?\s*[=:]\s*["']?([^\s"',;{}()]+)`)

// idIn returns the chain that a legend names, or else the legend. It also finds an id in the wrong letter case,
// so that the file is refused instead of being matched by order.
func (k *ids) idIn(legend string) string {
	isUnknown := func(word string) bool { return k.folded[strings.ToLower(word)] == "" }
	if !isUnknown(legend) {
		return legend
	}
	id, best := legend, chainlist.NoMatch
	for _, pair := range labelPair.FindAllStringSubmatch(legend, -1) {
		match := chainlist.MatchOf(pair[1])
		if match > best && (match >= chainlist.Sure || !isUnknown(pair[2])) {
			id = pair[2]
			best = match
		}
	}
	if best != chainlist.NoMatch {
		return id
	}
	// Otherwise, exactly one word must be a chain, as in "c1 requests", app.c1.load or load_c1. Ids may contain
	// the later separators, so those come last.
	const marks = " \t\"'{}()[],;=|"
	for _, separators := range []string{marks, marks + ":/", marks + ":/.", marks + ":/._"} {
		words := strings.FieldsFunc(legend, func(r rune) bool { return strings.ContainsRune(separators, r) })
		words = slices.DeleteFunc(words, func(word string) bool { return isUnknown(word) || isNumber(cell{Text: word}) })
		if len(slices.Compact(words)) == 1 {
			return words[0]
		}
	}
	return legend
}
