package copies

import (
	"fmt"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// A long report must be divided between chains, so that every part of an inventory is
// complete for its chains.
func TestCut(t *testing.T) {
	items := make([]placement.ReportItem, reportItemsMax+5)
	for i := range items {
		items[i].Chain = "a"
		if i >= reportItemsMax+2 {
			items[i].Chain = placement.ChainID("b")
		}
	}
	if got := itemsInNextPart(items); got != reportItemsMax+2 {
		t.Errorf("cut at %d, want %d, where chain b begins", got, reportItemsMax+2)
	}
	if got := itemsInNextPart(items[:7]); got != 7 {
		t.Errorf("7 items cut at %d", got)
	}
	for i := range items {
		items[i].Chain = placement.ChainID(fmt.Sprintf("c%04d", i))
		items[i].Error = strings.Repeat("x", 1000)
	}
	report := &fsm.Report{Items: items[:itemsInNextPart(items)]}
	if size, err := fsm.EncodedSize(fsm.Op{Body: report}); err != nil || size > reportBytesMax {
		t.Errorf("a part with long texts has %d bytes, at most %d are allowed: %v", size, reportBytesMax, err)
	}
}
