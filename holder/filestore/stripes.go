package filestore

import (
	"context"
	"hash/fnv"
	"io"
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// stripeOf returns the index of a chain's semaphore.
func (s *Store) stripeOf(chain placement.ChainID) int {
	h := fnv.New32a()
	io.WriteString(h, string(chain)) //nolint:errcheck // a hash never fails
	return int(h.Sum32() % uint32(len(s.stripes)))
}

// acquire waits for the chain's semaphore. The caller calls release.
func (s *Store) acquire(ctx context.Context, chain placement.ChainID) (release func(), err error) {
	return s.acquireStripes(ctx, s.stripeOf(chain))
}

// acquireMany waits for the semaphores of chains. The caller holds none, and calls release.
func (s *Store) acquireMany(ctx context.Context, chains []placement.ChainID) (release func(), err error) {
	var stripes []int
	for _, chain := range chains {
		stripes = append(stripes, s.stripeOf(chain))
	}
	slices.Sort(stripes)
	return s.acquireStripes(ctx, slices.Compact(stripes)...)
}

// acquireAll is acquireMany for all chains.
func (s *Store) acquireAll(ctx context.Context) (release func(), err error) {
	stripes := make([]int, len(s.stripes))
	for i := range stripes {
		stripes[i] = i
	}
	return s.acquireStripes(ctx, stripes...)
}

// acquireStripes waits for semaphores. They must be in ascending order, or two callers could wait for each other.
func (s *Store) acquireStripes(ctx context.Context, stripes ...int) (release func(), err error) {
	held := 0
	release = func() {
		for _, i := range stripes[:held] {
			<-s.stripes[i]
		}
	}
	for ; held < len(stripes); held++ {
		select {
		case s.stripes[stripes[held]] <- struct{}{}:
		case <-ctx.Done():
			release()
			return nil, ctx.Err()
		}
	}
	return release, nil
}
