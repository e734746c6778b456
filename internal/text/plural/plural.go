// Package plural words a number of things in English. It has no state.
package plural

import (
	"strconv"

	"github.com/holdfast-cluster/holdfast/internal/text/units"
)

// Form returns the form of a word that goes with the number n.
func Form(n int, one, many string) string {
	if n == 1 {
		return one
	}
	return many
}

// Of returns n in plain digits with a regular noun: "1 chain", "1200 chains".
func Of(n int, noun string) string { return strconv.Itoa(n) + " " + Form(n, noun, noun+"s") }

// Grouped returns n in groups of digits with the form that goes with it: "1 copy", "1,200 copies".
func Grouped(n int, one, many string) string { return units.FormatInt(n) + " " + Form(n, one, many) }
