package loadfile

import (
	"cmp"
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
	if !k.isUnknown(legend) {
		return legend
	}
	id, best := legend, chainlist.NoMatch
	for _, pair := range labelPair.FindAllStringSubmatch(legend, -1) {
		match := chainlist.MatchOf(pair[1])
		// Of tenant and shard, the label that names a chain wins. If neither does, shard wins.
		isBetter := !k.isUnknown(pair[2]) || !strings.EqualFold(pair[1], "tenant")
		winsTie := match == best && match >= chainlist.Sure && k.isUnknown(id) && isBetter
		if (match > best || winsTie) && (match >= chainlist.Sure || !k.isUnknown(pair[2])) {
			id = pair[2]
			best = match
		}
	}
	if best != chainlist.NoMatch {
		return id
	}
	return k.wordIn(legend)
}

// isUnknown reports whether a word is no id in any letter case.
func (k *ids) isUnknown(word string) bool { return k.folded[strings.ToLower(word)] == "" }

// idsIn returns the chain that each legend of a file names. If the best labels name no chain, or one chain twice,
// another label or word may name them all. Legends without any id stay whole: they are matched by order, and
// may differ in any label.
func (k *ids) idsIn(legends []cell) []string {
	var whole, best, words, labels []string
	values := map[string][]string{} // by label
	for _, c := range legends {
		whole = append(whole, c.Text)
		best = append(best, k.idIn(c.Text))
	}
	hasID := slices.ContainsFunc(best, func(id string) bool { return !k.isUnknown(id) })
	if hasID && areDistinct(best) {
		return best
	}
	for i, legend := range whole {
		words = append(words, k.wordIn(legend))
		for _, pair := range labelPair.FindAllStringSubmatch(legend, -1) {
			if label := pair[1]; len(values[label]) == i && chainlist.MatchOf(label) != chainlist.NoMatch {
				values[label] = append(values[label], pair[2])
				if i == len(whole)-1 { // every legend has it
					labels = append(labels, label)
				}
			}
		}
	}
	namesAll := func(names []string) bool { return !slices.ContainsFunc(names, k.isUnknown) && areDistinct(names) }
	slices.SortStableFunc(labels, func(a, b string) int {
		return cmp.Compare(chainlist.MatchOf(b), chainlist.MatchOf(a))
	})
	switch at := slices.IndexFunc(labels, func(label string) bool { return namesAll(values[label]) }); {
	case at >= 0:
		return values[labels[at]]
	case namesAll(words):
		return words
	case hasID:
		return best
	}
	return whole
}

func areDistinct(names []string) bool {
	return len(slices.Compact(slices.Sorted(slices.Values(names)))) == len(names)
}

// wordIn returns the only word of a legend that is a chain, as in "c1 requests", app.c1.load or load_c1, or else
// the legend.
func (k *ids) wordIn(legend string) string {
	// Ids may contain the later separators, so those come last.
	const marks = " \t\"'{}()[],;=|"
	for _, separators := range []string{marks, marks + ":/", marks + ":/.", marks + ":/._"} {
		words := strings.FieldsFunc(legend, func(r rune) bool { return strings.ContainsRune(separators, r) })
		words = slices.DeleteFunc(words, func(word string) bool {
			return k.isUnknown(word) || isNumber(cell{Text: word})
		})
		if len(slices.Compact(words)) == 1 {
			return words[0]
		}
	}
	return legend
}
