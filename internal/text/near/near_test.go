package near

import (
	"strings"
	"testing"
)

// A word must get the names of the surest kind of likeness, and an unlike word must get none.
func TestHint(t *testing.T) {
	names := strings.Fields("score_floor lazy_floor cooldown owner_cooldown moves_max drain_moves_max desired list")
	for word, want := range map[string]string{
		"Score-Floor":               `"score_floor"`,
		"max_moves":                 `"moves_max"`,
		"replicas":                  `"desired"`,
		"ls":                        `"list"`,
		"cooldwon":                  `"cooldown"`,
		"coldwn":                    `"cooldown"`,
		"floor":                     `"lazy_floor" or "score_floor"`,
		"flor":                      `"lazy_floor" or "score_floor"`,
		"drain_max":                 `"drain_moves_max"`,
		"cooldown_time":             `"cooldown"`,
		"d":                         `"desired" or "drain_moves_max"`,
		"bogus":                     "",
		"--":                        "",
		"":                          "",
		strings.Repeat("list_", 20): "",
	} {
		if want != "" {
			want = "; did you mean " + want + "?"
		}
		if got := Hint(word, names); got != want {
			t.Errorf("%q: got %q, want %q", word, got, want)
		}
	}
	if got := Ask(strings.Fields("a b c d")); got != `; did you mean "a", "b" or "c"?` {
		t.Errorf("four names: %s", got)
	}
}
