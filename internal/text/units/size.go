package units

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

const prefixes = "kmgtpe"

var errMilli = errors.New("m may be a thousandth or a million: write 0.5 or 500MB")

// ParseSize parses a number of bytes: 4096, 24G, 24gb, 11.1 KiB, 500Mi, 2 gigabytes. Letter case
// means nothing: k and kB are 1000, Ki and KiB are 1024.
func ParseSize(text string) (int64, error) { return Typed.ParseSize(text) }

// ParseSize is like the function [ParseSize].
func (n Notation) ParseSize(text string) (int64, error) {
	size, err := n.size(strings.TrimSpace(text))
	if err != nil || size < 0 {
		return 0, refuse(text, "a number of bytes, such as 500GiB, 20GB or 4096", err)
	}
	return size, nil
}

// ParseRate parses a number of bytes per second: a size, with or without /s. It refuses what may be
// bits: 100Mb/s, 100Mbit/s, 100Mbps.
func ParseRate(text string) (int64, error) {
	size, perSecond := strings.CutSuffix(strings.TrimSpace(text), "/s")
	if perSecond && strings.HasSuffix(size, "b") || strings.HasSuffix(size, "bps") || strings.Contains(strings.ToLower(size), "bit") {
		return 0, fmt.Errorf("%.40q looks like bits: write bytes, such as 125MB/s for 1 Gbit/s", text)
	}
	return ParseSize(size)
}

func (n Notation) size(text string) (int64, error) {
	if text == "empty" { // see FormatSizeDecimal
		return 0, nil
	}
	digits, name := cutNumber(text)
	unit, known := bytesIn(name)
	switch {
	case !known:
		return 0, errSyntax
	case unit == 1:
		if size, err := n.whole(digits); !errors.Is(err, errSyntax) {
			return size, err
		}
	}
	f, err := n.float(digits)
	if err != nil || f < 0 {
		return -1, err
	}
	return round(f * unit)
}

// ParseAmount parses a number or a size, for a value that may be either: 0.5, -3, 64GiB, 24G. It
// refuses 500m, which Kubernetes reads as 0.5 and Docker as 500 MiB.
func ParseAmount(text string) (float64, error) { return Typed.ParseAmount(text) }

// ParseAmount is like the function [ParseAmount].
func (n Notation) ParseAmount(text string) (float64, error) {
	digits, name := cutNumber(strings.TrimSpace(text))
	unit, known := bytesIn(name)
	f, err := n.float(digits)
	switch {
	case !known:
		err = errSyntax
	case err == nil && name == "m":
		err = errMilli
	case math.IsInf(f*unit, 0):
		err = strconv.ErrRange
	}
	if err != nil {
		return 0, refuse(text, "a number such as 0.5, 32 or 64GiB", err)
	}
	return f * unit, nil
}

// bytesIn returns the number of bytes in a unit.
func bytesIn(name string) (float64, bool) {
	name = strings.ToLower(name)
	if long, ok := strings.CutSuffix(strings.TrimSuffix(name, "s"), "byte"); ok {
		if i := slices.Index([]string{"", "kilo", "mega", "giga", "tera", "peta", "exa"}, long); i >= 0 {
			return math.Pow(1000, float64(i)), true
		}
		if i := slices.Index([]string{"", "kibi", "mebi", "gibi", "tebi", "pebi", "exbi"}, long); i >= 0 {
			return math.Pow(1024, float64(i)), true
		}
		name = long + "b"
	}
	if name = strings.TrimSuffix(name, "b"); name == "" {
		return 1, true
	}
	power := float64(strings.IndexByte(prefixes, name[0]) + 1)
	if len(name) == 1 {
		return math.Pow(1000, power), power > 0
	}
	return math.Pow(1024, power), power > 0 && name[1:] == "i"
}

// FormatSize formats a number of bytes with about three digits, in powers of 1024.
func FormatSize(n int64) string {
	value, unit := float64(n), 0
	for value >= 1024 && unit < len(prefixes) {
		value, unit = value/1024, unit+1
	}
	if unit == 0 {
		return fmt.Sprintf("%d B", n)
	}
	form := "%.1f %siB"
	if value >= 100 {
		form = "%.0f %siB"
	}
	return fmt.Sprintf(form, value, strings.ToUpper(prefixes[unit-1:unit]))
}

// FormatSizeDecimal formats a number of bytes roughly, in powers of 1000.
func FormatSizeDecimal(n int64) string {
	switch {
	case n >= 1e9:
		return fmt.Sprintf("%.1f GB", float64(n)/1e9)
	case n >= 1e6:
		return fmt.Sprintf("%.0f MB", float64(n)/1e6)
	case n > 0:
		return fmt.Sprintf("%d kB", (n+999)/1000)
	}
	return "empty"
}
