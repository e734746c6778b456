package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
)

// probeTime limits the search for voters that do not answer.
const probeTime = 2 * time.Second

func isNoLeader(err error) bool { return isCode(err, api.NoLeader) }

// hintNoLeader says how to read what one node knows when there is no leader.
func (s *session) hintNoLeader() {
	s.hint("The cluster has no leader. Which nodes answer is what one node hears now; all else is the last\nstate that it knows:\n")
}

// explainNoLeader asks all voters why there is no leader, and returns an error that says
// what to do. It returns other errors unchanged.
func (s *session) explainNoLeader(ctx context.Context, err error) error {
	if !isNoLeader(err) {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, probeTime)
	defer cancel()
	status, failed := s.Status(ctx, client.At(api.Stale))
	if failed != nil || len(status.Voters) == 0 {
		return err
	}
	nodes, failed := s.Nodes(ctx, client.At(api.Stale))
	if failed != nil {
		return err
	}
	silent := s.silent(ctx, nodes, status)
	voters, up := len(status.Voters), len(status.Voters)-len(silent)
	missing := voters/2 + 1 - up
	if missing <= 0 {
		return fmt.Errorf("the cluster has no leader, though %d of %d voters answer: try again, and look at their logs if that does not help", up, voters)
	}
	return fmt.Errorf("the cluster has no leader, because only %d of %d voters answer. Start %d of these: %s. If their data is lost for good, see: holdfast raft recover --help",
		up, voters, missing, strings.Join(silent, ", "))
}

// silent returns the voters that do not answer. Without a leader, the state may list addresses that
// other nodes have taken.
func (s *session) silent(ctx context.Context, nodes []api.Node, status *api.ClusterStatus) []string {
	voters := status.Voters
	silent := slices.Clone(voters)
	var mu sync.Mutex
	var all sync.WaitGroup
	for i := range nodes {
		n := &nodes[i]
		if !slices.Contains(voters, n.ID) {
			continue
		}
		all.Go(func() {
			c, err := client.New([]string{n.Addresses.HTTP}, client.WithHTTPClient(s.http), client.WithRetry(0))
			if err != nil {
				return
			}
			err = c.Ready(ctx, false)
			var answer *api.Problem
			if err != nil && !errors.As(err, &answer) {
				return
			}
			who := n.ID
			if status.Gossip == nil || !slices.Contains(status.Gossip.Alive, who) {
				if there, err := c.Status(ctx, client.At(api.Stale)); err == nil {
					who = there.Node
				}
			}
			mu.Lock()
			defer mu.Unlock()
			silent = slices.DeleteFunc(silent, func(id string) bool { return id == who })
		})
	}
	all.Wait()
	return silent
}
