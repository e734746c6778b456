package chainset

import (
	"fmt"
	"slices"
	"testing"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Scatter visits each chain once. If chains leave in its order, they come from all tables alike.
func TestScatter(t *testing.T) {
	var set Set
	for i := range 128 {
		set.Insert(placement.ChainID(fmt.Sprintf("%d-%02d", i/32, i%32)))
		if got := slices.Sorted(set.Scatter); !slices.Equal(got, set.Keys()) {
			t.Fatalf("of %d chains, it visits %v", set.Len(), got)
		}
	}
	gone := make([]int, 4)
	for range 64 {
		first := slices.Collect(set.Scatter)[0]
		set.Delete(first)
		gone[first[0]-'0']++
	}
	if slices.Min(gone) < 12 || slices.Max(gone) > 20 {
		t.Errorf("the tables have lost %v chains, want about 16 each", gone)
	}
}
