package condition

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/holdfast-cluster/holdfast/internal/text/units"
	"github.com/holdfast-cluster/holdfast/placement"
)

const (
	valuesNamed = 5    // values of a key that a warning lists
	warningsMax = 1000 // conditions whose warning a Cluster remembers
)

// Warnings returns a sentence for each condition of a valid spec that matches no node, or that should
// exclude some and excludes none. It names what was probably meant.
func (c *Cluster) Warnings(s *placement.Spec) (all []string) {
	for _, l := range Lists(s) {
		for i := 0; i < len(*l.Exprs) && !l.Peers && len(c.nodes) > 0; i++ {
			expr := (*l.Exprs)[i]
			text, known := c.warnings[expr]
			if !known {
				text, _ = c.explain(stored(expr))
				if c.warnings == nil || len(c.warnings) == warningsMax {
					c.warnings = map[string]string{}
				}
				c.warnings[expr] = text
			}
			if text != "" {
				all = append(all, fmt.Sprintf("%s %s %s", l.Field, shown(expr), text))
			}
		}
	}
	return all
}

// Suspect returns a clause that says why a stored condition is most likely not what its author meant, or "".
// Unlike [Cluster.Warnings], it accepts one that names a value which no node has at present.
func (c *Cluster) Suspect(expr string, peers bool) string {
	t := stored(expr)
	if peers {
		if exprs, err := c.read(expr, true); err == nil && len(exprs) == 1 && exprs[0] != expr {
			return fmt.Sprintf("%s names chains whose label is %q: write %s", shown(expr), t.value, exprs[0])
		}
		return ""
	}
	if text, sure := c.explain(t); sure && len(c.nodes) > 0 {
		return shown(expr) + " " + text
	}
	return ""
}

// shown returns a condition, in quotes if it has blanks.
func shown(expr string) string {
	if strings.ContainsFunc(expr, unicode.IsSpace) {
		return "'" + expr + "'"
	}
	return expr
}

// explain says why t has no effect, or returns "". sure is true if that can hardly be intended.
func (c *Cluster) explain(t term) (text string, sure bool) {
	if !c.hasNoEffect(t) {
		return c.lacksUnit(t), false
	}
	text = "matches no node: "
	if t.excludes() {
		text = "excludes no node: "
	}
	why, sure := c.misspelled(t), true
	switch {
	case why != "":
	case len(c.valuesOf(t.key)) == 0:
		why, sure = c.missedKey(t)
	case t.compares():
		why, sure = c.missedNumber(t)
	default:
		why, sure = c.missedValue(t)
	}
	return text + why, sure
}

// misspelled explains a stored condition that would be read differently as new input.
func (c *Cluster) misspelled(t term) string {
	if isPlain(t.value) && (t.key != "node" || NodeID(t.value) == t.value) {
		return ""
	}
	exprs, err := c.read(t.String(), false)
	switch {
	case err != nil:
		return fmt.Sprintf("it compares with the one value %q", t.value)
	case len(exprs) > 1 || exprs[0] != t.String():
		return fmt.Sprintf("it compares with the one value %q; write %s", t.value, strings.Join(exprs, " and "))
	}
	return ""
}

// missedKey explains a condition whose key no node has.
func (c *Cluster) missedKey(t term) (why string, sure bool) {
	why, meant := "none has the key "+t.key, t
	for i, like := range []func(a, b string) bool{sameLetters, relatedKeys, isTypo} {
		meant.key = c.findKey(t.key, func(typed, known string) bool { return like(typed, known) && c.suits(t, known) })
		if meant.key != "" {
			return why + "; did you mean " + meant.typed() + "?", i == 0
		}
	}
	for _, key := range c.keys {
		p, ok := c.findValue(key, func(p property) bool { return sameLetters(p.text, t.key) })
		if ok && (t.op == present || t.op == absent) {
			return why + "; did you mean " + term{key, t.op + "=", p.text}.typed() + "?", false
		}
	}
	return why, false
}

// suits reports whether t could match if it had another key. A comparison needs a key with numbers, and
// a text never equals a number.
func (c *Cluster) suits(t term, key string) bool {
	_, err := storedNumber(t.value)
	isText := err != nil
	return slices.ContainsFunc(c.valuesOf(key), func(p property) bool {
		switch {
		case t.compares():
			return p.number || isStoredNumber(p.text)
		case t.equates() && isText:
			return !p.number
		}
		return true
	})
}

