package findings

import "github.com/holdfast-cluster/holdfast/api"

// notJoined says what a node without a cluster waits for, and what each seed has answered.
func (r *report) notJoined(status *api.JoinStatus) {
	node := r.Status.Node
	r.add(api.SeverityCritical, "not-joined", node+" has not joined a cluster yet.",
		"State: "+status.Waiting+".", "It keeps trying. To see the cluster, ask another node.")
	for _, s := range status.Seeds {
		seed := s.Seed
		if s.Address != seed {
			seed += " (" + s.Address + ")"
		}
		cause := s.Answer
		if s.Detail != "" {
			cause += " (" + s.Detail + ")"
		}
		f := r.add(api.SeverityWarning, "not-joined", "Cannot join through "+seed+".",
			Sentence(cause), Sentence(s.Advice))
		f.Nodes = []string{node}
	}
}
