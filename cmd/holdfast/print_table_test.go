package main

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/api"
)

// Each table must have its own column widths. If a row is too wide, its last cell continues
// on the next line, and the widest other cell is shortened.
func TestLayout(t *testing.T) {
	long := strings.Repeat("x", 40)
	text := "CHAIN\tWHY\n" + long + "\tone two three four five six seven eight\nweb\t\n\na\t1\n"
	for width, want := range map[int]string{
		0: "CHAIN                                     WHY\n" + long + "  one two three four five six seven eight\nweb\n\na  1\n",
		50: "CHAIN               WHY\n" + long[:17] + "…  one two three four five six\n" +
			"                    seven eight\nweb\n\na  1\n",
	} {
		if diff := cmp.Diff(want, layout(text, width, true)); diff != "" {
			t.Errorf("width %d (-want +got):\n%s", width, diff)
		}
	}
	want := long + "  one two three four five six\n" + strings.Repeat(" ", 42) + "seven eight\n"
	if diff := cmp.Diff(want, layout(long+"\tone two three four five six seven eight", 50, false)); diff != "" {
		t.Errorf("not shortened (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff([]string{"  a", "  verylongword", "  b"}, fold("  a verylongword b", 6)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// Times of the last day must be relative, and older ones dates.
func TestTimes(t *testing.T) {
	now := time.Now()
	for want, got := range map[string]string{
		"3s ago":           formatAgo(now.Add(-3 * time.Second)),
		"12m ago":          formatAgo(now.Add(-12*time.Minute - 10*time.Second)),
		"0s ago":           formatAgo(now.Add(2 * time.Second)), // clocks differ
		"2031-02-03 04:05": formatAgo(time.Date(2031, 2, 3, 4, 5, 6, 0, time.UTC)),
		"in 1m30s":         formatUntil(api.ClusterTime(2*time.Minute), api.ClusterTime(30*time.Second)),
		"1h ago":           formatUntil(api.ClusterTime(time.Second), api.ClusterTime(time.Hour+time.Second)),
		"-":                formatUntil(0, api.ClusterTime(time.Second)),
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// Cells must be aligned, shortened and folded by the columns that a terminal gives them: two for CJK
// and emoji, none for a combining accent.
func TestLayoutByDisplayWidth(t *testing.T) {
	for _, c := range []struct{ got, want string }{
		{
			layout("LABELS\tN\ncity=東京\t1\nteam=🚀\t2\nat=cafe\u0301\t3\n", 0, false),
			"LABELS     N\ncity=東京  1\nteam=🚀    2\nat=cafe\u0301    3\n",
		},
		{layout("東京都千代田区丸の内\t1\nweb\t2\n", 15, true), "東京都千代…   1\nweb           2\n"},
		{clip("東京都千代田区:80", 12), "東京都…区:80"},
		{strings.Join(fold("東京 大阪 京都 名古屋市中村区 🚀", 9), "|"), "東京 大阪|京都|名古屋市中村区|🚀"},
	} {
		if diff := cmp.Diff(c.want, c.got); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
	}
}
