package client

import (
	"context"
	"net/http"

	"github.com/holdfast-cluster/holdfast/api"
)

// KeepReplaced makes [Client.PutContent] keep the content that it replaces for delete_grace, so that
// [Client.RevertChain] can bring it back.
func KeepReplaced() CallOption { return func(c *call) { c.query.Set("keep", "true") } }

// PurgeChain deletes a chain for good, with all its kept versions. The chain may be deleted already.
// The reason is required.
func (c *Client) PurgeChain(ctx context.Context, id, reason string, opts ...CallOption) (*api.Done, error) {
	removal := api.ChainRemoval{Purge: true, Reason: api.NullString(reason)}
	return get[api.Done](ctx, c, newCall(http.MethodDelete, chainPath(id), opts).with(removal))
}

// DeletedChains returns one page of the chains whose deletion can be undone, sorted by id. Of p it
// uses Prefix, After and Limit.
func (c *Client) DeletedChains(ctx context.Context, p Page, opts ...CallOption) (*api.DeletedList, error) {
	return get[api.DeletedList](ctx, c, newCall(http.MethodGet, "/v1/deleted", opts).set("prefix", p.Prefix, "after", p.After, "limit", limit(p.Limit)))
}

// UndeleteChain brings back a deleted chain with its spec and, from the built-in store, its content.
func (c *Client) UndeleteChain(ctx context.Context, id, reason string, opts ...CallOption) (*api.Chain, error) {
	return get[api.Chain](ctx, c, newCall(http.MethodPost, chainPath(id)+"/undelete", opts).with(act(reason)))
}

// Versions returns the contents of a chain that nodes have besides the current one. The chain may be
// deleted.
func (c *Client) Versions(ctx context.Context, id string, opts ...CallOption) (*api.VersionList, error) {
	return get[api.VersionList](ctx, c, newCall(http.MethodGet, chainPath(id)+"/versions", opts))
}

// RevertChain makes the version whose SHA-256 begins with to the content of a chain, and keeps the
// replaced one for delete_grace. The chain's owner must yield, and may no longer write.
func (c *Client) RevertChain(ctx context.Context, id, to, reason string, opts ...CallOption) (*api.Chain, error) {
	return get[api.Chain](ctx, c, newCall(http.MethodPost, chainPath(id)+"/revert", opts).with(api.Revert{To: to, Reason: api.NullString(reason)}))
}

// PurgeVersions erases the kept versions of a chain. The reason is required.
func (c *Client) PurgeVersions(ctx context.Context, id, reason string, opts ...CallOption) (*api.Done, error) {
	return get[api.Done](ctx, c, newCall(http.MethodDelete, chainPath(id)+"/versions", opts).with(act(reason)))
}
