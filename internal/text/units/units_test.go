package units

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"
)

// check parses each text of cases. A key that begins with ! is part of the expected error; any other
// is the expected value. Texts are separated by |.
func check[T any](t *testing.T, parse func(string) (T, error), cases map[string]string) {
	t.Helper()
	for want, texts := range cases {
		for text := range strings.SplitSeq(texts, "|") {
			got, err := parse(text)
			if part, refused := strings.CutPrefix(want, "!"); refused {
				if err == nil || !strings.Contains(err.Error(), part) {
					t.Errorf("%q: got %v, %v; want an error with %q", text, got, err, part)
				}
			} else if err != nil || fmt.Sprint(got) != want {
				t.Errorf("%q: got %v, %v; want %s", text, got, err, want)
			}
		}
	}
}

// A number has the value that its writer meant, or is refused.
func TestNumbers(t *testing.T) {
	check(t, ParseNumber, map[string]string{
		"1.5":                   "1.5|1,5| 1,50 |+1.5|1.500|15e-1|1,5E+00",
		"1234.5":                "1,234.5|1.234,5|1 234,5|1'234.5|1\u202f234,5|1234,500",
		"-0.125":                "-0,125|-.125",
		"1.234567e+06":          "1,234,567|1.234.567",
		"!write 1500 or 1.5":    "1,500",
		"!write 1234 or 1.2340": "1,234",
		"!not a number":         "|.|-|NaN|Inf|0x10|1,2,3|1.2.3|1 2|1,|,5|1e|1,234.567,8|12,34.5|5%|--1|1e1.5",
		"!too large":            "1e999",
	})
	check(t, ParseInt, map[string]string{
		"2": "2|2.0|2,0|2.00|002", "10": "010|1e1", "1000": "1,000|1 000|1_000|1,000.0|1.000,00|1E+03",
		"9223372036854775807": "9223372036854775807|9,223,372,036,854,775,807",
		"!ambiguous":          "1.000", "!not a whole number": "1,5|2.5||two", "!too large": "9223372036854775808|1e19",
	})
	check(t, ParseUint, map[string]string{"18446744073709551615": "18446744073709551615", "1200": "1,200", "!negative": "-1"})
	check(t, ParseFraction, map[string]string{"0.9": "0.9|90%|90 %|0,9", "0.007": "0.7%", "!not a number": "%"})
	check(t, ParseBool, map[string]string{"true": "TRUE|Yes|1|WAHR", "false": "False|no|0|FAUX", "!neither": "|2|maybe"})
	check(t, Unknown.ParseNumber, map[string]string{"!ambiguous": "1.500|1,500", "1.5": "1.5|1,5"})
	check(t, Unknown.ParseInt, map[string]string{"!ambiguous": "2.000|2,000", "4096": "4.096|4,096"})
	check(t, DecimalComma.ParseNumber, map[string]string{"1500": "1.500", "1.5": "1,500|1.5"})
	check(t, DecimalPoint.ParseNumber, map[string]string{"1500": "1,500", "1.5": "1.500|1,5"})
	for text, want := range map[string]Notation{
		"1,5 GB": DecimalComma, "1.000.000": DecimalComma, "1.5h": DecimalPoint, "1,000,000": DecimalPoint, "1,500": Unknown, "15": Unknown,
	} {
		if got := NotationOf(text); got != want {
			t.Errorf("NotationOf(%q) = %v, want %v", text, got, want)
		}
	}
}

// Units of size are read in any letter case, and only Ki, Mi and so on are powers of 1024.
func TestSizes(t *testing.T) {
	check(t, ParseSize, map[string]string{
		"24000000000":            "24G|24gb|24 GB|24\u00a0GB|24 gigabytes|24 GBytes|2.4e10|24,000,000,000|24 000 MB",
		"11366":                  "11.1 KiB|11,1 kib|11,366|11366 bytes|11366B",
		"524288000":              "500Mi|500 mebibytes",
		"1000000000000000000":    "1E|1EB",
		"1500":                   "1.500 kB",
		"!ambiguous":             "1,500 GB|1.500",
		"!too large":             "8EiB|1e30",
		"!not a number of bytes": "|GB|-1|-0.1|-1kB|5 Mbit|5 iB|5GiBB|NaN|5 s",
	})
	check(t, ParseRate, map[string]string{"100000000": "100 MB/s|100M"})
	check(t, ParseAmount, map[string]string{
		"0.5": "0.5|0,5", "-3": "-3", "2.4e+10": "24G|24gb", "!ambiguous": "500m|1,500", "!not a number": "a100|1.2.3|8x|empty", "!too large": "1e308G",
	})
}

