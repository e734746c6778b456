package client

import (
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

// Nodes returns all nodes, sorted by id.
func (c *Client) Nodes(ctx context.Context, opts ...CallOption) ([]api.Node, error) {
	var nodes []api.Node
	after := ""
	for {
		list, err := get[api.NodeList](ctx, c, newCall(http.MethodGet, "/v1/nodes", opts).set("after", after, "limit", limit(api.LimitMax)))
		if err != nil {
			return nil, err
		}
		nodes = append(nodes, list.Nodes...)
		if list.Next == "" {
			return nodes, nil
		}
		after = string(list.Next)
	}
}

// Node returns a node.
func (c *Client) Node(ctx context.Context, id string, opts ...CallOption) (*api.Node, error) {
	return get[api.Node](ctx, c, newCall(http.MethodGet, nodePath(id), opts))
}

// Cordon prevents new copies on a node.
func (c *Client) Cordon(ctx context.Context, id, reason string, opts ...CallOption) (*api.Node, error) {
	return c.nodeAct(ctx, http.MethodPost, nodePath(id)+"/cordon", act(reason), opts)
}

// Uncordon makes a node eligible again.
func (c *Client) Uncordon(ctx context.Context, id, reason string, opts ...CallOption) (*api.Node, error) {
	return c.nodeAct(ctx, http.MethodPost, nodePath(id)+"/uncordon", act(reason), opts)
}

// SetWeight makes a node less attractive than others: 1 is normal, and copies leave a node
// below 0.5.
func (c *Client) SetWeight(ctx context.Context, id string, weight float64, reason string, opts ...CallOption) (*api.Node, error) {
	body := api.WeightRequest{Weight: &weight, Reason: api.NullString(reason)}
	return c.nodeAct(ctx, http.MethodPost, nodePath(id)+"/weight", body, opts)
}

// Drain starts to move all copies off a node, for good. A deadline of 0 means none. The
// field Drain of the node shows the progress.
func (c *Client) Drain(ctx context.Context, id string, deadline time.Duration, reason string, opts ...CallOption) (*api.Node, error) {
	body := api.DrainRequest{Reason: api.NullString(reason)}
	if deadline != 0 {
		body.Deadline = (*api.Duration)(&deadline)
	}
	return c.nodeAct(ctx, http.MethodPost, nodePath(id)+"/drain", body, opts)
}

// DrainForecast returns what a drain of the node would do now. It changes nothing.
func (c *Client) DrainForecast(ctx context.Context, id string, opts ...CallOption) (*api.DrainForecast, error) {
	return get[api.DrainForecast](ctx, c, newCall(http.MethodGet, nodePath(id)+"/drain", opts))
}

// CancelDrain ends a drain and leaves the node cordoned.
func (c *Client) CancelDrain(ctx context.Context, id, reason string, opts ...CallOption) (*api.Node, error) {
	return c.nodeAct(ctx, http.MethodDelete, nodePath(id)+"/drain", act(reason), opts)
}

// CanStop reports whether a node may be stopped for a while, and if not, why.
func (c *Client) CanStop(ctx context.Context, id string, opts ...CallOption) (*api.CanStop, error) {
	return get[api.CanStop](ctx, c, newCall(http.MethodGet, nodePath(id)+"/can-stop", opts))
}

// StopWith makes [Client.CanStop] ask whether these nodes may be stopped at the same time, too. Servers up
// to 0.2.0 refuse that.
func StopWith(ids ...string) CallOption {
	return func(c *call) {
		if len(ids) > 0 {
			c.query.Set("with", strings.Join(ids, ","))
		}
	}
}

// Maintenance begins a planned absence of a node, or sets a new end for it. If the node may not
// stop, the error is an [api.Problem] with the code [api.CannotStop]. A length of 0 means
// [api.MaintenanceDefault].
func (c *Client) Maintenance(ctx context.Context, id string, length time.Duration, reason string, opts ...CallOption) (*api.Node, error) {
	body := api.MaintenanceRequest{Reason: api.NullString(reason)}
	if length != 0 {
		body.For = (*api.Duration)(&length)
	}
	return c.nodeAct(ctx, http.MethodPost, nodePath(id)+"/maintenance", body, opts)
}

// EndMaintenance ends a planned absence.
func (c *Client) EndMaintenance(ctx context.Context, id, reason string, opts ...CallOption) (*api.Node, error) {
	return c.nodeAct(ctx, http.MethodDelete, nodePath(id)+"/maintenance", act(reason), opts)
}

// RemoveNode removes a node that is drained, is dead or has left. If it is running, it ends.
func (c *Client) RemoveNode(ctx context.Context, id string, removal api.NodeRemoval, opts ...CallOption) (*api.Done, error) {
	return get[api.Done](ctx, c, newCall(http.MethodDelete, nodePath(id), opts).with(removal))
}

// Assignments returns which copies a node must have and delete. With [After], it waits for a
// change.
func (c *Client) Assignments(ctx context.Context, node string, opts ...CallOption) (*api.Assignments, error) {
	k := newCall(http.MethodGet, nodePath(node)+"/assignments", opts)
	k.answerMax = answerAssignments
	return get[api.Assignments](ctx, c, k)
}

// Report reports the state of a node's copies.
func (c *Client) Report(ctx context.Context, node string, reports api.Reports, opts ...CallOption) (*api.ReportAnswer, error) {
	return get[api.ReportAnswer](ctx, c, newCall(http.MethodPost, nodePath(node)+"/reports", opts).with(reports))
}

// Ownership tells a program what it owns; node must be its own. With [After], it waits for a
// change since the revision of the last answer. Count the answer's ValidMS from before the call.
func (c *Client) Ownership(ctx context.Context, node string, ask api.OwnershipRequest, opts ...CallOption) (*api.Ownership, error) {
	k := newCall(http.MethodPost, nodePath(node)+"/ownership", opts).with(ask)
	k.ownNode = true
	return get[api.Ownership](ctx, c, k)
}

// Owns returns the token with which a node serves a chain at this moment. Send it to that node. If it does
// not, the error is not-ready, which the client repeats unless it has [WithRetry] 0.
func (c *Client) Owns(ctx context.Context, node, chain string, opts ...CallOption) (*api.OwnedChain, error) {
	return get[api.OwnedChain](ctx, c, newCall(http.MethodGet, nodePath(node)+"/owns/"+segment(chain), opts))
}

// Steps tells a node how far the copies of its adapter are, and returns what they must do. Send it to that node.
func (c *Client) Steps(ctx context.Context, node string, ask api.AdapterRequest, opts ...CallOption) (*api.Steps, error) {
	k := newCall(http.MethodPost, nodePath(node)+"/steps", opts).with(ask)
	k.ownNode = true
	return get[api.Steps](ctx, c, k)
}

// Orphans returns the copies on a node that are kept until an operator adopts or deletes them.
func (c *Client) Orphans(ctx context.Context, node string, p Page, opts ...CallOption) (*api.OrphanList, error) {
	return get[api.OrphanList](ctx, c, newCall(http.MethodGet, nodePath(node)+"/orphans", opts).
		set("after", p.After, "limit", limit(p.Limit)))
}

// PurgeOrphan deletes such a copy. The reason is required.
func (c *Client) PurgeOrphan(ctx context.Context, node, chain, reason string, opts ...CallOption) (*api.Done, error) {
	return get[api.Done](ctx, c, newCall(http.MethodDelete, nodePath(node)+"/orphans/"+segment(chain), opts).with(act(reason)))
}

func (c *Client) nodeAct(ctx context.Context, method, path string, body any, opts []CallOption) (*api.Node, error) {
	return get[api.Node](ctx, c, newCall(method, path, opts).with(body))
}

func nodePath(id string) string { return "/v1/nodes/" + segment(id) }
