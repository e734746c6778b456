package consensus

import (
	"testing"

	"github.com/hashicorp/raft"
)

func TestContradicts(t *testing.T) {
	snapshot := &raft.SnapshotMeta{Index: 10, Term: 3}
	for _, c := range []struct {
		name  string
		first uint64   // index of the first entry
		terms []uint64 // of the entries
		want  bool
	}{
		{"the same entry", 9, []uint64{3, 3, 4}, false},
		{"entries before it", 8, []uint64{2, 3}, false},
		{"entries after it", 11, []uint64{4}, false},
		{"another entry at its index", 9, []uint64{3, 4}, true},
		{"an older entry at its index", 9, []uint64{2, 2, 4}, true},
		{"a newer term before it", 8, []uint64{4}, true},
	} {
		var entries []*raft.Log
		for i, term := range c.terms {
			entries = append(entries, &raft.Log{Index: c.first + uint64(i), Term: term})
		}
		if got := contradictsSnapshot(entries, snapshot); got != c.want {
			t.Errorf("%s: %t, want %t", c.name, got, c.want)
		}
	}
}
