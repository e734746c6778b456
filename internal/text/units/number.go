package units

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode"
)

// A Notation says which mark separates the decimals. It matters only for a number such as 1,500 or
// 1.500: every other number shows what its marks mean.
type Notation int

// The notations. The functions of this package use Typed.
const (
	Typed        Notation = iota // 1.500 is one and a half; 1,500 is valid only as a whole number
	Unknown                      // both are refused, except as a whole number
	DecimalPoint                 // 1,500 is fifteen hundred
	DecimalComma                 // 1.500 is fifteen hundred
)

// groupMarks separate thousands in every notation.
const groupMarks = " '\u2019_\u00a0\u202f\u2009"

var errSyntax = errors.New("invalid syntax")

// An ambiguousError is a number whose mark may separate decimals or thousands.
type ambiguousError struct{ whole, rest string }

// Error implements error.
func (e *ambiguousError) Error() string {
	decimal := strings.TrimRight(strings.TrimRight(e.whole+"."+e.rest, "0"), ".")
	if !strings.HasSuffix(e.rest, "0") {
		decimal += "0"
	}
	return fmt.Sprintf("write %s%s or %s", e.whole, e.rest, decimal)
}

// IsAmbiguous reports whether err refuses text because it has two meanings.
func IsAmbiguous(err error) bool {
	var number *ambiguousError
	return errors.As(err, &number) || errors.Is(err, errMilli)
}

// refuse returns the error for text that is not what is wanted.
func refuse(text, wanted string, cause error) error {
	switch {
	case IsAmbiguous(cause):
		return fmt.Errorf("%.40q is ambiguous: %w", text, cause)
	case errors.Is(cause, strconv.ErrRange):
		return fmt.Errorf("%.40q is too large", text)
	}
	return fmt.Errorf("%.40q is not %s", text, wanted)
}

// ParseNumber parses a finite decimal number: 0.5, 0,5, 1e6, 1,234.5, 1 000. Leading zeros mean
// nothing.
func ParseNumber(text string) (float64, error) { return Typed.ParseNumber(text) }

// ParseNumber is like the function [ParseNumber].
func (n Notation) ParseNumber(text string) (float64, error) {
	f, err := n.float(strings.TrimSpace(text))
	if err != nil {
		return 0, refuse(text, "a number", err)
	}
	return f, nil
}

// ParseFraction parses a number, or a percentage as a number: 0.9, 90%.
func ParseFraction(text string) (float64, error) { return Typed.ParseFraction(text) }

// ParseFraction is like the function [ParseFraction].
func (n Notation) ParseFraction(text string) (float64, error) {
	digits, percent := strings.CutSuffix(strings.TrimSpace(text), "%")
	f, err := n.float(strings.TrimSpace(digits))
	if err != nil {
		return 0, refuse(text, "a number", err)
	}
	if percent { // f / 100 would turn 0.7% into 0.006999…
		return strconv.ParseFloat(strconv.FormatFloat(f, 'f', -1, 64)+"e-2", 64)
	}
	return f, nil
}

// ParseInt parses a whole number: 2, 2.0, 010 (ten), 1,000, 1e6.
func ParseInt(text string) (int64, error) { return Typed.ParseInt(text) }

// ParseInt is like the function [ParseInt].
func (n Notation) ParseInt(text string) (int64, error) {
	i, err := n.whole(strings.TrimSpace(text))
	if err != nil {
		return 0, refuse(text, "a whole number", err)
	}
	return i, nil
}

// ParseUint is like [ParseInt] for numbers from 0 to 2^64-1.
func ParseUint(text string) (uint64, error) {
	if u, err := strconv.ParseUint(text, 10, 64); err == nil {
		return u, nil
	}
	i, err := ParseInt(text)
	if i < 0 {
		return 0, fmt.Errorf("%.40q is negative", text)
	}
	return uint64(i), err
}

// ParseBool parses true and false, yes and no, on and off, 1 and 0, in any letter case, and the
// words that spreadsheets write for them in some other languages.
func ParseBool(text string) (bool, error) {
	switch strings.ToLower(strings.TrimSpace(text)) {
	case "true", "t", "yes", "y", "on", "1", "wahr", "vrai", "verdadero", "verdadeiro", "vero", "waar", "sant", "ja":
		return true, nil
	case "false", "f", "no", "n", "off", "0", "falsch", "faux", "falso", "onwaar", "falskt", "nein":
		return false, nil
	}
	return false, fmt.Errorf("%.40q is neither true nor false", text)
}

