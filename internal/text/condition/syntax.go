package condition

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Operators of the stored grammar that have no sign between a key and a value.
const (
	present = ""
	absent  = "!"
)

// term is one condition in its parts.
type term struct{ key, op, value string }

// String returns the term in the stored grammar.
func (t term) String() string {
	if t.op == absent {
		return absent + t.key
	}
	return t.key + t.op + t.value
}

func (t term) excludes() bool { return t.op == absent || t.op == "!=" }
func (t term) equates() bool  { return t.op == "=" || t.op == "!=" }
func (t term) compares() bool { return strings.ContainsAny(t.op, "<>") }

// typed returns how to type the term, with quotes if its value needs them.
func (t term) typed() string {
	if t.equates() && !isPlain(t.value) {
		t.value = `"` + t.value + `"`
	}
	return t.String()
}

// stored splits a valid condition of the stored grammar.
func stored(expr string) term {
	if key, ok := strings.CutPrefix(expr, absent); ok {
		return term{key: key, op: absent}
	}
	i := strings.IndexAny(expr, "=!<>")
	if i < 0 {
		return term{key: expr}
	}
	end := i + 1
	if expr[i] != '=' && strings.HasPrefix(expr[end:], "=") {
		end++
	}
	return term{expr[:i], expr[i:end], expr[end:]}
}

// isPlain reports whether a value has only characters that mean themselves wherever they stand.
func isPlain(value string) bool {
	return !strings.ContainsFunc(value, func(r rune) bool { return !inKey(r) && !strings.ContainsRune(":+@%#", r) })
}

func inKey(r rune) bool {
	return unicode.IsLetter(r) || unicode.IsDigit(r) || strings.ContainsRune("._-/", r)
}

// cutKey splits text after the key that it begins with, and drops the blanks around that.
func cutKey(text string) (key, rest string) {
	text = strings.TrimSpace(text)
	rest = strings.TrimLeftFunc(text, inKey)
	return text[:len(text)-len(rest)], strings.TrimSpace(rest)
}

// cutOperator returns the stored spelling of the operator that text begins with, or "", and what follows it.
func cutOperator(text string) (op, rest string) {
	for _, s := range [][2]string{
		{"===", "="},
		{"!==", "!="},
		{"==", "="},
		{"!=", "!="},
		{"=!", "!="},
		{"<>", "!="},
		{"≠", "!="},
		{">=", ">="},
		{"=>", ">="},
		{"≥", ">="},
		{"<=", "<="},
		{"=<", "<="},
		{"≤", "<="},
		{"=", "="},
		{">", ">"},
		{"<", "<"},
	} {
		if rest, ok := strings.CutPrefix(text, s[0]); ok {
			return s[1], strings.TrimSpace(rest)
		}
	}
	for _, s := range [][2]string{{"notin", "!="}, {"not in", "!="}, {"in", "="}} {
		if rest, ok := cutWord(text, s[0]); ok && rest != "" && strings.IndexByte(" ([{", rest[0]) >= 0 {
			return s[1], strings.TrimSpace(rest)
		}
	}
	return "", text
}

// cutWord is strings.CutPrefix in any letter case.
func cutWord(text, word string) (rest string, found bool) {
	if len(text) < len(word) || !strings.EqualFold(text[:len(word)], word) {
		return text, false
	}
	return text[len(word):], true
}

// beginsCondition reports whether text begins with what can only be a condition.
func beginsCondition(text string) bool {
	key, rest := cutKey(text)
	op, _ := cutOperator(rest)
	return key != "" && op != "" || key == "" && strings.HasPrefix(rest, absent)
}

// closing returns the quote that ends what r begins, or 0.
func closing(r rune) rune {
	switch r {
	case '"', '\'', '`':
		return r
	case '“':
		return '”'
	case '„':
		return '“'
	case '‘':
		return '’'
	}
	return 0
}

// quotedLen returns the length of the quoted text that text begins with, or 0.
func quotedLen(text string) int {
	open, size := utf8.DecodeRuneInString(text)
	if end := closing(open); end != 0 {
		if i := strings.IndexRune(text[size:], end); i >= 0 {
			return size + i + utf8.RuneLen(end)
		}
	}
	return 0
}

// unquote removes the quotes around text, and reports whether it had any.
func unquote(text string) (string, bool) {
	if text == "" || quotedLen(text) != len(text) {
		return text, false
	}
	_, first := utf8.DecodeRuneInString(text)
	_, last := utf8.DecodeLastRuneInString(text)
	return text[first : len(text)-last], true
}

// unbracket removes the brackets around text.
func unbracket(text string) string {
	if n := len(text); n >= 2 && slices.Contains([]string{"()", "[]", "{}"}, text[:1]+text[n-1:]) &&
		!strings.Contains(text[1:n-1], text[n-1:]) {
		return strings.TrimSpace(text[1 : n-1])
	}
	return text
}

// split splits text at the separators outside quotes for which cuts is true. rest is what follows the separator.
func split(text string, separators []string, cuts func(separator, rest string) bool) (parts []string) {
	start := 0
	for i := 0; i < len(text); i++ {
		if n := quotedLen(text[i:]); n > 0 {
			i += n - 1
			continue
		}
		for _, separator := range separators {
			if text[i] != separator[0] { // none begins with a letter
				continue
			}
			if rest, ok := cutWord(text[i:], separator); ok && cuts(separator, rest) {
				parts = append(parts, strings.TrimSpace(text[start:i]))
				start = i + len(separator)
				i = start - 1
				break
			}
		}
	}
	return append(parts, strings.TrimSpace(text[start:]))
}

// conjuncts splits text into the conditions that must all hold.
func conjuncts(text string) []string {
	text, _ = unquote(strings.TrimSpace(text))
	return split(unbracket(text), []string{"&&", "&", ",", ";", " and "}, func(separator, rest string) bool {
		return separator == "&&" || beginsCondition(rest)
	})
}

// items splits a list of values.
func items(text string) []string {
	separators := []string{",", ";", "||", "|", " or ", " and "}
	return split(unbracket(text), separators, func(string, string) bool { return true })
}
