package bench

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
)

// Contents that are larger than the free space must get a warning before any process starts. Small ones must not.
func TestPlaceWarnsOfRoom(t *testing.T) {
	errStarted := errors.New("a process was started")
	for _, measure := range []func(context.Context, PlaceConfig) (*Report, error){Place, Repair} {
		for size, warns := range map[int64]bool{SizeMax: true, 1: false} {
			var said strings.Builder
			setup := Setup{
				Dir:      t.TempDir(),
				Start:    func(string, []string, string) (Process, error) { return nil, errStarted },
				Progress: func(format string, args ...any) { fmt.Fprintf(&said, format+"\n", args...) },
			}
			_, err := measure(t.Context(), PlaceConfig{Setup: setup, Chains: 1 << 20, Copies: 2, Nodes: 3, Size: size})
			if !errors.Is(err, errStarted) {
				t.Errorf("size %d: got %v, want %v", size, err, errStarted)
			}
			if strings.Contains(said.String(), "warning: the copies take") != warns {
				t.Errorf("size %d: it says %q, want a warning: %v", size, &said, warns)
			}
		}
	}
}
