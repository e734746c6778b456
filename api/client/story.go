package client

import (
	"context"
	"net/http"

	"github.com/holdfast-cluster/holdfast/api"
)

// StoryFilter selects a part of the history. Since and Until are as in [DecisionFilter].
type StoryFilter struct {
	Since, Until string
	Limit        int
}

// Story returns what happened and what followed from it, in words. It needs no leader. A server of
// version 0.2.0 or earlier answers with [api.NotFound].
func (c *Client) Story(ctx context.Context, f StoryFilter, opts ...CallOption) (*api.Story, error) {
	return get[api.Story](ctx, c, newCall(http.MethodGet, "/v1/history", opts).
		set("since", f.Since, "until", f.Until, "limit", limit(f.Limit)))
}