// NotationOf returns the notation that the number at the start of text shows, or Unknown.
func NotationOf(text string) Notation {
	digits, _ := cutNumber(strings.TrimSpace(text))
	plain, err := Unknown.plain(digits)
	last := strings.LastIndexAny(digits, ".,")
	switch {
	case err != nil || last < 0:
		return Unknown
	case strings.Contains(plain, ".") == (digits[last] == '.'):
		return DecimalPoint
	}
	return DecimalComma
}

// FormatInt formats a number with a comma after each group of three digits.
func FormatInt(n int) string {
	s := strconv.Itoa(n)
	for i := len(s) - 3; i > 0 && s[i-1] != '-'; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}

func (n Notation) float(digits string) (float64, error) {
	plain, err := n.plain(digits)
	if err != nil {
		return 0, err
	}
	return strconv.ParseFloat(plain, 64)
}

func (n Notation) whole(digits string) (int64, error) {
	switch hasComma := strings.Contains(digits, ","); {
	case n == Typed && hasComma: // as the commands print it
		n = DecimalPoint
	case n == Typed:
		n = Unknown
	case n != Unknown || strings.HasSuffix(digits, "000"):
	case hasComma: // 4,096 is whole only if the comma separates thousands
		n = DecimalPoint
	default:
		n = DecimalComma
	}
	plain, err := n.plain(digits)
	if err != nil {
		return 0, err
	}
	if whole, decimals, _ := strings.Cut(plain, "."); strings.Trim(decimals, "0") == "" && !strings.ContainsAny(whole, "eE") {
		return strconv.ParseInt(whole, 10, 64)
	}
	f, err := strconv.ParseFloat(plain, 64)
	switch {
	case err != nil:
		return 0, err
	case f != math.Trunc(f):
		return 0, errSyntax
	}
	return round(f)
}

// round returns the integer nearest to f.
func round(f float64) (int64, error) {
	if math.Abs(f) >= math.MaxInt64 {
		return 0, strconv.ErrRange
	}
	return int64(math.Round(f)), nil
}

// cutNumber splits text after the number with which it begins, and drops the blanks after it.
func cutNumber(text string) (digits, rest string) {
	end := 0
	for i, r := range text {
		switch {
		case isDigit(r):
			end = i + 1
		case r == '.' && i == end && i > 0: // 5. is a number
			end = i + 1
		case r == '.' || r == ',' || strings.ContainsRune(groupMarks, r):
		case (r == 'e' || r == 'E') && i == end:
		case (r == '+' || r == '-') && (i == 0 || text[i-1] == 'e' || text[i-1] == 'E'):
		default:
			return text[:end], strings.TrimLeftFunc(text[end:], unicode.IsSpace)
		}
	}
	return text[:end], strings.TrimLeftFunc(text[end:], unicode.IsSpace)
}

func isDigit(r rune) bool { return '0' <= r && r <= '9' }

func onlyDigits(s string) bool { return strings.TrimLeftFunc(s, isDigit) == "" }

// plain returns a number as package strconv reads it: with a decimal point, and without groups.
func (n Notation) plain(digits string) (string, error) {
	sign, exponent := "", ""
	if strings.HasPrefix(digits, "-") || strings.HasPrefix(digits, "+") {
		sign, digits = digits[:1], digits[1:]
	}
	if i := strings.IndexAny(digits, "eE"); i >= 0 {
		digits, exponent = digits[:i], digits[i:]
	}
	whole, decimals := digits, ""
	if i := strings.LastIndexAny(digits, ".,"); i >= 0 && strings.IndexByte(digits, digits[i]) == i {
		before, after, isComma := digits[:i], digits[i+1:], digits[i] == ','
		mayGroup := exponent == "" && len(after) == 3 && len(before) <= 3 && before != "" && before[0] != '0' && onlyDigits(before+after)
		switch {
		case isComma && (before == "" || after == ""):
			return "", errSyntax
		case mayGroup && (n == Unknown || n == Typed && isComma):
			return "", &ambiguousError{sign + before, after}
		case !mayGroup || isComma == (n == DecimalComma):
			whole, decimals = before, after
		}
	}
	whole, ok := ungroup(whole)
	if !ok || !onlyDigits(decimals) || whole+decimals == "" {
		return "", errSyntax
	}
	if decimals != "" {
		whole += "." + decimals
	}
	return sign + whole + exponent, nil
}

// ungroup removes the marks between groups of three digits, and reports whether only digits remain.
func ungroup(digits string) (string, bool) {
	for _, r := range digits {
		if isDigit(r) {
			continue
		}
		groups := strings.Split(digits, string(r))
		ok := strings.ContainsRune(groupMarks+".,", r) && groups[0] != "" && len(groups[0]) <= 3
		for _, group := range groups[1:] {
			ok = ok && len(group) == 3
		}
		digits = strings.Join(groups, "")
		return digits, ok && onlyDigits(digits)
	}
	return digits, true
}
