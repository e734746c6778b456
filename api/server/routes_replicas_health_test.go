package server

import (
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/placement"
)

// What an adapter says about a replica is a finding, is shown with the chain, and may rule out a hand-over.
func TestHealthOfCopies(t *testing.T) {
	for _, c := range []struct {
		vitals              placement.Vitals
		kind, text, refusal string
	}{
		{
			placement.Vitals{Space: placement.SpaceFull, FreeBytes: new(uint64(0))},
			"volume-full", "has a full volume (0 B free)", "its volume is full",
		},
		{placement.Vitals{Space: placement.SpaceLow}, "volume-full", "has a nearly full volume", "is nearly full"},
		{
			placement.Vitals{NotApplying: true, Applied: new(uint64(60))},
			"replica-not-applying", "has stopped applying at offset 60 of 100", "has stopped applying",
		},
		{placement.Vitals{Busy: time.Minute}, "database-busy", "busy with a slow command for 1m", "is busy"},
		{placement.Vitals{Warning: "fsync was off"}, "adapter-warning", "fsync was off", ""},
	} {
		t.Run(c.text, func(t *testing.T) {
			f := newReplicated(t, 3, 1)
			f.said["m2"].Vitals = c.vitals
			found := into[api.ClusterStatus](t, ask(t, f, "GET", "/v1/status", ""), http.StatusOK).Findings
			i := slices.IndexFunc(found, func(x api.Finding) bool { return x.Kind == c.kind })
			if i < 0 || !slices.Equal(found[i].Nodes, []string{"m2"}) {
				t.Fatalf("the findings are %+v", found)
			}
			f.says(found[i].Cause, c.text)
			shown := f.chain().Replication.Copies[1]
			f.says(string(shown.Health+shown.Warning), c.text)

			answer := ask(t, f, "POST", "/v1/chains/db/handover", `{"to":"m2"}`)
			if c.refusal == "" {
				into[api.Chain](t, answer, http.StatusAccepted)
			} else {
				f.refuses(answer, api.IneligibleTarget, c.refusal)
			}
		})
	}
}

// The status and can-stop say that a primary takes with it what is not replicated. Its node may still stop.
func TestUnreplicatedIsAnnounced(t *testing.T) {
	f := newReplicated(t, 3, 1)
	f.said["m1"].Vitals.Warning = "not replicated: unlogged table cache; something else"
	for node, want := range map[string][]string{
		"m1": {"chain db loses its primary on node m1, and with it what is not replicated: unlogged table cache"},
		"m2": nil,
	} {
		got := into[api.CanStop](t, ask(t, f, "GET", "/v1/nodes/"+node+"/can-stop", ""), http.StatusOK)
		if !got.OK || !slices.Equal(got.Notes, want) {
			t.Errorf("%s: can-stop answers %+v, want yes and the notes %q", node, got, want)
		}
	}
	f.says(ask(t, f, "GET", "/v1/status", "").Body.String(), "SET LOGGED")
}

// R7: after a power cut, the preview of a grant names the newest data on disk.
func TestPreviewShowsUnproven(t *testing.T) {
	const path = "/v1/chains/db/grant"
	f := newReplicated(t, 3, 1)
	f.vacate()
	for node, offset := range map[placement.NodeID]uint64{"m1": 80, "m2": 100, "m3": 90} {
		f.said[node].Position = nil
		f.said[node].Unproven = &placement.Position{Token: f.token, Offset: offset}
	}
	c := f.chain()
	f.says(c.Vacant.Why, "m2 (has only unproven data)")
	if p := c.Replication.Copies[1].Unproven; p == nil || p.Offset != 100 {
		t.Errorf("m2 is shown at %v", p)
	}
	f.refuses(ask(t, f, "POST", path, ""), api.SealsMissing,
		fmt.Sprintf("m2 has no position, and would lead with data that seems to end at %d/100", f.token))
	f.refuses(ask(t, f, "POST", path, `{"to":"m1"}`), api.SealsMissing,
		fmt.Sprintf("m2 seems to have more, up to %d/100", f.token))
}
