package agentcmd

import (
	"testing"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
)

// An operator who tunes the garbage collector gets exactly that.
func TestBallast(t *testing.T) {
	for variable, want := range map[string]int{"GOGC=": ballastBytes, "GOGC=100": 0, "GOMEMLIMIT=64MiB": 0} {
		p := &kit.Program{Environ: []string{variable}}
		if got := len(ballast(p)); got != want {
			t.Errorf("%s: %d bytes, want %d", variable, got, want)
		}
	}
}
