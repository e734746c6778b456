package condition

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfast-cluster/holdfast/internal/text/units"
	"github.com/holdfast-cluster/holdfast/placement"
)

// textMax is the length from which a text is not examined: the stored grammar refuses it.
const textMax = 2048

var errTooMany = fmt.Errorf("at most %d conditions are allowed, and each value of a list counts as one", placement.ExpressionsMax)

// List is one of the lists of conditions in a spec.
type List struct {
	Field string // its name in the API
	Exprs *[]string
	Peers bool // they name chains, not nodes
}

// Lists returns the lists of s, always in the same order.
func Lists(s *placement.Spec) [5]List {
	return [...]List{
		{"require", &s.Require, false},
		{"prefer", &s.Prefer, false},
		{"near", &s.Near, false},
		{"anti_affinity", &s.AntiAffinity, true},
		{"colocate", &s.Colocate, true},
	}
}

// In reports whether s has conditions.
func In(s *placement.Spec) bool {
	return len(s.Require)+len(s.Prefer)+len(s.Near)+len(s.AntiAffinity)+len(s.Colocate) > 0
}

// HasPrefixedKey reports whether a text, as it was typed, has a key such as example.com/disk.
func HasPrefixedKey(text string) bool {
	return len(text) <= textMax && strings.Contains(text, "/") && slices.ContainsFunc(conjuncts(text), func(part string) bool {
		t, err := parseTerm(unbracket(part))
		return err == nil && strings.Contains(t.key, "/")
	})
}

// ReadSpec replaces the lists of conditions in s by new ones in the stored grammar. A condition that is
// in the same list of old, the present spec of the chain or nil, is not new input and stays. An error
// begins with the name of the field. The caller must still normalize the spec.
func (c *Cluster) ReadSpec(s, old *placement.Spec) error {
	if old == nil {
		old = new(placement.Spec)
	}
	present := Lists(old)
	for i, l := range Lists(s) {
		if len(*l.Exprs) == 0 || len(*l.Exprs) > placement.ExpressionsMax {
			continue
		}
		var all []string
		for _, text := range *l.Exprs {
			if len(text) > textMax || slices.Contains(*present[i].Exprs, text) || l.Peers && c.namesLabel(s, text) {
				all = append(all, text)
				continue
			}
			exprs, err := c.read(text, l.Peers)
			if err != nil {
				return placement.FieldErrorf(l.Field, "%.80q: %w", text, err)
			}
			if all = append(all, exprs...); len(all) > placement.ExpressionsMax {
				return placement.FieldErrorf(l.Field, "%w", errTooMany)
			}
		}
		*l.Exprs = all
	}
	return nil
}

// namesLabel reports whether text, as it stands, names a label with an unusual value that a chain has.
func (c *Cluster) namesLabel(s *placement.Spec, text string) bool {
	key, value, _ := strings.Cut(text, "=")
	if isPlain(value) {
		return false
	}
	label := placement.Label{Key: key, Value: value}
	if slices.Contains(s.Labels, label) {
		return true
	}
	if c.labels == nil && c.chains != nil {
		c.labels = map[placement.Label]bool{}
		c.chains.Ascend("", func(_ placement.ChainID, chain *placement.Chain) bool {
			for _, l := range chain.Spec.Labels {
				if !isPlain(l.Value) {
					c.labels[l] = true
				}
			}
			return true
		})
	}
	return c.labels[label]
}

// read translates one text into conditions that must all hold.
func (c *Cluster) read(text string, peers bool) (exprs []string, err error) {
	if t := stored(text); !peers && t.equates() && c.someHas(t.key, t.value) {
		return []string{text}, nil // however odd the value looks
	}
	terms, err := c.parse(text, peers)
	if err != nil {
		return nil, err
	}
	for _, t := range terms {
		exprs = append(exprs, t.String())
	}
	return exprs, nil
}

func (c *Cluster) parse(text string, peers bool) (all []term, err error) {
	parts := conjuncts(text)
	if peers && len(parts) > 1 {
		return nil, errors.New("give one KEY=VALUE at a time; a chain is named if it has any of them")
	}
	for _, part := range parts {
		t, err := parseTerm(unbracket(part))
		if err != nil {
			return nil, err
		}
		var terms []term
		if peers {
			terms, err = readPeers(t)
		} else {
			terms, err = c.readTerm(t)
		}
		if err != nil {
			return nil, err
		}
		if all = append(all, terms...); len(all) > placement.ExpressionsMax {
			return nil, errTooMany
		}
	}
	return all, nil
}

// parseTerm splits one condition. Its value is still as it was typed.
func parseTerm(text string) (term, error) {
	rest, negated := strings.CutPrefix(text, absent)
	if after, ok := cutWord(text, "not "); ok {
		rest, negated = after, true
	}
	key, rest := cutKey(rest)
	op, value := cutOperator(rest)
	switch {
	case key != "" && rest == "" && negated:
		return term{key: key, op: absent}, nil
	case key != "" && rest == "":
		return term{key: key}, nil
	case key != "" && op != "" && !negated:
		return term{key, op, value}, nil
	case key != "" && op == "=":
		return term{}, fmt.Errorf("to exclude a value, write %.80s!=%.80s", key, value)
	case key != "" && strings.HasPrefix(rest, ":") && !negated:
		return term{}, fmt.Errorf("write %.80s=%.80s", key, strings.TrimSpace(rest[1:]))
	}
	return term{}, errors.New("write KEY=VALUE, KEY!=VALUE, KEY>=NUMBER, KEY or !KEY, and give each as a condition of its own")
}

