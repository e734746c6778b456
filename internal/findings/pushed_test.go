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
	fault := func(kind, example string) func(*Input, *api.ClusterStatus) {
		return func(_ *Input, s *api.ClusterStatus) {
			s.ScorerFaults = []api.ScorerFault{{Kind: kind, Count: 3, Example: example}}
		}
	}
	return []example{
		{"a late scorer", 3, fault("late", "Score(a, n1) has not returned within 2s"), "scorer-late"},
		{"a scorer that panics", 3, fault("panic", "Score(a, n1) panicked: a bug"), "scorer-panics"},
		{"per cent", 3, fault("out-of-range", "Score(a, n1) returned 90"), "scorer-out-of-range"},
		{"a stranger", 3, fault("unknown-node", `BestAlternative(a) returned the node "x"`), "scorer-unknown-node"},
		{"no refusal", 3, fault("repair-waits", "Refuse(a, n1) gives no answer"), "scorer-blocks-repair"},
		{"pushed scores", 3, pushed(3, time.Second, "built-in"), ""},
		{"pushed scores beside a custom score", 3, pushed(3, time.Second, "built-in with gpu"), ""},
		{"expired scores", 3, pushed(3, -time.Minute, "gpu"), "scores-expired"},
		{"ignored scores", 3, pushed(3, time.Second, "gpu"), "scores-ignored"},
		{"an ignored table without rows", 3, pushed(0, time.Second, "gpu"), "scores-empty"},
		{"scores for addresses", 3, func(in *Input, s *api.ClusterStatus) {
			pushed(3, time.Second, "built-in")(in, s)
			in.Scores[0].Unmatched = `node "10.0.0.1"`
		}, "scores-unmatched"},
		{"scores for a project", 3, func(in *Input, s *api.ClusterStatus) {
			pushed(3, time.Second, "built-in")(in, s)
			in.Scores[0].UnmatchedChain = "acme-prod"
		}, "scores-unmatched"},
	}
}
