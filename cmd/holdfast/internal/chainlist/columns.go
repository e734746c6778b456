package chainlist

import (
	"reflect"
	"slices"
	"strings"
	"unicode"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
)

// How surely a name is that of the column with the ids.
const (
	rankGuess  = iota + 1 // order_id, database
	rankPlural            // Tenants, which is often a title
	rankNoun              // name, tenant
	rankNounID            // tenant_id
	rankBest              // id, chain_id
)

// column is what a name in a header, or a key of a JSON object, stands for.
type column struct {
	key     string // as in the API, such as size_bytes or labels.team
	set     func(*api.BatchItem, value) error
	rank    int    // above 0 if it may have the ids
	numeric bool   // its cells show how the file writes numbers
	unit    string // of cells that have none
	ignored bool
}

// squeeze returns a name with only its letters and digits, in lower case.
func squeeze(name string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) || unicode.IsDigit(r) {
			return unicode.ToLower(r)
		}
		return -1
	}, name)
}

// columnOf returns the column of a name. Its function set is nil if the name is unknown.
func columnOf(name string) column {
	if name == "" {
		return column{}
	}
	if rest, ok := cutPrefix(name, "spec"); ok {
		name = rest
	}
	if col := settingOf(squeeze(name)); col.set != nil {
		return col
	}
	if key, ok := cutPrefix(name, "labels", "label"); ok {
		return column{key: "labels." + key, set: func(item *api.BatchItem, v value) error { return addLabel(&item.Spec, key, v) }}
	}
	if key, ok := cutPrefix(name, "uses", "use"); ok {
		return column{key: "uses." + key, numeric: true, set: func(item *api.BatchItem, v value) error { return addUse(&item.Spec, key, v) }}
	}
	if rank := idRank(name); rank > 0 {
		return column{key: "id", rank: rank, set: func(item *api.BatchItem, v value) error { return v.setText(&item.ID) }}
	}
	return withUnit(name)
}

// cutPrefix returns what follows a word in names such as label:team, labels.team and labels[team].
func cutPrefix(name string, words ...string) (string, bool) {
	for _, word := range words {
		if len(name) > len(word)+1 && strings.EqualFold(name[:len(word)], word) && strings.ContainsRune(":._/ [", rune(name[len(word)])) {
			rest := strings.Trim(name[len(word)+1:], " :[]")
			return rest, rest != ""
		}
	}
	return "", false
}

// settingOf returns the column of a field of a spec, or of from. name is squeezed.
func settingOf(name string) column {
	switch name {
	case "from":
		return column{key: name, set: func(item *api.BatchItem, v value) error { return v.setText((*string)(&item.From)) }}
	case "copies", "replicas", "desiredcopies", "desiredreplicas", "replicationfactor":
		name = "desired"
	case "size":
		name = "sizebytes"
	case "label", "use":
		name += "s"
	case "requires", "prefers":
		name = strings.TrimSuffix(name, "s")
	}
	for f := range reflect.TypeFor[api.Spec]().Fields() {
		if key, _, _ := strings.Cut(f.Tag.Get("json"), ","); squeeze(key) == name {
			numeric := slices.Contains([]reflect.Type{reflect.TypeFor[*int](), reflect.TypeFor[*int64](), reflect.TypeFor[*float64]()}, f.Type)
			return column{key: key, numeric: numeric, set: func(item *api.BatchItem, v value) error {
				return v.setField(&item.Spec, reflect.ValueOf(&item.Spec).Elem().FieldByIndex(f.Index).Addr().Interface())
			}}
		}
	}
	return column{}
}

// withUnit returns the column of a name such as "Size (GB)" or cooldown_min.
func withUnit(name string) column {
	words := strings.FieldsFunc(name, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })
	if len(words) < 2 {
		return column{}
	}
	unit := words[len(words)-1]
	col := settingOf(strings.TrimSuffix(squeeze(strings.Join(words[:len(words)-1], "")), "in"))
	var err error
	switch col.key {
	case "size_bytes":
		_, err = units.ParseSize("1 " + unit)
	case "cooldown", "repair_delay":
		_, err = units.ParseDuration("1 " + unit)
	default:
		return column{}
	}
	if err != nil || !unicode.IsLetter(rune(unit[0])) {
		return column{}
	}
	col.unit = unit
	return col
}

// idRank returns how surely a column of that name has the ids, or 0.
func idRank(name string) int {
	key := squeeze(name)
	switch noun := strings.TrimSuffix(key, "name"); {
	case key == "id", key == "chainid":
		return rankBest
	case strings.HasSuffix(key, "id") && isNoun(key[:len(key)-2]):
		return rankNounID
	case key == "name", key == "identifier", isCommon(noun):
		return rankNoun
	case key == "ids", key == "names", isCommon(strings.TrimSuffix(key, "s")):
		return rankPlural
	case isNoun(noun), isNoun(strings.TrimSuffix(key, "s")), key == "key", endsInID(name):
		return rankGuess
	}
	return 0
}

// isCommon reports whether a noun is what most users call a chain.
func isCommon(noun string) bool { return noun == "chain" || noun == "shard" || noun == "tenant" }

// isNoun reports whether a noun is something that a chain may stand for.
func isNoun(noun string) bool {
	return isCommon(noun) || slices.Contains([]string{
		"account", "bucket", "client", "consumer", "customer", "database", "db", "job", "org", "partition", "project",
		"room", "user",
	}, noun)
}

// Match is how surely a column or a label names chains, in a table that is also about other things.
// The names are those of a list, but in another order: here, id may as well number the rows.
type Match int

// The matches, from the worst to the best.
const (
	NoMatch Match = iota
	Vague         // id, name, order_id; also job, which Prometheus adds to every series
	Likely        // customer, database_name
	Sure          // tenant, shard_id
	Exact         // chain, Chain ID
)

// NounOf returns what a column is about, such as customer for "Customer IDs".
func NounOf(name string) string {
	noun := squeeze(name)
	for _, suffix := range []string{"s", "id", "name", "s"} {
		noun = strings.TrimSuffix(noun, suffix)
	}
	return noun
}

// MatchOf returns how surely a column or label of that name has the ids of chains.
func MatchOf(name string) Match {
	switch noun := NounOf(name); {
	case noun == "chain":
		return Exact
	case isCommon(noun):
		return Sure
	case isNoun(noun) && noun != "job":
		return Likely
	case idRank(name) > 0:
		return Vague
	}
	return NoMatch
}

// endsInID reports whether id is the last of several words of a name.
func endsInID(name string) bool {
	n := len(name) - len("id")
	if n < 2 || !strings.EqualFold(name[n:], "id") {
		return false
	}
	return strings.ContainsRune("_- .", rune(name[n-1])) || name[n] == 'I' && unicode.IsLower(rune(name[n-1]))
}

// read sets the column's setting to a value, unless that stands for nothing.
func (c *column) read(item *api.BatchItem, v value) error {
	isLabel := strings.HasPrefix(c.key, "labels.")
	switch err := v.checkExport(); {
	case c.rank > 0: // null is an id, and an error is none
	case err != nil:
		return err
	case isLabel && (strings.EqualFold(v.text, "na") || strings.EqualFold(v.text, "nan")): // a region, a name
	case v.isNothing():
		return nil
	}
	if c.unit != "" && strings.TrimRightFunc(v.text, unicode.IsLetter) == v.text && !strings.Contains(v.text, ":") {
		v.text += " " + c.unit
	}
	return c.set(item, v)
}
