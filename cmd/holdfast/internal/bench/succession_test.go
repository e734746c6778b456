package bench

import (
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

// The time without an owner ends with the last grant and begins with the release or expiry before it,
// whatever else happened in between or afterwards.
func TestLastGrant(t *testing.T) {
	at := func(seconds int) time.Time { return time.Unix(int64(seconds), 0) }
	list := []api.Decision{ // newest first
		{Kind: "hand-over", WallTime: at(9)},
		{Kind: "grant", WallTime: at(8)},
		{Kind: "assign", WallTime: at(7)},
		{Kind: "expire", WallTime: at(5)},
		{Kind: "grant", WallTime: at(2)},
		{Kind: "release", WallTime: at(1)},
	}
	granted, freed, err := lastGrant(list)
	if err != nil || granted != at(8) || freed != at(5) {
		t.Errorf("granted at %v, freed at %v, error %v", granted, freed, err)
	}
	if _, _, err := lastGrant(list[:3]); err == nil {
		t.Error("no error although the history is incomplete")
	}
}
