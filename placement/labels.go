package placement

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Label is one key with its value.
type Label struct{ Key, Value string }

// Labels is sorted by key, without duplicates. Create it with [LabelsOf].
type Labels []Label

// Limits of labels and expressions.
const (
	LabelsMax      = 64
	LabelLengthMax = 256
	ExpressionsMax = 32
)

// LabelsOf returns the labels in m.
func LabelsOf(m map[string]string) (Labels, error) {
	var labels Labels
	for _, k := range sortedKeys(m) {
		labels = append(labels, Label{k, m[k]})
	}
	return labels, labels.Check()
}

// Check returns an error unless the labels are sorted, without duplicates, and within their
// limits.
func (l Labels) Check() error {
	if len(l) > LabelsMax {
		return fmt.Errorf("%d labels given: at most %d are allowed", len(l), LabelsMax)
	}
	for i, x := range l {
		if err := checkKey("label key", x.Key); err != nil {
			return err
		}
		if i > 0 && l[i-1].Key >= x.Key {
			return fmt.Errorf("label key %q follows %q: labels must be sorted, each key once", x.Key, l[i-1].Key)
		}
		if err := CheckText("label "+x.Key, x.Value); err != nil {
			return err
		}
	}
	return nil
}

// CheckText returns an error if a text from a user (a label's value, a zone, an address) is
// too long or has control characters.
func CheckText(what, s string) error {
	if len(s) > LabelLengthMax || !utf8.ValidString(s) || strings.ContainsFunc(s, unicode.IsControl) {
		return fmt.Errorf("%s: it must have at most %d bytes of text and no control character", what, LabelLengthMax)
	}
	return nil
}

// sortedKeys returns the keys of m in order. Use it instead of ranging over a map, whose random order could
// give different results on different nodes.
func sortedKeys[K cmp.Ordered, V any](m map[K]V) []K {
	keys := make([]K, 0, len(m))
	for k := range m {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	return keys
}

// Get returns the value of key, if there is one.
func (l Labels) Get(key string) (string, bool) {
	i, ok := slices.BinarySearchFunc(l, key, func(a Label, k string) int { return cmp.Compare(a.Key, k) })
	if !ok {
		return "", false
	}
	return l[i].Value, true
}

// Map returns the labels as a new map. It is never nil.
func (l Labels) Map() map[string]string {
	m := make(map[string]string, len(l))
	for _, x := range l {
		m[x.Key] = x.Value
	}
	return m
}
