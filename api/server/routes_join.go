package server

import (
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
)

// joinStatus returns why this node is not in a cluster yet, or nil.
func (s *Server) joinStatus() *api.JoinStatus {
	if s.cfg.JoinStatus == nil {
		return nil
	}
	return s.cfg.JoinStatus()
}

// notJoined is the answer of /readyz. It leaves out what other nodes have said about their cluster,
// because the probes need no token.
func notJoined(join *api.JoinStatus) error {
	parts := []string{"the node has not joined a cluster yet: " + join.Waiting}
	var words []string // at the end, where a long text is cut off
	for _, seed := range join.Seeds {
		parts = append(parts, fmt.Sprintf("seed %s: %s", seed.Seed, seed.Code))
		text := seed.Answer + ": " + seed.Advice
		if !slices.Contains(words, text) {
			words = append(words, text)
		}
	}
	parts = append(parts, words...)
	return api.NewProblem(api.NotReady, "%s", strings.Join(parts, "; "))
}
