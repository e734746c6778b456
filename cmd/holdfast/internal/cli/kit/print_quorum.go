package kit

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
)

// probeTime limits the search for voters that do not answer.
const probeTime = 2 * time.Second

// StaleCommand is the annotation of a read that only a leader answers. Its value is a command that shows
// something similar without one, or "" if no stale read should be advised.
const StaleCommand = "stale"

// IsNoLeader reports whether err says that the cluster has no leader.
func IsNoLeader(err error) bool { return IsCode(err, api.NoLeader) }

// HintNoLeader says that what follows is what one node knows.
func (s *Session) HintNoLeader() {
	s.saidStale = true
	s.Hint("The cluster has no leader. Which nodes answer is what one node hears now; all else is the last\n" +
		"state that it knows:\n")
}

// warnIfStale says that no leader confirms the answer, unless the command has said so.
func (s *Session) warnIfStale() {
	switch {
	case s.saidStale:
		return
	case s.Answer.Leaderless.Load():
		fmt.Fprintln(s.Program.Stderr, "Warning: the node that answered knows no leader. "+
			"This is the last state that it knows: nodes and\ncopies may have failed since. To see more: holdfast status")
	case s.Stale() != "":
		fmt.Fprintln(s.Program.Stderr, "Warning: the node that answered does not keep up with the leader. Ask another node.")
	}
	if s.Stale() == api.StaleExpired {
		fmt.Fprintln(s.Program.Stderr, "Every lease that it knows of has ended.")
	}
}

// AsBefore returns the options for a read that adds to an answer. It does not ask the leader if that
// answer was given without one, or was to come from any node: the leader may be at another revision.
func (s *Session) AsBefore() []client.CallOption {
	if s.anyNode || s.Answer.Leaderless.Load() {
		return []client.CallOption{client.At(api.Stale)}
	}
	return nil
}

// explainNoLeader returns an error that says why there is no leader, what to do, and how to read without
// one. It returns other errors unchanged.
func (s *Session) explainNoLeader(cmd *cobra.Command, err error) error {
	if !IsNoLeader(err) {
		return err
	}
	text := s.whyNoLeader(cmd.Context())
	if text == "" {
		return err // the server's own text says how to read
	}
	const read = ". To read the last state that one node knows"
	switch other, needsLeader := cmd.Annotations[StaleCommand]; {
	case s.saidStale:
	case other != "":
		text += read + ": " + other + " --consistency stale"
	case !needsLeader && cmd.Flags().Lookup("consistency") != nil:
		text += read + ", add --consistency stale"
	}
	return errors.New(text)
}

// whyNoLeader asks all voters, and says what to do. It returns "" if it cannot find out who they are.
func (s *Session) whyNoLeader(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, probeTime)
	defer cancel()
	status, err := s.Status(ctx, client.At(api.Stale))
	if err != nil || len(status.Voters) == 0 {
		return ""
	}
	var nodes []api.Node
	if status.Cluster.ID != "" || slices.Contains(status.Voters, "") { // a node without state knows only the voters
		nodes, err = s.Nodes(ctx, client.At(api.Stale))
	}
	if err != nil {
		return ""
	}
	silent, stopped := s.silent(ctx, nodes, status)
	voters, majority := len(status.Voters), len(status.Voters)/2+1
	up := voters - len(silent)
	if up >= majority {
		return fmt.Sprintf("node %s knows no leader, though %d of %d voters answer: try again, or ask another "+
			"node. If that does not help, see their logs, and check the network", status.Node, up, voters)
	}
	text := fmt.Sprintf("the cluster has no leader, because only %d of %d voters answer. Start %d of these: %s", up, voters, majority-up, strings.Join(silent, ", "))
	if voters-stopped >= majority { // a recovery beside a running majority would make two clusters
		return text + ". If they run, check the network, names and certificates"
	}
	return text + ". If their data is lost for good, see: holdfast raft recover --help"
}

// silent returns the voters that do not answer, and how many of them are known not to run: their machine
// refuses the connection, and gossip does not hear them. Without a leader, the state may list addresses
// that other nodes have taken.
func (s *Session) silent(
	ctx context.Context, nodes []api.Node, status *api.ClusterStatus,
) (silent []string, stopped int) {
	silent = slices.DeleteFunc(slices.Clone(status.Voters), func(id string) bool {
		listed := slices.ContainsFunc(nodes, func(n api.Node) bool { return n.ID == id })
		return !listed && status.Gossip != nil && slices.Contains(status.Gossip.Alive, id) // it cannot be probed
	})
	var mu sync.Mutex
	var all sync.WaitGroup
	for i := range nodes {
		n := &nodes[i]
		if !slices.Contains(status.Voters, n.ID) {
			continue
		}
		all.Go(func() {
			who, refused := s.probe(ctx, n, status.Gossip != nil && slices.Contains(status.Gossip.Alive, n.ID))
			mu.Lock()
			defer mu.Unlock()
			if who != "" {
				silent = slices.DeleteFunc(silent, func(id string) bool { return id == who })
			} else if refused {
				stopped++
			}
		})
	}
	all.Wait()
	return silent, stopped
}

// probe returns the node that runs at the address of n. If it finds none, stopped reports whether that is
// certain. heard says whether gossip hears n.
func (s *Session) probe(ctx context.Context, n *api.Node, heard bool) (who string, stopped bool) {
	c, err := client.New([]string{n.Addresses.HTTP}, client.WithHTTPClient(s.HTTP), client.WithRetry(0))
	if err != nil {
		return "", false
	}
	var answer *api.Problem
	switch err := c.Ready(ctx, false); {
	case errors.Is(err, syscall.ECONNREFUSED):
		return "", !heard
	case heard: // also if its API cannot be reached from here
		return n.ID, false
	case err != nil && !errors.As(err, &answer):
		return "", false
	}
	if there, err := c.Status(ctx, client.At(api.Stale)); err == nil {
		return there.Node, false
	}
	return n.ID, false
}
