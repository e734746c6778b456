package findings

import "github.com/holdfast-cluster/holdfast/api"

func replicationExamples() []example {
	one := func(why string, nodes ...string) api.Affected {
		return api.Affected{Chains: 1, Examples: []string{"db"}, Why: why, Nodes: nodes}
	}
	return []example{
		{"replicas in trouble", 3, func(_ *Input, s *api.ClusterStatus) {
			s.Replication = &api.ReplicationStatus{
				NoWrites:     one("a write needs 1 replica, and 0 can confirm it: n2 lags by 9s, n3 has lost its data", "n1"),
				Empty:        one("n3 has lost its data", "n3"),
				Disconnected: api.Affected{Chains: 2, Examples: []string{"a", "b"}, Why: "n2 is not connected to the primary", Nodes: []string{"n2"}},
				Lagging:      api.Affected{Chains: 20, Examples: []string{"a", "b", "c", "d"}, Why: "n2 lags by 9s", Nodes: []string{"n2", "n3"}},
			}
		}, "no-writes replica-empty replica-disconnected replica-lags"},
		{"databases in trouble", 3, func(_ *Input, s *api.ClusterStatus) {
			s.Replication = &api.ReplicationStatus{
				Full:        one("n1 has a full volume (0 B free)", "n1"),
				NotApplying: one("n2 has stopped applying at offset 50 of 100", "n2"),
				Busy:        one("n1 has been busy with a slow command for 12s", "n1"),
				Warned:      one("n3 warns: fsync was off, and is on again", "n3"),
				Filling:     one("n3 has 1.0 MiB of about 4.0 MiB", "n3"),
			}
		}, "volume-full replica-not-applying database-busy adapter-warning replica-filling"},
		{"seals are missing, and a service", 3, func(in *Input, s *api.ClusterStatus) {
			s.Owned.Vacant = 2
			s.Replication = &api.ReplicationStatus{Sealing: one("it waits for the seal of n1 (unreachable), n2 (unreachable)", "n1", "n2")}
			in.Ownerless = []api.Chain{
				{ID: "db", Vacant: &api.Vacancy{}, Replication: &api.Replication{Members: []string{"n1", "n2", "n3"}}},
				{ID: "web", Vacant: &api.Vacancy{Why: "no copy is live"}},
			}
		}, "seals-missing chains-ownerless"},
		{"a seal is missing from a node that is alive, and from a dead one", 3, func(in *Input, s *api.ClusterStatus) {
			in.Nodes[2].State = "dead"
			s.Replication = &api.ReplicationStatus{Sealing: one("it waits for the seal of n2, n3", "n2", "n3")}
		}, "seals-missing node-dead quorum-at-risk"},
	}
}
