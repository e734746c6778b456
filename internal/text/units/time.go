package units

import (
	"fmt"
	"strings"
	"time"
)

// ParseTime parses a time. Without a zone it is in UTC, as the commands print it.
//
//	2026-01-02T15:04:05+01:00, 2026-01-02 15:04, 2026-01-02, 2 Jan 2026, 2.1.2026
//	15:04, Jan 2 15:04      the last such time before now
//	3m ago, 3m, in 3m, now, today, yesterday 15:04
//
// It refuses 01/02/2026, whose order differs by country, and zones with a name other than UTC.
func ParseTime(text string, now time.Time) (time.Time, error) {
	if d, ok := ParseAgo(text); ok {
		return now.Add(-d), nil
	}
	s := strings.Join(strings.Fields(text), " ")
	if t, ok := calendarTime(strings.ToUpper(s), now.UTC()); ok {
		return t, nil
	}
	if strings.Count(s, "/") == 2 && strings.IndexByte(s, '/') <= 2 {
		return time.Time{}, fmt.Errorf("%.40q is ambiguous: write year-month-day, such as 2026-01-31", text)
	}
	return time.Time{}, fmt.Errorf("%.40q is neither a time such as 2026-01-31 15:04 (UTC) nor a duration such as 2h", text)
}

// ParseAgo parses those times of [ParseTime] that are relative to the present, and returns how long
// ago they are.
func ParseAgo(text string) (time.Duration, bool) {
	s := strings.Join(strings.Fields(text), " ")
	switch last := len(s) - len(" ago"); {
	case strings.EqualFold(s, "now"):
		return 0, true
	case last > 0 && strings.EqualFold(s[last:], " ago"):
		s = s[:last]
	case last > 0 && strings.EqualFold(s[:len("in ")], "in "):
		s = "-" + s[len("in "):]
	case strings.Contains(s, ":"): // a time of day
		return 0, false
	}
	d, err := ParseDuration(s)
	return d, err == nil
}

// calendarTime parses a date, a time of day or both. s is in upper case, and now in UTC.
func calendarTime(s string, now time.Time) (time.Time, bool) {
	s = strings.NewReplacer(
		"TODAY", now.Format(time.DateOnly), "YESTERDAY", now.Add(-Day).Format(time.DateOnly),
		"+0000 UTC", "Z", "(UTC)", "Z", "UTC+", "+", "UTC-", "-", "UTC", "Z", "GMT", "Z", ", ", " ",
	).Replace(s)
	if t, err := time.Parse("20060102T150405Z", s); err == nil { // in the name of a backup
		return t, true
	}
	for _, date := range []string{
		"2006-1-2", "2006/1/2", "2.1.2006", "2 Jan 2006", "2 January 2006", "Jan 2 2006", "January 2 2006", "Mon 2 Jan 2006",
	} {
		if t, ok := withClock(date, s); ok {
			return t, true
		}
	}
	const clocksDiffer = time.Minute
	for _, year := range []int{now.Year(), now.Year() - 1} {
		if t, ok := withClock("2006 Jan 2", fmt.Sprint(year, " ", s)); ok && t.Sub(now) <= clocksDiffer {
			return t, true
		}
	}
	for _, day := range []time.Time{now.Add(Day), now, now.Add(-Day), now.Add(-2 * Day)} {
		t, ok := withClock(time.DateOnly, day.Format(time.DateOnly)+" "+s)
		if ok && strings.Contains(s, ":") && t.Sub(now) <= clocksDiffer {
			return t, true
		}
	}
	return time.Time{}, false
}

// withClock parses a date in the given layout, with an optional time of day and zone.
func withClock(date, s string) (time.Time, bool) {
	for _, clock := range []string{"T15:04:05", " 15:04:05", "T15:04", " 15:04", " 3:04:05 PM", " 3:04 PM", ""} {
		for _, zone := range []string{"Z07:00", "", " Z07:00", "Z0700", " Z0700", "Z07", " Z07"} {
			if clock == "" && zone != "" && !strings.HasSuffix(s, "Z") { // -15 after a date is no zone
				continue
			}
			if t, err := time.ParseInLocation(date+clock+zone, s, time.UTC); err == nil {
				return t, true
			}
		}
	}
	return time.Time{}, false
}

// FormatTime formats a time for a table, in UTC.
func FormatTime(t time.Time) string { return t.UTC().Format(time.DateTime) }

// FormatAgo formats a time of the last day as "3m ago", and others as a date in UTC.
func FormatAgo(t, now time.Time) string {
	age := now.Sub(t)
	if age > Day || age < -time.Hour {
		return t.UTC().Format("2006-01-02 15:04")
	}
	return FormatAge(age) + " ago"
}

// FormatAge formats a duration in whole seconds, or minutes if it is long. It is never negative.
func FormatAge(d time.Duration) string {
	if d > 2*time.Minute {
		return FormatDuration(d.Round(time.Minute))
	}
	return FormatDuration(max(d, 0).Round(time.Second))
}
