package findings

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// NamesMax is how many nodes or chains a sentence names.
const NamesMax = 4

// num formats a number with a comma after each group of three digits.
func num(n int) string {
	s := strconv.Itoa(n)
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}

// pick returns the form of a word that goes with the number n.
func pick(n int, one, many string) string {
	if n == 1 {
		return one
	}
	return many
}

func plural(n int, one, many string) string { return num(n) + " " + pick(n, one, many) }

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

// sentence makes a sentence of a clause that does not begin with a name.
func sentence(clause string) string {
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
func span(d time.Duration) string {
	switch {
	case d > 2*time.Minute:
		d = d.Round(time.Minute)
	case d >= 10*time.Second:
		d = d.Round(time.Second)
	case d >= time.Second:
		d = d.Round(100 * time.Millisecond)
	default:
		d = d.Round(time.Millisecond)
	}
	return strings.Replace(strings.Replace(d.String(), "m0s", "m", 1), "h0m", "h", 1)
}

// Bytes formats a number of bytes with about three digits.
func Bytes(n int64) string {
	value, unit := float64(n), 0
	for value >= 1024 && unit < 6 {
		value, unit = value/1024, unit+1
	}
	if unit == 0 {
		return fmt.Sprintf("%d B", n)
	}
	form := "%.1f %ciB"
	if value >= 100 {
		form = "%.0f %ciB"
	}
	return fmt.Sprintf(form, value, "KMGTPE"[unit-1])
}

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
	return strconv.Quote(reason)
}
