package clustercmd

import (
	"context"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/placement"
)

// voteNote returns what follows the role of a node that should not vote, or "".
func voteNote(n *api.Node) string {
	why := (&placement.Node{NonVoter: n.NonVoter, Eligibility: placement.Eligibility(n.Eligibility)}).WhyNoVote()
	switch {
	case why == "":
		return ""
	case n.Voter:
		return ", until a standby can take its vote: " + why
	}
	return "; gets no vote: " + why
}

// afterDrain returns the next step for a drained node. It never advises a stop that would lose the quorum.
func afterDrain(ctx context.Context, s *kit.Session, n *api.Node) string {
	remove := "holdfast node remove " + n.ID
	if s.JSON || n.State == string(placement.NodeDead) || n.State == string(placement.NodeLeft) {
		return remove // JSON output is the last answer, so nothing more may be asked
	}
	if status, err := s.Status(ctx); err != nil || status.Cluster.FeatureLevel >= placement.ConditionsLevel {
		return "keep its agent running, and run: " + remove
	}
	if n.Voter {
		if check, err := s.CanStop(ctx, n.ID); err != nil || !check.OK {
			return "keep it running, as the quorum needs it; upgrade every server, " +
				"without --feature-level-max, then run: " + remove
		}
	}
	return "stop its agent, then run: " + remove
}

// warnOfVoters says so if a new max_voters does not lower the number of voters as far as it asks.
func warnOfVoters(ctx context.Context, s *kit.Session, keys map[string]any, c *api.Config) {
	if _, changed := keys["max_voters"]; !changed || c.MaxVoters >= 3 || s.JSON {
		return
	}
	if status, err := s.Status(ctx); err == nil && len(status.Voters) > c.MaxVoters {
		s.Hint("max_voters leaves three voters, unless the leader was started with --bootstrap-expect 1.\nFor fewer, " +
			"drain and remove nodes.")
	}
}
