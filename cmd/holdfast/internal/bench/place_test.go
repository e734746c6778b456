package bench

import (
	"context"
	"errors"
	"strings"
	"testing"
)

// Contents that cannot fit on the disk must be refused before any process starts. Small contents must not be.
func TestPlaceChecksRoom(t *testing.T) {
	errStarted := errors.New("a process was started")
	setup := Setup{Dir: t.TempDir(), Start: func(string, []string, string) (Process, error) { return nil, errStarted }}
	for _, measure := range []func(context.Context, PlaceConfig) (*Report, error){Place, Repair} {
		_, err := measure(t.Context(), PlaceConfig{Setup: setup, Chains: 1 << 20, Copies: 2, Nodes: 3, Size: SizeMax})
		for _, want := range []string{"need at least 128 PiB", "free in " + setup.Dir} {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("huge contents: got %v, want an error with %q", err, want)
			}
		}
		_, err = measure(t.Context(), PlaceConfig{Setup: setup, Chains: 10, Copies: 2, Nodes: 3, Size: 1024})
		if !errors.Is(err, errStarted) {
			t.Errorf("small contents: got %v, want %v", err, errStarted)
		}
	}
}
