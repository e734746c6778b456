package client

import (
	"context"
	"iter"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/holdfast-cluster/holdfast/api"
)

// PutChain creates a chain or replaces its spec; see Created in [Meta].
func (c *Client) PutChain(ctx context.Context, id string, spec api.Spec, opts ...CallOption) (*api.Chain, error) {
	if err := checkEncoding(id, &spec); err != nil {
		return nil, err
	}
	k := newCall(http.MethodPut, chainPath(id), opts)
	put := api.ChainPut{Spec: spec, From: api.NullString(k.from), Verbatim: k.verbatim, Restore: k.restoring}
	return get[api.Chain](ctx, c, k.with(put))
}

// checkEncoding refuses a spec with text that is not UTF-8, which JSON would garble.
func checkEncoding(id string, spec *api.Spec) error {
	texts := slices.Concat(spec.Require, spec.Prefer, spec.Near, spec.AntiAffinity, spec.Colocate)
	for _, text := range slices.AppendSeq(texts, maps.Values(spec.Labels)) {
		if !utf8.ValidString(text) {
			return api.InvalidField("spec", "chain %s: %.40q is not UTF-8", id, text)
		}
	}
	return nil
}

// Chain returns a chain.
func (c *Client) Chain(ctx context.Context, id string, opts ...CallOption) (*api.Chain, error) {
	return get[api.Chain](ctx, c, newCall(http.MethodGet, chainPath(id), opts))
}

// ChainAt returns a chain as it was at a time: in RFC 3339, or a duration ago such as 2h.
func (c *Client) ChainAt(ctx context.Context, id, at string, opts ...CallOption) (*api.Chain, error) {
	return get[api.Chain](ctx, c, newCall(http.MethodGet, chainPath(id), opts).set("at", at))
}

// Page selects a part of a list.
type Page struct {
	Prefix string // of chain ids
	Health string // of chains, such as "unavailable"; "" = any
	Owner  string // the node or worker (POOL:SESSION) that owns the chains; "" = any
	Vacant bool   // only chains that need an owner and have none
	After  string // Next of the previous page
	Limit  int
	Risk   string // only chains that are "exposed" or "crowded"; "" = any
	Pool   string // only the chains of this pool; "" = any

	// BelowFloor selects the chains with a copy that scores below the floor; see [api.Chain.BelowFloor].
	BelowFloor bool
}

// Chains returns one page of the chains, sorted by id.
func (c *Client) Chains(ctx context.Context, p Page, opts ...CallOption) (*api.ChainList, error) {
	k := newCall(http.MethodGet, "/v1/chains", opts).
		set("prefix", p.Prefix, "health", p.Health, "risk", p.Risk, "owner", p.Owner, "pool", p.Pool).
		set("after", p.After, "limit", limit(p.Limit))
	if p.Vacant {
		k.set("vacant", "true")
	}
	if p.BelowFloor {
		k.set("below_floor", "true")
	}
	return get[api.ChainList](ctx, c, k)
}

// AllChains iterates over all chains whose id has the prefix, sorted by id. It ends with the
// first error.
func (c *Client) AllChains(ctx context.Context, prefix string, opts ...CallOption) iter.Seq2[*api.Chain, error] {
	return func(yield func(*api.Chain, error) bool) {
		page := Page{Prefix: prefix, Limit: api.LimitMax}
		for {
			list, err := c.Chains(ctx, page, opts...)
			if err != nil {
				yield(nil, err)
				return
			}
			for i := range list.Chains {
				if !yield(&list.Chains[i], nil) {
					return
				}
			}
			if list.Next == "" {
				return
			}
			page.After = string(list.Next)
		}
	}
}

// DeleteChain deletes a chain. The reason is required.
func (c *Client) DeleteChain(ctx context.Context, id, reason string, opts ...CallOption) (*api.Done, error) {
	return get[api.Done](ctx, c, newCall(http.MethodDelete, chainPath(id), opts).with(act(reason)))
}

// DeleteEmptyChain deletes a chain without data. Otherwise it fails with [api.StaleContent].
func (c *Client) DeleteEmptyChain(ctx context.Context, id, reason string, opts ...CallOption) (*api.Done, error) {
	removal := api.ChainRemoval{IfEmpty: true, Reason: api.NullString(reason)}
	return get[api.Done](ctx, c, newCall(http.MethodDelete, chainPath(id), opts).with(removal))
}

