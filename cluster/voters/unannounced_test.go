package voters

import (
	"testing"
	"time"
)

// A voter that the state does not know is replaced, and is not counted towards five voters. Once it has announced
// itself, the voters grow.
func TestUnknownVoterDelaysGrowth(t *testing.T) {
	for want, third := range map[Action]Server{
		"":      {Unannounced: true, DeadFor: 9 * time.Second},
		Demote:  {Unannounced: true, DeadFor: 10 * time.Second},
		Promote: {Healthy: true},
	} {
		third.ID = "x"
		third.Member = true
		third.Voter = true
		in := Input{Servers: []Server{third}, Leader: "a", MaxVoters: 5, Floor: 3, StabilizationTime: 10 * time.Second}
		for i, id := range []string{"a", "b", "c", "d"} {
			s := Server{ID: id, Member: true, Voter: i < 2, Healthy: true, CaughtUp: true, StableFor: time.Hour}
			in.Servers = append(in.Servers, s)
		}
		if change, _ := Plan(in); change.Action != want {
			t.Errorf("beside %+v, the change is %+v, want %q", third, change, want)
		}
	}
}
