package server

import (
	"net/http"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// A chain is deleted, undeleted and reverted to its own content. What is purged is gone.
func TestUndoAndPurge(t *testing.T) {
	b := newBackend(t)
	b.must(&fsm.RaiseLevel{Level: fsm.Level})
	cfg := b.m.View().Config
	cfg.DeleteGrace = placement.DefaultConfig().DeleteGrace
	b.must(fsm.NewPutConfig(cfg))
	_, s := b.serve("n1")
	deleted := func() int {
		return len(into[api.DeletedList](t, ask(t, s, http.MethodGet, "/v1/deleted", ""), http.StatusOK).Chains)
	}
	into[api.Chain](t, ask(t, s, http.MethodPut, "/v1/chains/c", `{"spec":{"desired":1}}`), http.StatusCreated)
	b.settle()
	put := into[api.ContentPut](t, ask(t, s, http.MethodPut, "/v1/chains/c/content", "hello"), http.StatusOK)
	c := into[api.Chain](t, ask(t, s, http.MethodPost, "/v1/chains/c/revert", `{"to":"`+put.SHA256[:6]+`"}`), http.StatusOK)
	if c.Content == nil || c.Content.SHA256 != put.SHA256 {
		t.Errorf("reverted to %+v, want %s", c.Content, put.SHA256)
	}
	into[api.Done](t, ask(t, s, http.MethodDelete, "/v1/chains/c?reason=oops", ""), http.StatusOK)
	kept := into[api.VersionList](t, ask(t, s, http.MethodGet, "/v1/chains/c/versions", ""), http.StatusOK)
	if deleted() != 1 || len(kept.Versions) != 1 {
		t.Fatalf("%d deleted chains and the versions %+v, want one of each", deleted(), kept.Versions)
	}
	into[api.Chain](t, ask(t, s, http.MethodPost, "/v1/chains/c/undelete", ""), http.StatusCreated)
	into[api.Done](t, ask(t, s, http.MethodDelete, "/v1/chains/c?reason=really", ""), http.StatusOK)
	into[api.Done](t, ask(t, s, http.MethodDelete, "/v1/chains/c/versions?reason=really", ""), http.StatusOK)
	if n := deleted(); n != 0 {
		t.Errorf("%d deleted chains after a purge", n)
	}
}

// An orphan that is purged is no longer listed.
func TestPurgeOrphan(t *testing.T) {
	b := newBackend(t)
	_, s := b.serve("n1")
	b.has("n3", placement.ReportItem{Chain: "forgotten", Epoch: 2, Phase: placement.ReportReady, SHA256: strings.Repeat("ab", 32)})
	into[api.Done](t, ask(t, s, http.MethodDelete, "/v1/nodes/n3/orphans/forgotten?reason=old", ""), http.StatusOK)
	if left := into[api.OrphanList](t, ask(t, s, http.MethodGet, "/v1/nodes/n3/orphans", ""), http.StatusOK); len(left.Orphans) > 0 {
		t.Errorf("left: %+v", left.Orphans)
	}
}
