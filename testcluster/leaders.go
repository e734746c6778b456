package testcluster

import "fmt"

// leaderTerms records which node was the leader in which term.
type leaderTerms struct {
	previousClaims map[string]leaderClaim // by node, at the last observation
	leaderOf       map[leaderClaim]string
}

// leaderClaim is a term that a node claims to lead. Each cluster counts its own terms.
type leaderClaim struct {
	cluster string
	term    uint64
}

func newLeaderTerms() *leaderTerms {
	return &leaderTerms{map[string]leaderClaim{}, map[leaderClaim]string{}}
}

// observe takes the terms that nodes now claim to lead, and returns an error if two nodes have led the same
// term. A claim counts only if two consecutive calls see it, because a leader that steps down briefly
// reports the new term while it still believes that it leads.
func (r *leaderTerms) observe(claims map[string]leaderClaim) error {
	before := r.previousClaims
	r.previousClaims = claims
	for node, now := range claims {
		if before[node] != now {
			continue
		}
		if other, ok := r.leaderOf[now]; ok && other != node {
			return fmt.Errorf("one-leader: nodes %s and %s have both led in term %d", other, node, now.term)
		}
		r.leaderOf[now] = node
	}
	return nil
}
