package clustercmd

import "testing"

// While a cluster starts, its voters have no names yet. The status must count them, and not list
// empty names.
func TestVotersText(t *testing.T) {
	for _, c := range []struct {
		voters []string
		want   string
	}{
		{nil, "-"},
		{[]string{"n1", "n2"}, "n1, n2"},
		{[]string{"", "n2", ""}, "n2, 2 still starting"},
		{[]string{"", ""}, "2 still starting"},
	} {
		if got := votersText(c.voters); got != c.want {
			t.Errorf("voters %q: %q, want %q", c.voters, got, c.want)
		}
	}
}