// readTerm translates a condition on nodes.
func (c *Cluster) readTerm(t term) (terms []term, err error) {
	if key := strings.ToLower(t.key); key != t.key && isBuiltIn(key) && len(c.valuesOf(t.key)) == 0 {
		t.key = key
	}
	if t.compares() {
		number, _ := unquote(t.value)
		t.value, err = storedNumber(number)
		return []term{t}, err
	}
	if !t.equates() {
		return []term{t}, c.checkCase(t)
	}
	values := items(t.value)
	if t.key == "zone" || t.key == "node" { // their names have no blanks
		values = splitAtBlanks(values)
	}
	if len(values) > placement.ExpressionsMax {
		return nil, errTooMany
	}
	for _, typed := range values {
		value, quoted, err := readValue(typed, len(values))
		if err != nil {
			return nil, err
		}
		if t.key == "node" && !c.pool { // the name of a worker is never shortened
			value = NodeID(value)
		}
		one := term{t.key, t.op, value}
		if !quoted {
			one.value = c.asNumber(t.key, value)
			if err := c.checkCase(one); err != nil {
				return nil, err
			}
		}
		terms = append(terms, one)
	}
	if t.op == "=" && len(terms) > 1 {
		return nil, fmt.Errorf("a condition cannot allow several values: exclude the others, as in %[1]s!=x,y, or give "+
			"these nodes a label; if it is one value, write %[1]s=\"%.80[2]s\"", t.key, t.value)
	}
	return terms, nil
}

func splitAtBlanks(values []string) (out []string) {
	for _, value := range values {
		out = append(out, split(value, []string{" "}, func(_, rest string) bool { return !strings.HasPrefix(rest, " ") })...)
	}
	return out
}

// readPeers translates a condition on chains. Each of its values names some.
func readPeers(t term) (terms []term, err error) {
	if t.op != "=" {
		return nil, errors.New("name other chains by a label of theirs, KEY=VALUE, or by chain=ID")
	}
	values := items(t.value)
	for _, typed := range values {
		value, _, err := readValue(typed, len(values))
		if err != nil {
			return nil, err
		}
		terms = append(terms, term{t.key, t.op, value})
	}
	return terms, nil
}

// readValue reads one of the count values of t.
func readValue(typed string, count int) (value string, quoted bool, err error) {
	value, quoted = unquote(typed)
	why := ""
	switch {
	case quoted || isPlain(value) && (value != "" || count == 1):
		return value, quoted, nil
	case value == "":
		why = "a value of the list is empty"
	case count > 1 && beginsCondition(value) || strings.ContainsAny(value, "<>") || strings.Contains(strings.TrimRight(value, "="), "="):
		why = "it has two relations: give each as a condition of its own; all must hold, there is no \"or\""
	case strings.ContainsAny(value, "*?") || strings.ContainsAny(value[:1], "~^"):
		why = "patterns are not possible: name each value"
	case strings.ContainsAny(value[:1], "=!"):
		why = "the operators are =, !=, <, <=, > and >="
	case closing([]rune(value)[0]) != 0 || strings.HasSuffix(value, `"`) || strings.HasSuffix(value, "'") || isUnbalanced(value):
		why = "a quote or bracket is not closed"
	default:
		return value, false, nil
	}
	return "", false, fmt.Errorf("%s; a value in quotes is taken as it stands", why)
}

func isUnbalanced(value string) bool {
	count := func(a, b, c string) int {
		return strings.Count(value, a) + strings.Count(value, b) + strings.Count(value, c)
	}
	return count("(", "[", "{") != count(")", "]", "}")
}

// storedNumber returns a number or size as the stored grammar spells it, with its unit if possible.
func storedNumber(text string) (string, error) {
	if isStoredNumber(text) {
		return text, nil
	}
	n, err := units.ParseAmount(text)
	if err != nil {
		return "", err
	}
	digits := text[:len(text)-len(strings.TrimLeft(text, "0123456789."))]
	for _, unit := range []string{"KB", "MB", "GB", "TB", "KiB", "MiB", "GiB", "TiB"} {
		if same, err := units.ParseAmount(digits + unit); err == nil && same == n && isStoredNumber(digits+unit) {
			return digits + unit, nil
		}
	}
	return strconv.FormatFloat(n, 'f', -1, 64), nil
}

func isStoredNumber(text string) bool {
	return !strings.HasPrefix(text, "=") && placement.CheckExpression("n>"+text) == nil
}

// asNumber returns value in the stored spelling of a number, if the nodes have numbers for that key.
func (c *Cluster) asNumber(key, value string) string {
	if isStoredNumber(value) || c.someHas(key, value) || !slices.ContainsFunc(c.valuesOf(key), property.isNumber) {
		return value
	}
	if number, err := storedNumber(value); err == nil {
		return number
	}
	return value
}

// checkCase refuses an exclusion that misses its nodes only by letter case or invisible characters:
// copies would go exactly where they should not.
func (c *Cluster) checkCase(t term) error {
	if !t.excludes() || !c.hasNoEffect(t) {
		return nil
	}
	meant := t
	meant.key = c.findKey(t.key, func(a, b string) bool { return fold(a) == fold(b) })
	if p, ok := c.findValue(meant.key, func(p property) bool { return fold(p.text) == fold(t.value) }); ok && t.op != absent {
		meant.value = p.text
	}
	if meant.key == "" || c.hasNoEffect(meant) {
		return nil
	}
	return fmt.Errorf("it excludes no node, because letter case and blanks count: write %s", meant.typed())
}
