package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"

	"github.com/holdfast-cluster/holdfast/api"
)

// notKnown stands for a health or a state that no leader confirms.
const notKnown = "not known"

// staleOf returns how far an answer can be trusted, or "" if fully. An older server only tells whether it
// knows a leader.
func staleOf(h http.Header) string {
	if h.Get(api.HeaderKnownLeader) == "false" {
		return cmp.Or(h.Get(api.HeaderStale), api.StaleUnconfirmed)
	}
	return h.Get(api.HeaderStale)
}

// stale returns [staleOf] the last answer.
func (s *session) stale() string { return *cmp.Or(s.answer.stale.Load(), new("")) }

// leaseWords says what has become of the leases of owners that no leader confirms.
func leaseWords(stale string) string {
	switch stale {
	case api.StaleExpired:
		return notKnown + ": leases have ended"
	case api.StaleContinuing:
		return notKnown + ": workers may go on"
	}
	return notKnown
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
		return notKnown + "; it had none"
	}
	text := fmt.Sprintf("%s; it was %s, with token %d", notKnown, ownerName(c.Owner), c.Owner.Token)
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
func (s *session) writeChainOwner(ctx context.Context, w io.Writer, c *api.Chain) {
	if c.Stale == "" {
		s.writeOwner(ctx, w, c.Owner, c.Vacant)
	} else if c.Owner != nil || c.Vacant != nil {
		fmt.Fprintf(w, "owner\t%s\n", staleOwner(c))
	}
}
