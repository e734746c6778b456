package clustercmd

import (
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
)

// Status names the last hour only if the server has counted it.
func TestMovesText(t *testing.T) {
	for want, churn := range map[string]*api.Churn{
		"2 open":                                nil,
		"2 open, 0 in the last hour":            {},
		"2 open, 12 in the last hour (240 GiB)": {Moves: 12, Bytes: 240 << 30},
	} {
		if got := movesText(&api.ClusterStatus{MovesOpen: 2, LastHour: churn}); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
