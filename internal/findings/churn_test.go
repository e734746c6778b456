package findings

import "github.com/holdfast-cluster/holdfast/api"

func churnExamples() []example {
	repeats := func(repeated, opened int, scorer string, measured bool) func(*Input, *api.ClusterStatus) {
		return func(in *Input, s *api.ClusterStatus) {
			in.Rebalancing = Rebalancing{Opened: opened, Repeated: repeated, Example: "web", Measured: measured}
			s.Scorers = map[string]string{"n1": scorer}
		}
	}
	return []example{
		{"few repeated moves", 3, repeats(7, 7, "built-in", true), ""},
		{"a small share of repeated moves", 3, repeats(39, 100, "built-in", true), ""},
		{"noisy loads", 3, repeats(8, 20, "built-in", true), "moves-futile"},
		{"noisy weights", 3, repeats(900, 1200, "built-in", false), "moves-futile"},
		{"flapping scorer", 3, repeats(8, 8, "built-in with gpu", true), "moves-futile"},
	}
}
