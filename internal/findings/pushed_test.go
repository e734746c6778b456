package findings

import (
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

func pushedExamples() []example {
	pushed := func(rows int, left time.Duration, scorer string) func(*Input, *api.ClusterStatus) {
		return func(in *Input, s *api.ClusterStatus) {
			in.Scores = []ScoreTable{{Source: "latency", Rows: rows, Expires: in.now() + api.ClusterTime(left)}}
			s.Scorers = map[string]string{"n1": scorer}
		}
	}
	return []example{
		{"pushed scores", 3, pushed(3, time.Second, "built-in"), ""},
		{"pushed scores beside a custom score", 3, pushed(3, time.Second, "built-in with gpu"), ""},
		{"expired scores", 3, pushed(3, -time.Minute, "gpu"), "scores-expired"},
		{"ignored scores", 3, pushed(3, time.Second, "gpu"), "scores-ignored"},
		{"an ignored table without rows", 3, pushed(0, time.Second, "gpu"), ""},
	}
}
