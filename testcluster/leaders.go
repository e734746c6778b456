package testcluster

import "fmt"

// leaderTerms records which node was the leader in which term.
type leaderTerms struct {
	before   map[string]claim // by node, at the last observation
	leaderOf map[claim]string
}

// claim is a term that a node claims to lead. Each cluster counts its own terms.
type claim struct {
	cluster string
	term    uint64
}

func newLeaderTerms() *leaderTerms { return &leaderTerms{map[string]claim{}, map[claim]string{}} }

// observe checks the current claims, by node. A claim counts only if it is made in two
// consecutive observations, because a node that steps down learns the new term slightly
// before it knows that it is not the leader.
func (r *leaderTerms) observe(claims map[string]claim) error {
	before := r.before
	r.before = claims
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
