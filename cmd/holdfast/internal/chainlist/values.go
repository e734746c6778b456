package chainlist

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
)

// operators are the characters with which the operator of a condition begins.
const operators = "=<>!"

// value is a cell, or a value of JSON.
type value struct {
	text     string
	notation units.Notation
	nested   bool // text is a valid JSON object or array
}

// isNothing reports whether v is what tables and databases write for a missing value.
func (v value) isNothing() bool {
	return len(v.text) <= len("null") && slices.Contains([]string{"", "-", "null", "n/a", "na", "nan", `\n`}, strings.ToLower(v.text))
}

// isSheetError reports whether text is what a spreadsheet shows for a formula that has failed.
func isSheetError(text string) bool {
	if code, ok := strings.CutPrefix(text, "Err:"); ok { // LibreOffice
		return len(code) == 3 && isDigits(code)
	}
	name, ok := strings.CutPrefix(text, "#")
	return ok && slices.Contains([]string{
		"N/A", "REF!", "VALUE!", "DIV/0!", "NAME?", "NUM!", "NULL!", "SPILL!", "CALC!", "FIELD!", "ERROR!",
		"NV", "BEZUG!", "WERT!", "ZAHL!", "VALEUR!", "NOM?", "N/D", "¡REF!", "¡VALOR!", "¡DIV/0!", "¿NOMBRE?",
	}, name)
}

// checkExport refuses what a program has written because it could not write the value.
func (v value) checkExport() error {
	isType := strings.HasSuffix(v.text, "[]") || strings.HasPrefix(v.text, "System.Collections.")
	switch {
	case isSheetError(v.text):
		return fmt.Errorf("%s is an error of a spreadsheet: correct the formula, or empty the cell", v.text)
	case isType && strings.HasPrefix(v.text, "System."):
		return errPowerShell(v.text)
	}
	return nil
}

func errPowerShell(text string) error {
	return fmt.Errorf("PowerShell has written %.40s instead of the values: use ConvertTo-Json -Depth 5", text)
}

func (v value) setText(to *string) error {
	if v.nested {
		return errors.New("expected one value, not a list or an object")
	}
	*to = v.text
	return nil
}

// setField sets a field of spec, to which field points.
func (v value) setField(spec *api.Spec, field any) (err error) {
	switch f := field.(type) {
	case **int:
		var n int64
		n, err = v.notation.ParseInt(v.text)
		*f = new(int(n))
	case **int64:
		*f = new(int64)
		**f, err = v.notation.ParseSize(v.text)
	case **float64:
		*f = new(float64)
		**f, err = v.notation.ParseFraction(v.text)
	case **bool:
		if *f = new(true); !strings.EqualFold(v.text, "x") { // a tick
			**f, err = units.ParseBool(v.text)
		}
	case **api.Duration:
		d, err := v.notation.ParseDuration(v.text)
		*f = new(api.Duration(d))
		return err
	case *api.NullString:
		if f != &spec.Pool { // the others are keywords
			v.text = strings.ToLower(v.text)
		}
		return v.setText((*string)(f))
	case *[]string:
		*f, err = v.conditions()
	case *map[string]string:
		if *f == nil {
			*f = map[string]string{}
		}
		return v.pairs(func(key string, v value) error { return addLabel(spec, key, v) })
	case *map[string]float64:
		if *f == nil {
			*f = map[string]float64{}
		}
		return v.pairs(func(key string, v value) error { return addUse(spec, key, v) })
	default:
		return errors.New("a list cannot have this setting")
	}
	return err
}

func addLabel(spec *api.Spec, key string, v value) error {
	var text string
	if err := v.setText(&text); err != nil {
		return err
	}
	return add(&spec.Labels, key, text)
}

func addUse(spec *api.Spec, name string, v value) error {
	amount, err := v.notation.ParseAmount(v.text)
	if err != nil {
		return err
	}
	return add(&spec.Uses, name, amount)
}

