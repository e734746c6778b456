package clustercmd

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
)

// NotKnown stands for a health or a state that no leader confirms.
const NotKnown = "not known"

// leaseWords says what has become of the leases of owners that no leader confirms.
func leaseWords(stale string) string {
	switch stale {
	case api.StaleExpired:
		return NotKnown + ": leases have ended"
	case api.StaleContinuing:
		return NotKnown + ": workers may go on"
	}
	return NotKnown
}

// lastKnown marks a value if it is stale.
func lastKnown(stale, value string) string {
	if stale == "" {
		return value
	}
	return "last known: " + value
}

// lastTitle marks the title of a column if its values are stale.
func lastTitle(stale, title string) string {
	if stale == "" {
		return title
	}
	return "LAST " + title
}

// staleOwner says who owned a chain when a leader last confirmed it.
func staleOwner(c *api.Chain) string {
	if c.Owner == nil {
		return NotKnown + "; it had none"
	}
	text := fmt.Sprintf("%s; it was %s, with token %d", NotKnown, ownerName(c.Owner), c.Owner.Token)
	switch c.Stale {
	case api.StaleExpired:
		return text + ", whose last known lease has ended"
	case api.StaleContinuing:
		if c.Replication != nil {
			return text + ", which goes on while its replicas renew its lease"
		}
		return text + ", which may go on without a lease"
	}
	return text
}

// writeChainOwner writes who owns a chain, if it needs an owner.
func writeChainOwner(ctx context.Context, s *kit.Session, w io.Writer, c *api.Chain) {
	switch {
	case c.Owner == nil && c.Vacant == nil:
	case c.Stale != "":
		fmt.Fprintf(w, "owner\t%s\n", staleOwner(c))
	default:
		fmt.Fprintf(w, "owner\t%s%s\n", ownerWords(c.Owner, c.Vacant, s.Now(ctx)), ownerTrouble(ctx, s, c))
	}
}

// ownerTrouble returns a remark if the node that owns c is not alive. Such a node stays the owner
// until its lease has ended.
func ownerTrouble(ctx context.Context, s *kit.Session, c *api.Chain) string {
	ownersCopyDown := func(h api.Holder) bool { return h.Node == c.Owner.Node && !h.Live }
	if c.Owner == nil || !slices.ContainsFunc(c.Holders, ownersCopyDown) {
		return ""
	}
	n, err := s.Node(ctx, c.Owner.Node, s.AsBefore()...)
	if err != nil || n.State == api.NodeAlive {
		return ""
	}
	if n.State == "left" {
		return "; the node has left"
	}
	return "; the node is " + n.State
}