// missedValue explains a condition whose value no node has.
func (c *Cluster) missedValue(t term) (why string, sure bool) {
	for _, miss := range []struct {
		like func(a, b string) bool
		why  string
	}{
		{func(a, b string) bool { return fold(a) == fold(b) }, "letter case and blanks count"},
		{sameTruth, "text is compared as it is spelled"},
		{sameNumber, "text is compared as it is spelled, not as a number"},
		{sameLetters, ""},
		{isTypo, ""},
	} {
		if p, ok := c.findValue(t.key, func(p property) bool { return miss.like(t.value, p.text) }); ok {
			return cmp.Or(miss.why, c.have(t.key)) + "; did you mean " + term{t.key, t.op, p.text}.typed() + "?", miss.why != ""
		}
	}
	return c.have(t.key), false
}

// missedNumber explains a comparison that no node satisfies.
func (c *Cluster) missedNumber(t term) (why string, sure bool) {
	if p, ok := c.findValue(t.key, func(p property) bool { return !p.number && !isStoredNumber(p.text) }); ok {
		why = fmt.Sprintf("%s is the text %q, not a number", t.key, p.text)
		if number, err := storedNumber(p.text); err == nil {
			return why + "; give the node " + t.key + "=" + number, true
		}
		return why, true
	}
	return c.have(t.key), false
}

// lacksUnit explains a lower limit that is far below the value of every node, or returns "".
func (c *Cluster) lacksUnit(t term) string {
	const factor = 1e6
	limit, err := strconv.ParseFloat(t.value, 64)
	if err != nil || limit <= 0 || !strings.HasPrefix(t.op, ">") ||
		!c.hasNoEffect(term{t.key, "<", strconv.FormatFloat(limit*factor, 'f', -1, 64)}) {
		return ""
	}
	return fmt.Sprintf("excludes no node that has the key: is a unit missing, as in %sGiB?", t)
}

// have lists the values of a key.
func (c *Cluster) have(key string) string {
	var texts []string
	values := c.valuesOf(key)
	for _, p := range values[:min(len(values), valuesNamed)] {
		texts = append(texts, term{key, "=", p.text}.typed())
	}
	if more := len(values) - len(texts); more > 0 {
		texts = append(texts, strconv.Itoa(more)+" more")
	}
	return "nodes have " + strings.Join(texts, ", ")
}

// fold returns text in lower case, without blanks and invisible characters.
func fold(text string) string {
	return strings.Map(func(r rune) rune {
		if r == ' ' || !unicode.IsPrint(r) {
			return -1
		}
		return unicode.ToLower(r)
	}, text)
}

// sameLetters reports whether two texts differ only in letter case, blanks, hyphens and underscores.
func sameLetters(a, b string) bool {
	bare := func(s string) string { return strings.ReplaceAll(strings.ReplaceAll(fold(s), "-", ""), "_", "") }
	return bare(a) == bare(b)
}

// relatedKeys reports whether one key is the other with a prefix or a further word, as memory and memory_bytes.
func relatedKeys(a, b string) bool {
	name := func(key string) string { return fold(key[strings.IndexByte(key, '/')+1:]) }
	a, b = name(a), name(b)
	return a == b || strings.HasPrefix(b, a+"_") || strings.HasPrefix(b, a+"-") || a == "mem" && b == placement.CapabilityMemoryBytes
}

// sameTruth reports whether two texts are spellings of true, or of false, as YAML 1.1 reads them.
func sameTruth(a, b string) bool {
	for _, words := range [][]string{{"true", "yes", "y", "on"}, {"false", "no", "n", "off"}} {
		if slices.Contains(words, fold(a)) && slices.Contains(words, fold(b)) {
			return true
		}
	}
	return false
}

// sameNumber reports whether two texts can be read as the same number, also as YAML 1.1 reads 010 and 0x10.
func sameNumber(a, b string) bool {
	readings := func(text string) (all []float64) {
		if text == "" || strings.IndexByte("0123456789+-.", text[0]) < 0 {
			return nil
		}
		if n, err := units.ParseAmount(text); err == nil {
			all = append(all, n)
		}
		if n, err := strconv.ParseInt(text, 0, 64); err == nil {
			all = append(all, float64(n))
		}
		return all
	}
	return slices.ContainsFunc(readings(a), func(n float64) bool { return slices.Contains(readings(b), n) })
}

// isTypo reports whether two words differ by one letter that is wrong, missing, or swapped with the next.
func isTypo(a, b string) bool {
	x, y := []rune(fold(a)), []rune(fold(b))
	if max(len(x), len(y)) < 3 {
		return false
	}
	for len(x) > 0 && len(y) > 0 && x[0] == y[0] {
		x, y = x[1:], y[1:]
	}
	for len(x) > 0 && len(y) > 0 && x[len(x)-1] == y[len(y)-1] {
		x, y = x[:len(x)-1], y[:len(y)-1]
	}
	return len(x) <= 1 && len(y) <= 1 || len(x) == 2 && len(y) == 2 && x[0] == y[1] && x[1] == y[0]
}