// PutChains creates or replaces up to [api.BatchChainsMax] chains. It is not atomic: each item
// has its own code. With [CreateOnly], existing chains are unchanged and have the code
// [api.Exists].
func (c *Client) PutChains(ctx context.Context, items []api.BatchItem, opts ...CallOption) ([]api.BatchResult, error) {
	body := sparseBatch{Chains: make([]sparseItem, len(items))}
	for i := range items {
		if err := checkEncoding(items[i].ID, &items[i].Spec); err != nil {
			return nil, err
		}
		body.Chains[i] = sparseItem{items[i].ID, sparse(&items[i].Spec), string(items[i].From)}
	}
	out, err := get[api.BatchResults](ctx, c, newCall(http.MethodPost, "/v1/chains:batch", opts).with(body))
	if err != nil {
		return nil, err
	}
	return out.Results, nil
}

// sparseBatch is an [api.BatchPut] without null values, which would be most of what the leader
// has to decode.
type (
	sparseBatch struct {
		Chains []sparseItem `json:"chains"`
	}
	sparseItem struct {
		ID   string         `json:"id"`
		Spec map[string]any `json:"spec,omitempty"`
		From string         `json:"from,omitempty"`
	}
)

func sparse(spec *api.Spec) map[string]any {
	values, v := map[string]any{}, reflect.ValueOf(spec).Elem()
	for i := range v.NumField() {
		if f := v.Field(i); !f.IsZero() {
			key, _, _ := strings.Cut(v.Type().Field(i).Tag.Get("json"), ",")
			values[key] = f.Interface()
		}
	}
	return values
}

// AdoptChains creates chains for reported copies whose chain does not exist. Each call handles
// one page; pass Next of the answer as After of the next call. With DryRun it changes nothing.
// A forecast for many chains takes a while, so use [Within].
func (c *Client) AdoptChains(ctx context.Context, request api.AdoptRequest, opts ...CallOption) (*api.Adoption, error) {
	return get[api.Adoption](ctx, c, newCall(http.MethodPost, "/v1/chains:adopt", opts).with(request))
}

// Explain returns what the scheduler would do with a chain now, and why.
func (c *Client) Explain(ctx context.Context, id string, opts ...CallOption) (*api.Explanation, error) {
	return get[api.Explanation](ctx, c, newCall(http.MethodGet, chainPath(id)+"/explain", opts))
}

// Move queues a forced move. Either of from and to may be empty.
func (c *Client) Move(ctx context.Context, id, from, to, reason string, opts ...CallOption) (*api.Done, error) {
	return get[api.Done](ctx, c, newCall(http.MethodPost, chainPath(id)+"/move", opts).
		with(api.MoveRequest{From: api.NullString(from), To: api.NullString(to), Reason: api.NullString(reason)}))
}

// HandOver asks the owner of a chain to give it back to another node with a live copy. If to is
// empty, the cluster chooses the node. It returns the chain, still with its present owner.
func (c *Client) HandOver(ctx context.Context, id, to, reason string, opts ...CallOption) (*api.Chain, error) {
	return get[api.Chain](ctx, c, newCall(http.MethodPost, chainPath(id)+"/handover", opts).
		with(api.HandoverRequest{To: api.NullString(to), Reason: api.NullString(reason)}))
}

// Grant gives a vacant database a primary although seals are missing. Without AllowDataLoss, it
// changes nothing, and the error, with the code [api.SealsMissing], says what may be lost.
func (c *Client) Grant(ctx context.Context, id string, grant api.GrantRequest, opts ...CallOption) (*api.Chain, error) {
	return get[api.Chain](ctx, c, newCall(http.MethodPost, chainPath(id)+"/grant", opts).with(grant))
}

// Moves returns one page of the open moves.
func (c *Client) Moves(ctx context.Context, p Page, opts ...CallOption) (*api.MoveList, error) {
	return get[api.MoveList](ctx, c, newCall(http.MethodGet, "/v1/moves", opts).set("after", p.After, "limit", limit(p.Limit)))
}

// CommitContent makes stored bytes the current content of a chain. Only nodes may call it.
func (c *Client) CommitContent(ctx context.Context, id string, commit api.ContentCommit, opts ...CallOption) (*api.ContentPut, error) {
	return get[api.ContentPut](ctx, c, newCall(http.MethodPost, chainPath(id)+"/content/commit", opts).with(commit))
}

func chainPath(id string) string { return "/v1/chains/" + segment(id) }

func limit(n int) string {
	if n == 0 {
		return ""
	}
	return strconv.Itoa(n)
}

func act(reason string) api.Act { return api.Act{Reason: api.NullString(reason)} }

// get sends a call and returns its answer.
func get[T any](ctx context.Context, c *Client, k *call) (*T, error) {
	out := new(T)
	if err := c.do(ctx, k, out); err != nil {
		return nil, err
	}
	return out, nil
}
