package clustercmd

import (
	"context"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/scoretable"
	"github.com/holdfast-cluster/holdfast/placement"
)

// knownChains implements scorefile.Cluster for one command.
type knownChains struct {
	ctx    context.Context
	client *client.Client
	opts   []client.CallOption
	source string
	scored map[string]bool // the chains of the source's last table; nil until they are needed
}

// lookupError is a failure of the cluster, which must not get the exit code of a bad file.
type lookupError struct{ error }

// HasChain implements scorefile.Cluster.
func (k *knownChains) HasChain(texts []string) (bool, error) {
	var ids []string
	labels := map[string]bool{}
	for _, text := range texts {
		switch {
		case text == "*", scoretable.CheckRow(placement.ScoreRow{Chain: text, Node: "any"}) != nil:
		case strings.Contains(text, "="):
			labels[text] = true
		default:
			ids = append(ids, text)
		}
	}
	if found, err := hasID(ids, k.firstID); found || err != nil || len(labels) == 0 {
		return found, err
	}
	for c, err := range k.client.AllChains(k.ctx, "", k.opts...) {
		if err != nil {
			return false, lookupError{err}
		}
		for key, value := range c.Spec.Labels {
			if labels[key+"="+value] {
				return true, nil
			}
		}
	}
	return false, nil
}

// WasDeleted implements scorefile.Cluster.
func (k *knownChains) WasDeleted(texts []string) (bool, error) {
	ids := slices.DeleteFunc(slices.Clone(texts), func(text string) bool {
		_, err := placement.ParseChainID(text)
		return err != nil
	})
	return hasID(ids, k.firstDeletedID)
}

// hasID reports whether one of the sorted ids is in a list of chains, which firstID reads. After each miss it skips to
// the next chain of the list, so it neither reads all chains nor asks for every id.
func hasID(ids []string, firstID func(client.Page) (string, error)) (bool, error) {
	for len(ids) > 0 {
		first, err := firstID(client.Page{Prefix: ids[0]})
		if err != nil || first == ids[0] {
			return err == nil, err
		}
		next, err := firstID(client.Page{After: ids[0]})
		if err != nil || next == "" {
			return false, err
		}
		at, _ := slices.BinarySearch(ids[1:], next)
		ids = ids[1+at:]
	}
	return false, nil
}

// firstID returns the id of the first chain of a page, or "".
func (k *knownChains) firstID(page client.Page) (string, error) {
	page.Limit = 1
	list, err := k.client.Chains(k.ctx, page, k.opts...)
	if err != nil {
		return "", lookupError{err}
	}
	if len(list.Chains) == 0 {
		return "", nil
	}
	return list.Chains[0].ID, nil
}

// firstDeletedID is firstID for the deleted chains.
func (k *knownChains) firstDeletedID(page client.Page) (string, error) {
	page.Limit = 1
	list, err := k.client.DeletedChains(k.ctx, page, k.opts...)
	if kit.IsCode(err, api.NotFound) { // too old to undo a deletion
		return "", nil
	}
	if err != nil {
		return "", lookupError{err}
	}
	if len(list.Chains) == 0 {
		return "", nil
	}
	return list.Chains[0].ID, nil
}

// WasScored implements scorefile.Cluster. An expired table counts too.
func (k *knownChains) WasScored(texts []string) (bool, error) {
	if k.scored == nil {
		all, err := k.client.Scores(k.ctx, k.opts...)
		if kit.IsCode(err, api.NotFound) || kit.IsCode(err, api.Unsupported) { // too old to have a table
			return false, nil
		}
		if err != nil {
			return false, lookupError{err}
		}
		k.scored = map[string]bool{}
		if i := slices.IndexFunc(all.Tables, func(t api.ScoreTable) bool { return t.Source == k.source }); i >= 0 {
			for _, row := range all.Tables[i].Rows {
				k.scored[row.Chain] = true
			}
		}
	}
	return slices.ContainsFunc(texts, func(text string) bool { return k.scored[text] }), nil
}
