package findings

import "github.com/holdfast-cluster/holdfast/api"

func churnExamples() []example {
	repeats := func(repeated, opened int, scorer string, measured bool) func(*Input, *api.ClusterStatus) {
		return func(in *Input, s *api.ClusterStatus) {
			in.Rebalancing = Rebalancing{Opened: opened, Repeated: repeated, Example: "web", Measured: measured}
			s.Scorers = map[string]string{"n1": scorer}
		}
	}
	flow := func(f Flow, share float64, repeated int) func(*Input, *api.ClusterStatus) {
		return func(in *Input, _ *api.ClusterStatus) {
			f.Place, f.ScoredBy, f.Total, f.Peers = "node n1", "source heat", 80, 4
			in.Rebalancing = Rebalancing{Opened: 20, Repeated: repeated, Example: "web", Flows: []Flow{f}, EvictShare: share}
		}
	}
	return []example{
		{"a bad node is emptied, and recovers", 3, flow(Flow{Lost: 20, Had: 20, Has: 20}, 0, 0), ""},
		{"a node takes the chains of a bad one", 3, flow(Flow{Got: 20, Has: 40}, 0, 0), ""},
		{"one node after the other is bad", 3, flow(Flow{Lost: 20, Had: 20, Got: 27, Has: 27}, 0, 0), ""},
		{"scores flood an emptied node", 3, flow(Flow{Lost: 20, Had: 20, Got: 35, Has: 35}, 0, 0), "scores-swing"},
		{"scores empty a node twice", 3, flow(Flow{Lost: 40, Had: 20}, 0, 10), "scores-swing"},
		{"scores pile chains up", 3, flow(Flow{Got: 40, Has: 60}, 0, 0), "scores-swing"},
		{"scores pile chains up in rounds", 3, flow(Flow{Got: 40, Has: 60}, 0.05, 0), "scores-swing"},
		{"scores and balance undo each other", 3, flow(Flow{Lost: 9, Had: 20, Has: 20}, 0, 10), "moves-futile"},
		{"few repeated moves", 3, repeats(7, 7, "built-in", true), ""},
		{"a small share of repeated moves", 3, repeats(39, 100, "built-in", true), ""},
		{"noisy loads", 3, repeats(8, 20, "built-in", true), "moves-futile"},
		{"noisy weights", 3, repeats(900, 1200, "built-in", false), "moves-futile"},
		{"flapping scorer", 3, repeats(8, 8, "built-in with gpu", true), "moves-futile"},
	}
}
