package server

import (
	"encoding/json"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// The copies that came to a node less those that left it are the copies that it has, and every
// change of a node's state is listed.
func TestActivity(t *testing.T) {
	b := newBackend(t)
	h := b.remember(t.TempDir())
	_, s := b.serve("n1", func(c *Config) { c.History = h })
	b.announce("n4", "d")
	for _, id := range []placement.ChainID{"a", "b", "c"} {
		b.must(fsm.NewPutChain(id, placement.Spec{Desired: 2}))
	}
	b.settle()
	b.condition("n2", placement.ConditionFailing, "timeout")
	b.see("n2", placement.NodeSuspect)
	b.condition("n3", placement.ConditionSlowDisk, "it is slow")
	b.see("n2", placement.NodeAlive)
	from := time.Unix(1_700_000_000, 0).UTC()
	period := "since=" + from.Format(time.RFC3339) + "&until=" + from.Add(time.Minute).Format(time.RFC3339)
	if w := getFrom(t, s, "http://10.0.0.1:7401/v1/activity?step=1ms&"+period, ""); w.Code != http.StatusBadRequest {
		t.Errorf("60,000 intervals: status %d", w.Code)
	}
	w := getFrom(t, s, "http://10.0.0.1:7401/v1/activity?step=1s&"+period, "")
	var a api.Activity
	if err := json.Unmarshal(w.Body.Bytes(), &a); err != nil || w.Code != http.StatusOK {
		t.Fatalf("%d %s", w.Code, w.Body)
	}
	before := s.activities.last
	if getFrom(t, s, "http://10.0.0.1:7401/v1/activity?step=1s&"+period, ""); s.activities.last != before {
		t.Error("the answer was computed again")
	}
	for _, id := range []placement.NodeID{"n1", "n2", "n3", "n4"} {
		sum, counts := 0, a.Nodes[string(id)]
		for i := 0; i < len(counts); i += 3 {
			sum += counts[i+1] - counts[i+2]
		}
		if has := b.m.View().Usage(id).Ready; sum != has {
			t.Errorf("%s has %d copies, but the intervals add up to %d: %v", id, has, sum, counts)
		}
	}
	var states []string
	for _, c := range a.States {
		states = append(states, c.Node+" "+c.State+" "+c.Was)
	}
	want := []string{"n4 joined ", "n2 suspect alive", "n2 alive suspect"}
	if !slices.Equal(states[max(0, len(states)-3):], want) {
		t.Errorf("states: %v, want %v at the end", states, want)
	}
}
