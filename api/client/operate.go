package client

import (
	"context"
	"io"
	"net/http"

	"github.com/holdfast-cluster/holdfast/api"
)

// Snapshot is a snapshot that can be read. The caller must close it.
type Snapshot struct {
	io.ReadCloser
	Cluster  string // cluster id
	Lineage  string
	Revision uint64
}

// Snapshot opens a snapshot of the state. Its end has a checksum, so an incomplete one is
// detected.
func (c *Client) Snapshot(ctx context.Context, opts ...CallOption) (*Snapshot, error) {
	var meta Meta
	k := newCall(http.MethodGet, "/v1/snapshot", opts)
	if k.meta == nil {
		k.meta = &meta
	}
	resp, err := c.stream(ctx, k, nil, 0) //nolint:bodyclose // the caller closes the Snapshot
	if err != nil {
		return nil, err
	}
	return &Snapshot{resp.Body, resp.Header.Get(api.HeaderCluster), k.meta.Lineage, k.meta.Revision}, nil
}

// OfLineage makes a restore conditional on the present lineage, so that a retry cannot undo
// changes made after the first attempt.
func OfLineage(lineage string) CallOption {
	return func(c *call) { c.header.Set(api.HeaderLineage, lineage) }
}

// Foreign allows to restore a snapshot of another cluster.
func Foreign() CallOption { return func(c *call) { c.query.Set("foreign", "1") } }

// Restore replaces the state of the cluster with a snapshot of size bytes. It is retried only
// if r is an [io.Seeker]; use [OfLineage] then.
func (c *Client) Restore(ctx context.Context, cluster string, r io.Reader, size int64, opts ...CallOption) (*api.Restored, error) {
	k := newCall(http.MethodPut, "/v1/snapshot", opts)
	k.header.Set(api.HeaderConfirm, cluster)
	k.steady = true // its key does not keep a restore from being applied twice
	return upload[api.Restored](ctx, c, k, r, size)
}

// Raft returns the raft configuration as known to the answering node.
func (c *Client) Raft(ctx context.Context, opts ...CallOption) (*api.RaftState, error) {
	return get[api.RaftState](ctx, c, newCall(http.MethodGet, "/v1/raft", opts))
}

// TransferLeadership makes another voter the leader: the given node or, if it is empty, any.
func (c *Client) TransferLeadership(ctx context.Context, node, reason string, opts ...CallOption) (*api.Done, error) {
	body := api.TransferRequest{To: api.NullString(node), Reason: api.NullString(reason)}
	return get[api.Done](ctx, c, newCall(http.MethodPost, "/v1/raft/transfer", opts).with(body))
}
