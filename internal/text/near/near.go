// Package near finds the names that somebody may have meant by an unknown word. It only words errors:
// nothing accepts a word because it is near a name.
package near

import (
	"reflect"
	"slices"
	"strconv"
	"strings"
)

const (
	namesMax = 3  // more would be a list, and no suggestion
	wordMax  = 64 // bytes; no name is longer, and the word may come from a request
)

// Hint returns `; did you mean "a" or "b"?` with the [Names] for word, or "" if there are none.
func Hint(word string, names []string) string { return Ask(Names(word, names)) }

// Ask returns `; did you mean "a" or "b"?` with the first few names, or "" if there are none.
func Ask(names []string) string {
	if len(names) == 0 {
		return ""
	}
	var quoted []string
	for _, name := range names[:min(len(names), namesMax)] {
		quoted = append(quoted, strconv.Quote(name))
	}
	last := len(quoted) - 1
	text := quoted[last]
	if last > 0 {
		text = strings.Join(quoted[:last], ", ") + " or " + text
	}
	return "; did you mean " + text + "?"
}

// Names returns the names that are nearest to word, the shortest first. It tries the surest kind of likeness
// first, and returns only names of one kind.
func Names(word string, names []string) []string {
	if len(word) > wordMax || len(parts(word)) == 0 {
		return nil
	}
	for _, alike := range []func(word, name []string) bool{sameParts, usualWord, oneTypo, partOf, twoTypos, partlyAlike} {
		var found []string
		for _, name := range names {
			if name != word && alike(parts(word), parts(name)) {
				found = append(found, name)
			}
		}
		if found != nil {
			slices.Sort(found)
			slices.SortStableFunc(found, func(a, b string) int { return len(a) - len(b) })
			return found
		}
	}
	return nil
}

// Keys returns the names that the fields of the struct T have in JSON.
func Keys[T any]() []string {
	var keys []string
	for field := range reflect.TypeFor[T]().Fields() {
		if key, _, _ := strings.Cut(field.Tag.Get("json"), ","); key != "" && key != "-" {
			keys = append(keys, key)
		}
	}
	return keys
}

// parts returns the words of a name such as score_floor or --Node-ID, in lower case.
func parts(name string) []string {
	return strings.FieldsFunc(strings.ToLower(name), func(r rune) bool { return strings.ContainsRune("-_. ", r) })
}

func joined(parts []string) string { return strings.Join(parts, "") }

// sameParts reports whether two names differ only in case, separators or the order of their words.
func sameParts(word, name []string) bool {
	return joined(word) == joined(name) ||
		slices.Equal(slices.Sorted(slices.Values(word)), slices.Sorted(slices.Values(name)))
}

func usualWord(word, name []string) bool {
	return slices.Contains(ourWords(joined(word)), joined(name))
}

// ourWords returns what Holdfast says for a word that other programs use.
func ourWords(word string) []string {
	switch word {
	case "shard", "shards", "partition", "partitions", "tenant", "tenants", "database", "databases":
		return []string{"chain"}
	case "member", "members", "peers", "server", "servers":
		return []string{"node", "list", "peers"}
	case "ls":
		return []string{"list", "show", "peers"}
	case "list", "get", "describe", "info", "inspect", "view", "status", "cat":
		return []string{"show", "get", "inspect", "peers"}
	case "rm", "del", "delete", "remove", "destroy", "drop", "unset":
		return []string{"delete", "remove", "reset", "clear", "prune"}
	case "add", "new", "create", "make":
		return []string{"create", "new", "save", "put", "init"}
	case "edit", "set", "change", "modify", "update", "push", "upload":
		return []string{"update", "set", "put"}
	case "mv", "migrate", "relocate", "evict":
		return []string{"move"}
	case "why":
		return []string{"explain"}
	case "failover", "switchover", "promote", "stepdown":
		return []string{"handover", "transfer"}
	case "settings", "configuration":
		return []string{"config"}
	case "replicas", "copies", "replicationfactor":
		return []string{"desired"}
	case "seed", "seeds":
		return []string{"join"}
	case "json", "format":
		return []string{"output"}
	case "address", "endpoint", "endpoints":
		return []string{"addr"}
	}
	return nil
}

func oneTypo(word, name []string) bool {
	return len(joined(word)) >= 3 && distance(joined(word), joined(name)) <= 1
}

// twoTypos needs a longer word, since any two short words are that near.
func twoTypos(word, name []string) bool {
	return len(joined(word)) >= 5 && distance(joined(word), joined(name)) <= 2
}

// partOf reports whether each word of word begins a word of name, as floor does in score_floor.
func partOf(word, name []string) bool {
	for _, w := range word {
		if !slices.ContainsFunc(name, func(n string) bool { return strings.HasPrefix(n, w) }) {
			return false
		}
	}
	return true
}

// partlyAlike reports whether word contains name, as cooldown_time does, or misspells a word of name.
func partlyAlike(word, name []string) bool {
	if !slices.ContainsFunc(name, func(n string) bool { return !slices.Contains(word, n) }) {
		return true
	}
	return len(joined(word)) >= 4 && slices.ContainsFunc(name, func(n string) bool { return oneTypo(word, []string{n}) })
}

// distance returns how many bytes must be added, removed, replaced or swapped with the next to turn a into b.
func distance(a, b string) int {
	d := make([][]int, len(a)+1) // d[i][j] is the distance between a[:i] and b[:j]
	for i := range d {
		d[i] = make([]int, len(b)+1)
		for j := range d[i] {
			switch {
			case i == 0 || j == 0:
				d[i][j] = i + j
			case a[i-1] == b[j-1]:
				d[i][j] = d[i-1][j-1]
			case i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1]:
				d[i][j] = 1 + min(d[i-2][j-2], d[i-1][j], d[i][j-1])
			default:
				d[i][j] = 1 + min(d[i-1][j-1], d[i-1][j], d[i][j-1])
			}
		}
	}
	return d[len(a)][len(b)]
}
