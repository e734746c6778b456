package postgres

import (
	"math"
	"testing"

	"github.com/holdfast-cluster/holdfast/holder"
)

const (
	second history = "1\t0/1000\tno recovery target specified\n# token 5\n"
	third  history = second + "\n2\t1/A0\tno recovery target specified\n"
)

// TestSharedWith: a copy shares WAL only with a history that continues its own, token by token.
func TestSharedWith(t *testing.T) {
	for _, c := range []struct {
		name         string
		mine, theirs history
		lsn          uint64
		ok           bool
	}{
		{"the same timeline", second, second, math.MaxUint64, true},
		{"a later promotion", second, third + "# token 6\n", 1<<32 | 0xA0, true},
		{"two later promotions", second, third + "# token 6\n3\t2/0\tx\n# token 7\n", 1<<32 | 0xA0, true},
		{"the same line with another token", third + "# token 6\n", third + "# token 7\n", 0, false},
		{"a token that begins alike", third + "# token 6\n", third + "# token 60\n", 0, false},
		{"an unsigned timeline", third, third + "# token 6\n", 0, false},
		{"an earlier timeline", third + "# token 6\n", second, 0, false},
		{"an empty database", "", second, 0, false},
	} {
		if lsn, ok := c.mine.sharedWith(c.theirs); lsn != c.lsn || ok != c.ok {
			t.Errorf("%s: got %X and %v, want %X and %v", c.name, lsn, ok, c.lsn, c.ok)
		}
	}
}

// TestIsUnreached: a timeline is reached by the first byte after its switch.
func TestIsUnreached(t *testing.T) {
	for lsn, want := range map[uint64]bool{0x2000: true, 1<<32 | 0xA0: true, 1<<32 | 0xA1: false} {
		if got := third.isUnreached(lsn); got != want {
			t.Errorf("at %X: got %v", lsn, got)
		}
	}
}

// TestLoginOf: the name of a login never changes, because the primary and the replica may run different releases.
func TestLoginOf(t *testing.T) {
	step := holder.Step{Replica: holder.Replica{ID: "a-1"}, Token: 57}
	const want = "r57_db_1_eu_west_example_bdf8dab1e9a7627f"
	if got := loginOf(step, "DB-1.eu-west.example.com"); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
