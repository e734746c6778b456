package server

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

// Parameters and bodies take durations and times as people write them, and as the commands print them.
func TestUnitsOfRequests(t *testing.T) {
	if d, err := duration("2 min", 0, time.Hour); err != nil || d != 2*time.Minute {
		t.Errorf("duration: got %v, %v", d, err)
	}
	if at, err := moment("at", "2020-01-02 15:04"); err != nil || !at.Equal(time.Date(2020, 1, 2, 15, 4, 0, 0, time.UTC)) {
		t.Errorf("time: got %v, %v", at, err)
	}
	if at, err := moment("at", "in 1d"); err == nil {
		t.Errorf("a time in the future: got %v", at)
	}
	var spec api.Spec
	if err := json.Unmarshal([]byte(`{"cooldown":"1d"}`), &spec); err != nil || time.Duration(*spec.Cooldown) != 24*time.Hour {
		t.Errorf("body: got %v, %v", spec.Cooldown, err)
	}
}