func add[V any](m *map[string]V, key string, v V) error {
	if _, twice := (*m)[key]; twice {
		return errors.New("it is given twice")
	}
	if *m == nil {
		*m = map[string]V{}
	}
	(*m)[key] = v
	return nil
}

// open prepares a value that has several parts: a cell may have JSON, too.
func (v *value) open() error {
	if strings.HasPrefix(v.text, "System.") && !strings.Contains(v.text, "=") {
		return errPowerShell(v.text)
	}
	v.nested = v.nested || isJSON(v.text) && checkJSON(v.text) == nil
	return nil
}

// conditions returns the conditions of a JSON array, or of a text such as "zone=a; cores>=8".
func (v value) conditions() ([]string, error) {
	if items, ok := arrayItems(v.text); ok && !v.nested {
		return items, nil
	}
	if err := v.open(); err != nil {
		return nil, err
	}
	if !v.nested {
		onlyKeys := !strings.ContainsAny(v.text, operators)
		return splitParts(v.text, ",;", func(next string) bool { return onlyKeys || beginsWithKey(next, operators) }), nil
	}
	if v.text[0] != '[' {
		return nil, errors.New(`expected a list, such as ["zone=a"]`)
	}
	all := []string{}
	err := eachValue(v.text, func(_ string, item value) error {
		all = append(all, "")
		return item.setText(&all[len(all)-1])
	})
	return all, err
}

// pairs visits the members of a JSON object, or those of a text such as "team=a; tier=gold".
func (v value) pairs(visit func(key string, v value) error) error {
	if err := v.open(); err != nil {
		return err
	}
	named := func(key string, v value) error {
		if err := visit(key, v); err != nil {
			return fmt.Errorf("%.40s: %w", key, err)
		}
		return nil
	}
	pair := func(_ string, part value) error {
		key, text, ok := strings.Cut(part.text, "=")
		if !ok || part.nested {
			return fmt.Errorf("%.40q is not KEY=VALUE", part.text)
		}
		if text = trim(text); len(text) > 1 && text[0] == '"' && text[len(text)-1] == '"' {
			text = text[1 : len(text)-1]
		}
		return named(trim(key), value{text: text, notation: v.notation})
	}
	switch {
	case v.nested && v.text[0] == '{':
		return eachValue(v.text, named)
	case v.nested:
		return eachValue(v.text, pair)
	case strings.HasPrefix(v.text, "@{") && strings.HasSuffix(v.text, "}"): // an object of PowerShell
		v.text = v.text[2 : len(v.text)-1]
	}
	for _, part := range splitParts(v.text, ",;|", func(next string) bool { return beginsWithKey(next, "=") }) {
		if err := pair("", value{text: part}); err != nil {
			return err
		}
	}
	return nil
}

// beginsWithKey reports whether the first word of text, if any, is followed by an operator.
func beginsWithKey(text, operators string) bool {
	end := strings.IndexAny(text, operators+" ,;|")
	if end < 0 {
		return false
	}
	rest := trim(text[end:])
	return rest != "" && strings.IndexByte(operators, rest[0]) >= 0
}

// splitParts splits text at line ends, and at each character of seps after which a new part begins,
// so that "name=Acme, Inc" stays whole. It also splits "a=1 b=2". It does not split inside quotes.
func splitParts(text, seps string, begins func(next string) bool) []string {
	words := strings.Fields(text)
	if !slices.ContainsFunc(words, func(word string) bool {
		return !beginsWithKey(word, operators) || strings.IndexAny(word, "=<>") == 0 || strings.HasPrefix(word, "!=")
	}) {
		seps, text = seps+" ", strings.Join(words, " ")
	}
	var parts []string
	start, quoted := 0, false
	for i, r := range text + "\n" {
		quoted = quoted != (r == '"')
		if i == len(text) || !quoted && (r == '\n' || strings.ContainsRune(seps, r) && (i+1 == len(text) || begins(trim(text[i+1:])))) {
			if part := trim(text[start:i]); part != "" {
				parts = append(parts, part)
			}
			start = i + 1
		}
	}
	return parts
}
