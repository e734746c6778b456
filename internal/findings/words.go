package findings

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/text/plaintext"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
	"github.com/holdfast-cluster/holdfast/placement"
)

// NamesMax is how many nodes or chains a sentence names.
const NamesMax = 4

// num formats a number with a comma after each group of three digits.
func num(n int) string { return units.FormatInt(n) }

// list joins names with commas and a word, and counts those after the first few.
func list(names []string, word string) string {
	last := len(names) - 1
	switch {
	case len(names) > NamesMax:
		return fmt.Sprintf("%s %s %s more", strings.Join(names[:NamesMax-1], ", "), word, num(len(names)-NamesMax+1))
	case last < 1:
		return strings.Join(names, "")
	}
	return fmt.Sprintf("%s %s %s", strings.Join(names[:last], ", "), word, names[last])
}

// Sentence makes a sentence of a clause that does not begin with a name.
func Sentence(clause string) string {
	if clause == "" {
		return ""
	}
	return strings.ToUpper(clause[:1]) + strings.TrimSuffix(clause[1:], ".") + "."
}

// join joins the sentences that are not empty.
func join(sentences ...string) string {
	text := ""
	for _, s := range sentences {
		if text != "" && s != "" {
			text += " "
		}
		text += s
	}
	return text
}

// span formats a duration; short ones are more precise.
func span(d time.Duration) string { return units.FormatDurationRough(d) }

// Bytes formats a number of bytes with about three digits.
func Bytes(n int64) string { return units.FormatSize(n) }

// Amount formats an amount of a named resource.
func Amount(amount float64) string {
	a, err := placement.AmountOf(amount)
	if err != nil { // a sum can be above the limit
		return strconv.FormatFloat(amount, 'f', -1, 64)
	}
	return a.String()
}

// quoted formats the reason of an operator.
func quoted(reason string) string {
	if reason == "" {
		return "no reason given"
	}
	return plaintext.Quote(reason)
}
