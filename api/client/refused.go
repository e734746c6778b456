package client

import (
	"errors"
	"net/http"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/sys/trust"
)

// requiresTLS is in the detail of the problem for a request without TLS to a node with it.
const requiresTLS = " requires TLS: "

// Refused returns an error while the nodes refuse the client's token, or it trusts none of their certificates. It
// judges by the last calls, and asks no node. It returns nil during an outage, so it suits a readiness probe.
func (c *Client) Refused() error { return c.refusals.Err(0) }

// noteOutcome records what the outcome of a call says about the credentials.
func (c *Client) noteOutcome(at int, k *call, err error) {
	_, silent := errors.AsType[*unanswered](err)
	switch {
	case trust.IsMismatch(err) || lacksTLS(err):
		c.refusals.Failed(at, err)
	case isRefusal(k.method, err):
		c.refusals.Denied(at, err)
	case silent:
		c.refusals.Failed(at, nil)
	default:
		c.refusals.Accepted()
	}
}

// isRefusal reports whether a node will serve this client nothing. One that may only read is not refused.
// A node's problem always has the status that belongs to its code. Any other is a gateway's, and proves nothing.
func isRefusal(method string, err error) bool {
	p, ok := errors.AsType[*api.Problem](err)
	if !ok || p.Status != api.Status(p.Code) {
		return false
	}
	return p.Code == api.Unauthorized || (p.Code == api.Forbidden && method == http.MethodGet) || lacksTLS(err)
}

// lacksTLS reports whether a request without TLS has reached a node with it.
func lacksTLS(err error) bool {
	p, ok := errors.AsType[*api.Problem](err)
	return ok && p.Code == api.Invalid && strings.Contains(p.Detail, requiresTLS)
}
