package placement

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/holdfast-cluster/holdfast/internal/text/units"
)

// Capability is a property of a node that rarely changes: a number or a text.
type Capability struct {
	Key      string
	Number   float64 // the value if IsNumber, otherwise 0; always finite
	Text     string  // the value, unless IsNumber; a number may keep its original spelling here
	IsNumber bool
}

// Capabilities is sorted by key, without duplicates. Create it with [CapabilitiesOf].
type Capabilities []Capability

// CapabilitiesMax is the maximum number of capabilities of a node.
const CapabilitiesMax = 64

// Keys of the capabilities that every node publishes if its operating system provides them.
const (
	CapabilityCores       = "cores"
	CapabilityMemoryBytes = "memory_bytes"
	CapabilityDiskBytes   = "disk_bytes"
)

// CapabilityEmptyCopies has the value "ready" on a node that needs no task for a copy
// without content: the copy is ready as soon as the state lists it.
const CapabilityEmptyCopies = "empty_copies"

// CapabilitiesOf returns the capabilities in m. A value must be a string, float64, int,
// int64 or uint64, or a [Capability], whose key is ignored.
func CapabilitiesOf(m map[string]any) (Capabilities, error) {
	var list Capabilities
	for _, k := range sortedKeys(m) {
		c := Capability{Key: k, IsNumber: true}
		switch x := m[k].(type) {
		case Capability:
			c.Number, c.Text, c.IsNumber = x.Number, x.Text, x.IsNumber
		case string:
			c.Text, c.IsNumber = x, false
		case float64:
			c.Number = x + 0 // turn negative zero into zero
		case int:
			c.Number = float64(x)
		case int64:
			c.Number = float64(x)
		case uint64:
			c.Number = float64(x)
		default:
			return nil, fmt.Errorf("capability %s: it is neither a number nor a text", k)
		}
		list = append(list, c)
	}
	return list, list.Check()
}

// Check returns an error unless the capabilities are sorted, without duplicates, and within
// their limits.
func (l Capabilities) Check() error {
	if len(l) > CapabilitiesMax {
		return fmt.Errorf("%d capabilities given: at most %d are allowed", len(l), CapabilitiesMax)
	}
	for i, x := range l {
		if err := checkKey("capability key", x.Key); err != nil {
			return err
		}
		if i > 0 && l[i-1].Key >= x.Key {
			return fmt.Errorf("capability key %q follows %q: capabilities must be sorted, each key once", x.Key, l[i-1].Key)
		}
		if math.IsNaN(x.Number) || math.IsInf(x.Number, 0) {
			return fmt.Errorf("capability %s: %v is not a finite number", x.Key, x.Number)
		}
		if err := CheckText("capability "+x.Key, x.Text); err != nil {
			return err
		}
	}
	return nil
}

// Get returns the capability with that key, if there is one.
func (l Capabilities) Get(key string) (Capability, bool) {
	i, ok := slices.BinarySearchFunc(l, key, func(a Capability, k string) int { return cmp.Compare(a.Key, k) })
	if !ok {
		return Capability{}, false
	}
	return l[i], true
}

// Map returns the capabilities as a new map of float64 and string values. It is never nil.
func (l Capabilities) Map() map[string]any {
	m := make(map[string]any, len(l))
	for _, x := range l {
		if m[x.Key] = x.Text; x.IsNumber {
			m[x.Key] = x.Number
		}
	}
	return m
}

// ParseCapability parses KEY=VALUE from a command line. A value that looks like a number or
// a size (8, 1.5, 16GiB, 24gb, 24 GB, 24G) is a number. Any other value is a text, as is one in
// quotes, and one whose unit is a single small letter (4k, 10g).
//
// Some numbers may be meant as names (10G, 4K, 1.10). Their spelling is kept in Text, so that an expression
// such as nic=10G still matches.
func ParseCapability(word string) (Capability, error) {
	key, value, ok := strings.Cut(word, "=")
	if !ok {
		return Capability{}, fmt.Errorf("capability %.80q: give KEY=VALUE, such as cores=8, ssd_bytes=2TiB or gpu=a100", word)
	}
	value = strings.TrimSpace(value)
	c := Capability{Key: strings.TrimSpace(key), Text: value}
	if n, ok := parseCommandLineNumber(value); ok {
		c.Number, c.IsNumber = n+0, true
		if _, usual := parseNumber(value); usual && !parsingLosesZeros(value) {
			c.Text = ""
		}
	} else if strings.HasPrefix(value, `"`) {
		text, err := strconv.Unquote(value)
		if err != nil {
			return Capability{}, fmt.Errorf("capability %.80q: the text has no closing quote", word)
		}
		c.Text = text
	} else if len(value) >= 2 && value[0] == '\'' && value[len(value)-1] == '\'' {
		c.Text = value[1 : len(value)-1]
	}
	return c, Capabilities{c}.Check()
}

// parsingLosesZeros reports whether parsing a decimal number would lose leading or trailing zeros, as in 07 or 1.10.
func parsingLosesZeros(value string) bool {
	whole, fraction, _ := strings.Cut(value, ".")
	return strings.Trim(value, "0123456789.") == "" && !strings.ContainsAny(value, "eE") &&
		(len(whole) > 1 && whole[0] == '0' || strings.HasSuffix(fraction, "0"))
}

// parseCommandLineNumber parses a number as a user types it on the command line. It accepts more spellings
// of units than parseNumber, which reads the values in the replicated state.
func parseCommandLineNumber(value string) (float64, bool) {
	if n, ok := parseNumber(value); ok {
		return n, true
	}
	// A single trailing letter usually marks a name (4k, 1080p, 7B), so only K, M, G and T count as units.
	unit := strings.TrimLeft(value, "0123456789. ")
	if unit == "" || len(unit) == 1 && !strings.ContainsAny(unit, "KMGT") || !unicode.IsLetter(rune(unit[0])) {
		return 0, false
	}
	n, err := units.ParseAmount(value)
	return n, err == nil
}

// asNumber returns the capability as a number, if it is one or its text can be parsed as one.
func (c *Capability) asNumber() (float64, bool) {
	if c.IsNumber {
		return c.Number, true
	}
	return parseNumber(c.Text)
}

// parseNumber parses a decimal number, or a size with a unit: KB to TB are powers of 1000,
// KiB to TiB of 1024. It rejects infinities, NaN and other bases. It does not allocate,
// except for invalid text that starts like a number.
func parseNumber(s string) (n float64, ok bool) {
	digits, unit := cutUnit(s)
	if digits == "" {
		return 0, false
	}
	for i := range len(digits) {
		if strings.IndexByte("0123456789.+-eE", digits[i]) < 0 {
			return 0, false
		}
	}
	f, err := strconv.ParseFloat(digits, 64)
	n = f * unit
	return n, err == nil && !math.IsInf(n, 0)
}

// cutUnit splits a size such as "16KiB" into its digits ("16") and the value of its unit (1024).
func cutUnit(s string) (digits string, unit float64) {
	base, end := 1000.0, len(s)-2
	if strings.HasSuffix(s, "iB") {
		base, end = 1024, len(s)-3
	} else if !strings.HasSuffix(s, "B") {
		return s, 1
	}
	if end < 0 {
		return "", 0
	}
	unit = 1
	switch s[end] {
	case 'T':
		unit *= base
		fallthrough
	case 'G':
		unit *= base
		fallthrough
	case 'M':
		unit *= base
		fallthrough
	case 'K', 'k':
		return s[:end], unit * base
	}
	return "", 0
}
