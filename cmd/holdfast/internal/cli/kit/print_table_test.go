package kit

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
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
		if diff := cmp.Diff(want, Layout(text, width, true)); diff != "" {
			t.Errorf("width %d (-want +got):\n%s", width, diff)
		}
	}
	want := long + "  one two three four five six\n" + strings.Repeat(" ", 42) + "seven eight\n"
	if diff := cmp.Diff(want, Layout(long+"\tone two three four five six seven eight", 50, false)); diff != "" {
		t.Errorf("not shortened (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff([]string{"  a", "  verylongword", "  b"}, Fold("  a verylongword b", 6)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// Times of the last day must be relative, and older ones dates.
func TestTimes(t *testing.T) {
	now := time.Now()
	for want, got := range map[string]string{
		"3s ago":           FormatAgo(now.Add(-3 * time.Second)),
		"12m ago":          FormatAgo(now.Add(-12*time.Minute - 10*time.Second)),
		"0s ago":           FormatAgo(now.Add(2 * time.Second)), // clocks differ
		"2031-02-03 04:05": FormatAgo(time.Date(2031, 2, 3, 4, 5, 6, 0, time.UTC)),
		"in 1m30s":         FormatUntil(api.ClusterTime(2*time.Minute), api.ClusterTime(30*time.Second)),
		"1h ago":           FormatUntil(api.ClusterTime(time.Second), api.ClusterTime(time.Hour+time.Second)),
		"-":                FormatUntil(0, api.ClusterTime(time.Second)),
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
			Layout("LABELS\tN\ncity=東京\t1\nteam=🚀\t2\nat=cafe\u0301\t3\n", 0, false),
			"LABELS     N\ncity=東京  1\nteam=🚀    2\nat=cafe\u0301    3\n",
		},
		{Layout("東京都千代田区丸の内\t1\nweb\t2\n", 15, true), "東京都千代…   1\nweb           2\n"},
		{Clip("東京都千代田区:80", 12), "東京都…区:80"},
		{strings.Join(Fold("東京 大阪 京都 名古屋市中村区 🚀", 9), "|"), "東京 大阪|京都|名古屋市中村区|🚀"},
	} {
		if diff := cmp.Diff(c.want, c.got); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
	}
}

// Numbers of bytes must be parsed and formatted with their units.
func TestUnits(t *testing.T) {
	for text, want := range map[string]int64{
		"0": 0, "4096": 4096, "1KiB": 1024, "1.5 GiB": 3 << 29, "2kb": 2000, "500G": 500e9, "3B": 3, "1tib": 1 << 40,
	} {
		if got, err := units.ParseSize(text); err != nil || got != want {
			t.Errorf("%q: got %d, %v; want %d", text, got, err, want)
		}
	}
	for _, text := range []string{"", "-1", "GiB", "1XB", "1KiX", "nan", "9EiB9", "100EiB"} {
		if got, err := units.ParseSize(text); err == nil {
			t.Errorf("%q reads as %d", text, got)
		}
	}
	for n, want := range map[int64]string{0: "0 B", 1023: "1023 B", 1536: "1.5 KiB", 500 << 30: "500 GiB", 1 << 60: "1.0 EiB"} {
		if got := FormatBytes(n); got != want {
			t.Errorf("%d: got %s, want %s", n, got, want)
		}
	}
}

// No width of a terminal may break a command, or change what is between its quotes.
func TestFoldKeepsCommandsWhole(t *testing.T) {
	const command = `holdfast raft recover --rejoin --data-dir '/srv/my data. Old; (one)'`
	for width := 1; width < 120; width++ {
		lines := Fold("the log is damaged; to rejoin, run: "+command, width)
		if !strings.HasSuffix(lines[len(lines)-1], command) {
			t.Errorf("width %d: %q", width, lines)
		}
	}
}
