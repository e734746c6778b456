package placement

import (
	"fmt"
	"strings"
)

// exprOperator is the operator of an expression.
type exprOperator byte

const (
	opPresent exprOperator = iota
	opAbsent
	opEqual
	opNotEqual
	opLess
	opGreater
	opLessOrEqual
	opGreaterOrEqual
)

// CheckExpression returns an error unless expr is a valid expression over nodes: "key"
// (present), "!key" (absent), "key=value", "key!=value", or a comparison with a number or
// size, "key>=16GiB" (also <=, <, >). The key is "zone" (the node's zone), "node" (its id),
// a label, or a capability, in this order. A node without the key satisfies only "!key" and
// "key!=value".
func CheckExpression(expr string) error {
	key, rel, value := splitExpression(expr)
	if err := checkKey("label key", key); err != nil {
		return fmt.Errorf("expression %.80q: %w", expr, err)
	}
	if strings.Contains(value, "!=") || rel == opEqual && value != "" && strings.IndexByte("<>", value[0]) >= 0 {
		return fmt.Errorf("expression %.80q: it has two relations; write key>=8 or key!=value, and give each as an expression of its own", expr)
	}
	if _, ok := parseNumber(value); rel >= opLess && !ok {
		return fmt.Errorf("expression %.80q: %.80q is not a number; compare with one such as 8, 0.5 or 16GiB", expr, value)
	}
	return CheckText("expression on "+key, value)
}

// splitExpression splits expr into key, operator and value.
func splitExpression(expr string) (key string, rel exprOperator, value string) {
	if k, ok := strings.CutPrefix(expr, "!"); ok {
		return k, opAbsent, ""
	}
	i := 0
	for i < len(expr) && expr[i] != '=' && expr[i] != '!' && expr[i] != '<' && expr[i] != '>' {
		i++
	}
	if i == len(expr) {
		return expr, opPresent, ""
	}
	key, value = expr[:i], expr[i+1:]
	after, orEqual := strings.CutPrefix(value, "=")
	switch expr[i] {
	case '=':
		return key, opEqual, value
	case '!':
		if !orEqual {
			return expr, opPresent, "" // not a valid key, so CheckExpression refuses it
		}
		return key, opNotEqual, after
	case '<':
		rel = opLess
	default:
		rel = opGreater
	}
	if orEqual {
		return key, rel + (opLessOrEqual - opLess), after
	}
	return key, rel, value
}

// Matches reports whether the node satisfies an expression (see [CheckExpression]). It does
// not allocate. A capability that is a number is compared by value, and also equals its own
// spelling. A label or text equals only the same text, but <, <=, > and >= read it as a number.
func (n *Node) Matches(expr string) bool {
	key, rel, want := splitExpression(expr)
	got, ok := n.lookupExprKey(key)
	switch rel {
	case opPresent:
		return ok
	case opAbsent:
		return !ok
	case opEqual:
		return ok && got.hasValue(want)
	case opNotEqual:
		return !ok || !got.hasValue(want)
	case opLess, opGreater, opLessOrEqual, opGreaterOrEqual: // handled below
	}
	limit, isLimit := parseNumber(want)
	x, isNumber := got.asNumber()
	if !isLimit || !isNumber { // a missing key is not a number
		return false
	}
	switch rel {
	case opLess:
		return x < limit
	case opGreater:
		return x > limit
	case opLessOrEqual:
		return x <= limit
	default:
		return x >= limit
	}
}

// hasValue reports whether the capability has that value.
func (c *Capability) hasValue(value string) bool {
	if !c.IsNumber {
		return c.Text == value
	}
	n, ok := parseNumber(value)
	return ok && n == c.Number || c.Text != "" && c.Text == value
}

// lookupExprKey returns the value of an expression's key.
func (n *Node) lookupExprKey(key string) (Capability, bool) {
	switch key {
	case "zone":
		return Capability{Text: n.Zone}, n.Zone != ""
	case "node":
		return Capability{Text: n.Name()}, true
	}
	if text, ok := n.Labels.Get(key); ok {
		return Capability{Text: text}, true
	}
	c, ok := n.Capabilities.Get(key)
	if !ok && key == "rack" && n.Rack != "" { // a label "rack" wins, because labels predate Node.Rack
		return Capability{Text: n.Rack}, true
	}
	return c, ok
}

// CheckPeer returns an error unless expr names other chains, as in [Spec.AntiAffinity] and
// [Spec.Colocate]: by a label, "key=value", or by id, "chain=id".
func CheckPeer(expr string) error {
	key, value, ok := strings.Cut(expr, "=")
	if !ok {
		return fmt.Errorf("%.80q: name other chains by a label of theirs, KEY=VALUE, or by chain=ID", expr)
	}
	if key == "chain" {
		_, err := ParseChainID(value)
		return err
	}
	if err := checkKey("label key", key); err != nil {
		return fmt.Errorf("%.80q: %w", expr, err)
	}
	return CheckText("label "+key, value)
}

// PeerMatches reports whether expr names c (see [CheckPeer]).
func PeerMatches(expr string, c *Chain) bool {
	key, want, named := strings.Cut(expr, "=")
	if key == "chain" {
		return named && string(c.ID) == want
	}
	got, ok := c.Spec.Labels.Get(key)
	return ok && named && got == want
}
