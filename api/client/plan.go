package client

import (
	"context"
	"net/http"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

// ComputeFor sets how long [Client.Plan] may compute. Default: [api.PlanWaitDefault].
func ComputeFor(d time.Duration) CallOption { return func(c *call) { c.setWait(d) } }

// Plan returns what the cluster would do after a change. It changes nothing.
func (c *Client) Plan(ctx context.Context, req api.PlanRequest, opts ...CallOption) (*api.Plan, error) {
	k := newCall(http.MethodPost, "/v1/plan", opts).with(req)
	if !k.query.Has("wait") {
		k.timeout += api.PlanWaitDefault
	}
	return get[api.Plan](ctx, c, k)
}

// ApplyPlan makes the change for which [Client.Plan] has returned the id, all of it or nothing. It
// fails with [api.StalePlan] if nodes or configuration have changed since.
func (c *Client) ApplyPlan(ctx context.Context, id string, change api.PlanChange, reason string, opts ...CallOption) (*api.Done, error) {
	body := api.ApplyPlanRequest{PlanChange: change, ID: id, Reason: api.NullString(reason)}
	return get[api.Done](ctx, c, newCall(http.MethodPost, "/v1/plan/apply", opts).with(body))
}
