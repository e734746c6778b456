package main

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/placement"
)

// scoreDisk rates a node for a shard: one with the label tier=hot should not be on a slow disk. A score below 0.5
// evicts the copy, if a better node can take it.
func scoreDisk(shard *placement.Chain, node *placement.Node) (score float64, ok bool) {
	tier, _ := shard.Spec.Labels.Get("tier")
	disk, _ := node.Labels.Get("disk")
	if tier == "hot" && disk == "slow" {
		return 0.2, true
	}
	return 1, true
}

const reportEvery = 5 * time.Second

// loads counts the requests of each shard, so that Holdfast spreads the busy ones.
type loads struct {
	mu       sync.Mutex
	requests map[string]int
}

func (l *loads) count(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		l.mu.Lock()
		l.requests[shardOf(r)]++
		l.mu.Unlock()
		next(w, r)
	}
}

// report reports the requests per second of this node's primaries, until ctx ends.
func (l *loads) report(ctx context.Context, node *agent.Agent) {
	for sleep(ctx, reportEvery) {
		l.mu.Lock()
		for _, shard := range slots.Chains() {
			if _, owned := node.Owned(placement.ChainID(shard)); owned {
				node.ReportLoad(placement.ChainID(shard), float64(l.requests[shard])/reportEvery.Seconds())
			}
		}
		clear(l.requests)
		l.mu.Unlock()
	}
}
