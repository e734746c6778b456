package top

import (
	"fmt"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/text/units"
)

// num writes a number with a comma after each group of three digits.
func num(n int) string { return units.FormatInt(n) }

// list joins names, and counts those after the first few.
func list(names []string) string {
	const most = 4
	if len(names) > most {
		return fmt.Sprintf("%s and %s more", strings.Join(names[:most-1], ", "), num(len(names)-most+1))
	}
	if len(names) < 2 {
		return strings.Join(names, "")
	}
	last := len(names) - 1
	return strings.Join(names[:last], ", ") + " and " + names[last]
}

// clock returns the time of day, or the date if it is another day than that of now.
func clock(t, now time.Time) string {
	if t.Year() == now.Year() && t.YearDay() == now.YearDay() {
		return t.Format(time.TimeOnly)
	}
	return t.Format("Jan 2")
}

// zone returns the offset of a time from UTC, after a blank, or nothing for UTC. With it, other
// commands read a time of the screen rightly.
func zone(t time.Time) string {
	if _, offset := t.Zone(); offset == 0 {
		return ""
	}
	return t.Format(" -07:00")
}

// length says how long a time is.
func length(d time.Duration) string { return units.FormatDurationWords(d) }

// seconds is length for what is soon over.
func seconds(d time.Duration) string {
	if d < 10*time.Second {
		return fmt.Sprintf("%.1f s", d.Seconds())
	}
	return length(d)
}

// machines names nodes, or says how many they are and where.
func machines(nodes []node) string {
	if len(nodes) <= 4 {
		return list(ids(nodes))
	}
	for i := range nodes {
		if nodes[i].Zone == "" || nodes[i].Zone != nodes[0].Zone {
			return num(len(nodes)) + " machines"
		}
	}
	return fmt.Sprintf("%d machines of zone %s", len(nodes), nodes[0].Zone)
}

func ids(nodes []node) []string {
	out := make([]string, len(nodes))
	for i := range nodes {
		out[i] = nodes[i].ID
	}
	return out
}

// says is a sentence in bold, and what follows it.
type says struct {
	tone  style
	title string
	more  string
}