// A duration is read as Go, people, spreadsheets and ISO 8601 write it.
func TestDurations(t *testing.T) {
	check(t, ParseDuration, map[string]string{
		"24h0m0s":  "1d|1 Day|1D|P1D|24:00:00|1.00:00:00",
		"5m0s":     "5m|5 min|5min.|5 MINUTES|PT5M|0:05:00|00:05:00.000|300 s",
		"1h30m0s":  "1h 30m|1.5h|1,5 h|1 h 30 min|1 hour and 30 minutes|1h, 30m|1H30M|1h30min|01:30:00",
		"336h0m0s": "2 weeks|2w|1w7d", "-48h0m0s": "-2d", "0s": "0|0.0|0 s", "1.5ms": "1500 µs",
		"!a unit is missing": "90|1h30", "!months": "1 month|1y|5M|P1M", "!hours or minutes": "1:30",
		"!ambiguous": "1,500 s", "!too large": "1000000d|100000d 100000d",
		"!not a duration": "|soon|h|5 parsecs|1h -30m|1:75:00|P|--5m|3m ago",
	})
	check(t, DecimalComma.ParseDuration, map[string]string{"25m0s": "1.500s"})
}

// A time without a zone is in UTC, wherever the reader is.
func TestTimes(t *testing.T) {
	now := time.Date(2026, 1, 3, 12, 0, 0, 0, time.UTC).In(time.FixedZone("", 13*3600))
	check(t, func(text string) (string, error) {
		at, err := ParseTime(text, now)
		return FormatTime(at), err
	}, map[string]string{
		"2026-01-02 15:04:00": "2026-01-02 15:04|2026-01-02T15:04:00Z|2026-01-02t15:04z|2026-01-02T16:04:00.5+01:00|2026-01-02 15:04 UTC|" +
			"2026-01-02 15:04:00 (UTC)|2026-01-02 10:04:00 -0500|2026-01-02 15:04:00 +0000 UTC|20260102T150400Z|15:04|15:04:00.0|Jan 2 15:04|" +
			"yesterday 15:04|2.1.2026 15:04|Fri, 02 Jan 2026 15:04:00 GMT|2026-01-02 3:04 pm|16:04 +01",
		"2026-01-02 00:00:00": "2026-01-02|2026/1/2|Jan 2|2 January 2026|Jan 2, 2026|yesterday|1d 12h",
		"2026-01-03 11:57:00": "3m ago|3m|3 Minutes Ago|11:57",
		"2026-01-03 12:03:00": "in 3m", "2026-01-03 12:00:00": "now", "2025-12-31 00:00:00": "Dec 31",
		"!ambiguous": "01/02/2026", "!neither": "|ago|2026|2026-02-30|2026-01-02 15:04 CET|2026-01-02-15|25:00|Z",
	})
}

// Whatever is formatted can be parsed, to within the precision of the format.
func TestRoundTrip(t *testing.T) {
	now := time.Date(2026, 1, 3, 12, 0, 0, 0, time.UTC)
	near := func(text string, got, want int64, err error, part, slack float64) {
		t.Helper()
		if err != nil || math.Abs(float64(got-want)) > part*float64(want)+slack {
			t.Errorf("%d is formatted as %q, which is parsed as %d, %v", want, text, got, err)
		}
	}
	for n := int64(0); n < 4e18; n += n/2 + 1 {
		for _, i := range []int64{n, -n} {
			got, err := ParseInt(FormatInt(int(i)))
			near(FormatInt(int(i)), got, i, err, 0, 0)
		}
		got, err := ParseSize(FormatSize(n))
		near(FormatSize(n), got, n, err, 0.05, 0)
		got, err = ParseSize(FormatSizeDecimal(n))
		near(FormatSizeDecimal(n), got, n, err, 0.34, 1000)
		d := time.Duration(n)
		for _, text := range []string{d.String(), FormatDurationExact(d), FormatDuration(d), FormatDurationRough(d), FormatDurationWords(d), FormatAge(d)} {
			got, err := ParseDuration(text)
			near(text, int64(got), n, err, 0.34, 0.5e9)
		}
		for _, text := range []string{FormatTime(now.Add(-d)), FormatAgo(now.Add(-d), now)} {
			got, err := ParseTime(text, now)
			near(text, int64(now.Sub(got)), n, err, 0.2, 1e9)
		}
	}
}
