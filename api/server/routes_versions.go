package server

import (
	"cmp"
	"context"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Inputs of the routes about kept versions.
type (
	versionsRead struct {
		IDParam
		ReadParams
	}
	deletedRead struct {
		ReadParams
		PageParams
		Prefix string `query:"prefix" doc:"only chains whose id has this prefix"`
	}
)

// addVersionRoutes adds the routes that undo a deletion or a replacement (docs/internals/rules.md#s29).
func (s *Server) addVersionRoutes() {
	const versions = "/v1/chains/{id}/versions"
	handle(s, route{method: http.MethodGet, path: "/v1/deleted", id: "list-deleted", summary: "List the chains whose deletion can be undone", kind: read}, s.getDeleted)
	handle(s, route{method: http.MethodGet, path: versions, id: "list-versions", summary: "List the other contents of a chain that nodes have", kind: read}, s.getVersions)
	handle(s, route{
		method: http.MethodDelete, path: versions, id: "purge-versions", summary: "Erase the kept versions of a chain",
		kind: write, body: api.Act{}, doc: routeDoc{text: needsReason},
	}, s.purgeVersions)
	handle(s, route{
		method: http.MethodPost, path: "/v1/chains/{id}/undelete", id: "undelete-chain", summary: "Bring back a deleted chain with its content",
		kind: write, body: api.Act{}, doc: chainDoc(http.StatusCreated),
	}, s.undeleteChain)
	handle(s, route{
		method: http.MethodPost, path: "/v1/chains/{id}/revert", id: "revert-chain", summary: "Make another version the content of a chain",
		kind: write, body: api.Revert{}, doc: chainDoc(http.StatusOK),
	}, s.revertChain)
}

func (s *Server) getDeleted(ctx context.Context, in *deletedRead) (*api.DeletedList, error) {
	limit, err := pageLimit(in.Limit)
	if err != nil {
		return nil, err
	}
	v, err := s.view(ctx)
	if err != nil {
		return nil, err
	}
	out := &api.DeletedList{Chains: []api.DeletedChain{}, ClusterTime: api.ClusterTime(s.now(v))}
	v.DeletedChains(placement.ChainID(firstAfter(in.Prefix, in.After)), func(id placement.ChainID, kept fsm.Version) bool {
		switch {
		case !strings.HasPrefix(string(id), in.Prefix):
			return false
		case len(out.Chains) == limit:
			out.Next = api.NullString(out.Chains[limit-1].ID)
			return false
		}
		out.Chains = append(out.Chains, api.DeletedChain{ID: string(id), Version: renderVersion(&kept)})
		return true
	})
	return out, nil
}

func (s *Server) getVersions(ctx context.Context, in *versionsRead) (*api.VersionList, error) {
	id, err := chainID("id", in.ID)
	if err != nil {
		return nil, err
	}
	v, err := s.view(ctx)
	if err != nil {
		return nil, err
	}
	c, all := v.Chain(id), v.Versions(id)
	if c == nil && len(all) == 0 {
		return nil, unknownChain(id)
	}
	awaited, lost := v.Search(id)
	out := &api.VersionList{
		Chain: in.ID, Exists: c != nil, Lost: lost, Awaited: texts(awaited), Versions: []api.Version{},
		ClusterTime: api.ClusterTime(s.now(v)),
	}
	if c != nil && c.Content != nil {
		out.Content = &api.Content{Version: uint64(c.Content.Version), SHA256: c.Content.SHA256, Size: c.Content.Size}
	}
	for i := range all {
		if c == nil || len(all[i].Copies) > 0 {
			out.Versions = append(out.Versions, renderVersion(&all[i]))
		}
	}
	return out, nil
}

func renderVersion(v *fsm.Version) api.Version {
	out := api.Version{
		State: string(v.State), SHA256: api.NullString(v.SHA256), Size: v.SizeBytes, Order: uint64(v.Order()), Nodes: []string{},
		Expires: api.ClusterTime(v.Expires), Actor: api.NullString(v.Actor), Reason: api.NullString(v.Reason),
		Data: v.Data,
	}
	if !v.Wall.IsZero() {
		out.Since = new(v.Wall.UTC())
	}
	for _, c := range v.Copies {
		out.Nodes = append(out.Nodes, string(c.Node))
	}
	return out
}

// versionAct reads a request that has only a reason.
func (s *Server) versionAct(ctx context.Context, in *chainWrite, what string) (id placement.ChainID, reason string, err error) {
	var body api.Act
	x := exchangeOf(ctx)
	if id, err = chainID("id", in.ID); err != nil {
		return "", "", err
	}
	if reason, err = x.decodeWithReason(&body, &body.Reason, true); err != nil {
		return "", "", err
	}
	return id, reason, s.requireLevel(fsm.VersionsLevel, what)
}

func (s *Server) undeleteChain(ctx context.Context, in *chainWrite) (*api.Chain, error) {
	id, reason, err := s.versionAct(ctx, in, "undeleting a chain")
	if err != nil {
		return nil, err
	}
	return s.changeChain(ctx, id, reason, &fsm.UndeleteChain{Chain: id})
}

func (s *Server) purgeVersions(ctx context.Context, in *chainWrite) (*api.Done, error) {
	id, reason, err := s.versionAct(ctx, in, "erasing versions")
	if err != nil {
		return nil, err
	}
	return s.commit(ctx, reason, &fsm.PurgeVersions{Chain: id})
}

var versionForm = regexp.MustCompile(`^[0-9a-f]{6,64}$`)

func (s *Server) revertChain(ctx context.Context, in *chainWrite) (*api.Chain, error) {
	x := exchangeOf(ctx)
	id, err := chainID("id", in.ID)
	if err != nil {
		return nil, err
	}
	var body api.Revert
	reason, err := x.decodeWithReason(&body, &body.Reason, false)
	if err != nil {
		return nil, err
	}
	if err := s.requireLevel(fsm.VersionsLevel, "reverting a chain"); err != nil {
		return nil, err
	}
	v := s.cfg.State.View()
	sum, err := versionNamed(v, id, strings.ToLower(body.To))
	if err != nil && !v.Answered(x.request.Key) { // the name of a version with acks ends with the revert
		return nil, err
	}
	warning := s.warnOfChain(id)
	out, err := s.changeChain(ctx, id, reason, &fsm.RevertChain{Chain: id, SHA256: sum})
	if err == nil && warning != "" {
		out.Warnings = append(out.Warnings, warning)
	}
	if err == nil && out.Content == nil {
		// A database has no content, but clients of 0.2.0 read the version from it without a check.
		out.Content = &api.Content{Version: out.Revision, SHA256: cmp.Or(sum, strings.ToLower(body.To))}
	}
	return out, err
}

// versionNamed returns the hash of the version that begins with prefix. That may be the current
// content, as for a retry.
func versionNamed(v *fsm.View, id placement.ChainID, prefix string) (string, error) {
	c := v.Chain(id)
	switch {
	case !versionForm.MatchString(prefix):
		return "", api.InvalidField("to", "to: %.80q is not a SHA-256 in hexadecimal, or at least its first 6 digits", prefix)
	case c == nil && len(v.Versions(id)) > 0:
		return "", api.NewProblem(api.UnknownChain, "chain %s is deleted; first bring it back: holdfast chain undelete %[1]s", id)
	case c == nil:
		return "", unknownChain(id)
	}
	found := ""
	for _, x := range append(v.Versions(id), fsm.Version{SHA256: c.SHA256()}) {
		if !strings.HasPrefix(x.SHA256, prefix) {
			continue
		}
		if found != "" && found != x.SHA256 {
			return "", api.InvalidField("to", "to: several versions of chain %s begin with %s; give more digits", id, prefix)
		}
		found = x.SHA256
	}
	if verdict := c.MayHaveCopies(); found == "" && !verdict.OK() {
		return "", api.NewProblem(api.NotHolder, "%s", verdict.Detail)
	}
	external := func(h placement.Holder) bool { return c.Spec.Acks == nil && !v.Node(h.Node).EmptyReady() }
	if found == "" && slices.ContainsFunc(c.Holders, external) {
		return "", api.NewProblem(api.NotHolder, "no node is known to have version %s of chain %s: its nodes "+
			"have a runner of their own, which keeps no versions", prefix, id)
	}
	if found == "" {
		return "", api.NewProblem(api.NotHolder, "no node is known to have version %s of chain %s; to list the versions: holdfast chain versions %[2]s", prefix, id)
	}
	return found, nil
}

// recoveryOf returns the chains whose versions need attention, or nil.
func recoveryOf(v *fsm.View) *api.Recovery {
	const examplesMax = 3
	var out api.Recovery
	var lost, found []string
	v.Undecided(func(id placement.ChainID, searching bool) bool {
		count, examples := &out.Found, &found
		if searching {
			count, examples = &out.Lost, &lost
		}
		if *count++; *count <= examplesMax {
			*examples = append(*examples, string(id))
		}
		return true
	})
	if out.Examples = append(lost, found...); len(out.Examples) == 0 { //nolint:gocritic // lost is not used again
		return nil
	}
	out.Examples = out.Examples[:min(len(out.Examples), examplesMax)]
	return &out
}

// keepsReplaced reads ?keep= of an upload.
func (s *Server) keepsReplaced(r *http.Request) (bool, error) {
	switch keep := r.URL.Query().Get("keep"); keep {
	case "", "false":
		return false, nil
	case "true":
		return true, s.requireLevel(fsm.VersionsLevel, "keep")
	default:
		return false, api.InvalidField("keep", "keep: %.40q is neither true nor false", keep)
	}
}
