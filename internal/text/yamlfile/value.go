package yamlfile

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Kind is the shape of a value.
type Kind string

// The kinds, named as in error messages.
const (
	Scalar  Kind = "a single value"
	List    Kind = "a list"
	Mapping Kind = "a mapping"
)

// Value is a part of a file. Aliases share it, so it must not be changed.
type Value struct {
	Kind   Kind
	Line   int
	Text   string   // of a scalar, as typed
	Plain  bool     // the scalar has no quotes
	Items  []*Value // of a list
	Fields []Field  // of a mapping, in the order of the file
}

// Field is a key of a mapping with its value.
type Field struct {
	Key      string
	Line     int
	Value    *Value
	Document int // of a top-level key: how many documents come before its own
}

// Empty reports whether nothing was typed, not even quotes.
func (v *Value) Empty() bool { return v.Plain && v.Text == "" }

// Null reports whether v is empty, or one of YAML's words for that.
func (v *Value) Null() bool {
	return v.Plain && slices.Contains([]string{"", "~", "null", "Null", "NULL"}, v.Text)
}

// Locate adds the line to an error that begins with the path of a value, such as "nodes[1].name: ".
// If the file has only the start of that path, it is the line of that.
func (v *Value) Locate(err error) error {
	path, _, _ := strings.Cut(err.Error(), ": ")
	line := 0
	for step := range strings.FieldsFuncSeq(path, func(r rune) bool { return strings.ContainsRune(".[]", r) }) {
		if i := slices.IndexFunc(v.Fields, func(f Field) bool { return strings.EqualFold(f.Key, step) }); i >= 0 {
			line, v = v.Fields[i].Line, v.Fields[i].Value
		} else if i, bad := strconv.Atoi(step); bad == nil && i >= 0 && i < len(v.Items) {
			line, v = v.Items[i].Line, v.Items[i]
		}
	}
	if line == 0 {
		return err
	}
	return fmt.Errorf("line %d: %w", line, err)
}

// Decimal rewrites the numbers that only YAML and Go know, such as 0x1F and 10_00, in decimal digits.
// It returns other text as it is, for package units. A leading zero never means octal.
func Decimal(text string) string {
	digits := strings.ReplaceAll(text, "_", "")
	if floatForm.MatchString(digits) {
		return digits
	}
	if n, ok := integer(digits); ok {
		return n
	}
	return text
}

var floatForm = regexp.MustCompile(`^[-+]?(\.[0-9]+|[0-9]+(\.[0-9]*)?)([eE][-+]?[0-9]+)?$`)

// integer rewrites an integer in Go's syntax in decimal digits.
func integer(digits string) (decimal string, ok bool) {
	if n, err := strconv.ParseInt(digits, 0, 64); err == nil {
		return strconv.FormatInt(n, 10), true
	}
	n, err := strconv.ParseUint(digits, 0, 64)
	return strconv.FormatUint(n, 10), err == nil
}

// Misread returns the text that builds up to feature level 8 made of a scalar. They took whatever
// looks like a number or a boolean in YAML 1.1 for one, and printed it as JSON: 010 became 8, no became
// false, and 1.10 became 1.1. Data directories and clusters still have such names.
func (v *Value) Misread() string {
	if !v.Plain || v.Text == "" || v.Text[0] == '_' {
		return v.Text
	}
	switch v.Text {
	case "y", "Y", "yes", "Yes", "YES", "on", "On", "ON", "True", "TRUE":
		return "true"
	case "n", "N", "no", "No", "NO", "off", "Off", "OFF", "False", "FALSE":
		return "false"
	}
	digits := strings.ReplaceAll(v.Text, "_", "")
	if n, ok := integer(digits); ok {
		return n
	}
	f, err := strconv.ParseFloat(digits, 64)
	switch {
	case err != nil || !floatForm.MatchString(digits):
		return v.Text
	case f != 0 && (math.Abs(f) < 1e-6 || math.Abs(f) >= 1e21):
		return strings.Replace(strconv.FormatFloat(f, 'e', -1, 64), "e-0", "e-", 1)
	}
	return strconv.FormatFloat(f, 'f', -1, 64)
}
