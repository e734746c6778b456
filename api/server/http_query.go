package server

import (
	"maps"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/limits"
	"github.com/holdfast-cluster/holdfast/internal/text/near"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Limits of the waiting times of a request.
const (
	timeoutDefault = 5 * time.Second
	timeoutMax     = limits.Wait
	waitMax        = limits.Wait
)

// readQuery checks the names of the parameters and reads the common ones.
func (x *exchange) readQuery() *api.Problem {
	q, err := url.ParseQuery(x.r.URL.RawQuery)
	if err != nil {
		return api.InvalidField("query", "invalid query: %v", err)
	}
	if x.route.query != nil {
		for _, name := range sortedNames(q) {
			if !x.route.query[name] {
				hint := near.Hint(name, slices.Collect(maps.Keys(x.route.query)))
				return api.InvalidField(name, "%.60q is not a parameter of %s%s", name, x.route.pattern(), hint)
			}
		}
	}
	if x.timeout, err = duration(q.Get("timeout"), timeoutDefault, timeoutMax); err != nil {
		return api.InvalidField("timeout", "timeout: %v", err)
	}
	if x.wait, err = duration(q.Get("wait"), x.route.wait, waitMax); err != nil {
		return api.InvalidField("wait", "wait: %v", err)
	}
	if text := q.Get("revision"); text != "" {
		if x.revision, err = strconv.ParseUint(text, 10, 64); err != nil {
			return api.InvalidField("revision", "revision: %.40q is not a number", text)
		}
		x.blocking = x.wait > 0
	}
	if n, err := strconv.ParseUint(q.Get("since"), 10, 64); err == nil && x.route.query["since"] {
		x.since = n
	}
	x.reason = q.Get("reason")
	return x.readConsistency(q)
}

func (x *exchange) readConsistency(q url.Values) *api.Problem {
	x.level = q.Get("consistency")
	switch x.level {
	case api.Stale, api.FromLeader, api.Linearizable:
	case "":
		x.level = api.FromLeader
		if x.route.stale || x.route.path == "/v1/chains" && q.Has("since") {
			x.level = api.Stale
		}
	default:
		return api.InvalidField("consistency", "consistency: %.40q is unknown: use stale, leader or linearizable", x.level)
	}
	if x.level == api.Stale && x.route.kind == leaderOnly {
		x.level = api.FromLeader
	}
	return nil
}

// duration parses a duration from 0 to limit. An empty text is the default.
func duration(text string, def, limit time.Duration) (time.Duration, error) {
	if text == "" {
		return def, nil
	}
	d, err := units.ParseDuration(text)
	if err != nil {
		return 0, err
	}
	if d < 0 || d > limit {
		return 0, errorf("%v is not within 0s..%v", d, limit)
	}
	return d, nil
}

// pageLimit parses the number of objects of a page.
func pageLimit(text string) (int, error) {
	if text == "" {
		return api.LimitDefault, nil
	}
	n, err := units.ParseInt(text)
	if err != nil || n < 1 || n > api.LimitMax {
		return 0, api.InvalidField("limit", "limit: %.40q is not within 1..%d", text, api.LimitMax)
	}
	return int(n), nil
}

// number parses a revision or id. An empty text is 0.
func number(field, text string) (uint64, error) {
	if text == "" {
		return 0, nil
	}
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return 0, api.InvalidField(field, "%s: %.40q is not a number", field, text)
	}
	return n, nil
}

func chainID(field, text string) (placement.ChainID, error) {
	id, err := placement.ParseChainID(text)
	if err != nil {
		return "", api.InvalidField(field, "%v", err)
	}
	return id, nil
}

func nodeID(field, text string) (placement.NodeID, error) {
	if pool, _, ok := placement.ParseWorkerNode(placement.NodeID(text)); ok && isPoolName(pool) {
		return "", api.InvalidField(field, "%.80s names a worker, not a node; to see it: holdfast pool show %s", text, pool)
	}
	id, err := placement.ParseNodeID(text)
	if err != nil {
		return "", api.InvalidField(field, "%v", err)
	}
	return id, nil
}
