package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/text/plaintext"
)

// ownerPoll is how often "chain owner --wait" asks. A primary begins to serve without a new revision, so a
// blocking read would miss that.
const ownerPoll = 100 * time.Millisecond

// unserved says why a chain has no owner that serves. That may change by itself.
type unserved struct{ error }

func chainOwnerCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "owner CHAIN",
		Short: "Print the address of the owner of a chain",
		Long: `Prints only the address of the owner, as HOST:PORT: that of the node's service, of the worker, or
for a database that of the primary, once it lets clients in. If there is none, the command
prints why on stderr, and fails. With --consistency stale and no leader, it prints the last known
owner with a warning, and fails once that must have stopped.`,
		Example: "  holdfast chain owner web\n  redis-cli -u \"redis://$(holdfast chain owner tenant-7 --wait 30s)\" ping",
	}
	at := kit.ConsistencyFlag(cmd)
	patience := cmd.Flags().Duration("wait", 0, "`TIME` to wait for an owner")
	cmd.RunE = a.Run(func(s *kit.Session, cmd *cobra.Command, args []string) error {
		if *patience < 0 {
			return kit.Usage("--wait: %v is negative", *patience)
		}
		address, err := awaitAddress(cmd.Context(), s, args[0], *patience, at())
		switch {
		case err != nil:
			return err
		case s.JSON:
			return s.Print(nil)
		}
		_, err = fmt.Fprintln(s.Program.Stdout, plaintext.Escape(address)) // a table could shorten it
		return err
	})
	return cmd
}

// awaitAddress returns the address at which a chain is served. It asks at least once.
func awaitAddress(
	ctx context.Context, s *kit.Session, chain string, patience time.Duration, at client.CallOption,
) (string, error) {
	for until := time.Now().Add(patience); ; {
		var address string
		c, err := s.Chain(ctx, chain, at)
		if err == nil {
			c.Stale = cmp.Or(c.Stale, s.Stale())
			address, err = servedAt(c)
		}
		_, passes := errors.AsType[unserved](err)
		if !passes && !kit.IsNoLeader(err) && !kit.IsCode(err, api.NotReady) || !time.Now().Before(until) {
			return address, err
		}
		if !wait.Sleep(ctx, min(ownerPoll, time.Until(until))) {
			return "", ctx.Err()
		}
	}
}

// servedAt returns the address of the owner of c, or why clients cannot use it.
func servedAt(c *api.Chain) (string, error) {
	switch o, r := c.Owner, c.Replication; {
	case c.Stale == api.StaleExpired && (o != nil || c.Vacant != nil):
		return "", unserved{fmt.Errorf("without a leader, the owner of chain %s is %s", c.ID, staleOwner(c))}
	case c.Vacant != nil:
		return "", unserved{fmt.Errorf("chain %s has no owner: %s", c.ID, c.Vacant.Why)}
	case o == nil:
		return "", api.NewProblem(api.NoOwner, "chain %s needs no owner; to change that: holdfast chain update %[1]s --owned", c.ID)
	case r != nil && r.Serving != nil && !*r.Serving:
		return "", unserved{fmt.Errorf("the primary of chain %s, on node %s, does not let clients in at the moment; "+
			"to see why: holdfast chain show %[1]s", c.ID, o.Node)}
	case o.Address == "":
		return "", fmt.Errorf("%s %s owns chain %s, but has no address", ownerKind(c), ownerName(o), c.ID)
	default:
		return o.Address, nil
	}
}
