package clustercmd

import (
	"context"
	"fmt"
	"io"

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
	if c.Stale == "" {
		writeOwner(ctx, s, w, c.Owner, c.Vacant)
	} else if c.Owner != nil || c.Vacant != nil {
		fmt.Fprintf(w, "owner\t%s\n", staleOwner(c))
	}
}
