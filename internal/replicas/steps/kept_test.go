package steps

import (
	"testing"

	"github.com/holdfast-cluster/holdfast/holder"
)

// A step that failed may have set a copy aside, so deleting the copy deletes the other ID too. But if the chain was
// reverted to that ID, the data must stay.
func TestDeletionAfterFailedSetAside(t *testing.T) {
	old, aside := holder.Replica{Chain: "db", ID: "old"}, holder.Replica{Chain: "db", ID: "aside"}
	for _, reverted := range []bool{false, true} {
		s := NewSet("a", nil)
		s.add(old).history = history{deleted: true, triedAside: aside.ID}
		if reverted {
			s.add(aside)
		}
		s.addAsides()
		if deleted := s.add(aside).deleted; deleted == reverted {
			t.Errorf("reverted: %v, deleted: %v", reverted, deleted)
		}
	}
}
