package chainlist

import (
	"strings"
	"testing"
)

// A sheet may have as many cells as its limit, and no more.
func TestSheetLimit(t *testing.T) {
	const text = "1,2\n3,4\n"
	if _, err := ReadSheet(strings.NewReader(text), 4); err != nil {
		t.Error(err)
	}
	_, err := ReadSheet(strings.NewReader(text), 3)
	if err == nil || err.Error() != "row 2: the file may have at most 3 cells" {
		t.Errorf("got %v", err)
	}
}
