package server

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature/levelcap"
	"github.com/holdfast-cluster/holdfast/placement"
)

// The status and the refusals of newer features name the nodes whose limit is in the way, and advise an
// upgrade only if a server needs one.
func TestHeldLevelIsExplained(t *testing.T) {
	b := newBackend(t)
	_, s := b.serve("n1")
	restart := func(id placement.NodeID, level, limit int) {
		n := *b.m.View().Node(id)
		n.FeatureLevel = level
		n.Capabilities = levelcap.Mark(nil, limit)
		b.must(fsm.NewAnnounce(&n))
	}
	heldBy := func() []string {
		for _, f := range fetch[api.ClusterStatus](t, s, "/v1/status").Findings {
			if f.Kind == "level-held" {
				return f.Nodes
			}
		}
		return nil
	}
	advises := func(path, body, want string) {
		w := ask(t, s, http.MethodPut, path, body)
		refusedWith(t, w, api.Unsupported, "")
		if !strings.Contains(w.Body.String(), "is at 5: "+want+" without --feature-level-max") {
			t.Errorf("%s, want %q", w.Body, want)
		}
	}
	restart("n1", 5, 0)
	restart("n2", 5, 5)
	restart("n3", 10, 10)
	b.must(&fsm.RaiseLevel{Level: 5})
	advises("/v1/pools/p", `{}`, "upgrade every server, and restart n2")
	restart("n1", fsm.Level, 0)
	advises("/v1/pools/p", `{}`, "restart n2")
	advises("/v1/chains/c", `{"spec":{"acks":1}}`, "restart n2, n3")
	if got := heldBy(); !slices.Equal(got, []string{"n2"}) {
		t.Errorf("level 5 is held by %v", got)
	}
	restart("n2", fsm.Level, 0)
	restart("n3", fsm.Level, fsm.Level)
	b.must(&fsm.RaiseLevel{Level: fsm.Level})
	if got := heldBy(); got != nil {
		t.Errorf("the highest level is held by %v", got)
	}
}

// A setting that is sent to a new cluster waits until that has reached its feature level.
func TestSettingWaitsForLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBackend(t)
		_, s := b.serve("n1")
		answered := make(chan *httptest.ResponseRecorder, 1)
		go func() { answered <- ask(t, s, http.MethodPatch, "/v1/config", `{"lease_ttl":"7s"}`) }()
		synctest.Wait()
		for _, id := range []placement.NodeID{"n1", "n2", "n3"} {
			n := *b.m.View().Node(id)
			n.FeatureLevel = fsm.Level
			b.must(fsm.NewAnnounce(&n))
		}
		b.must(&fsm.RaiseLevel{Level: fsm.Level})
		if w := <-answered; w.Code != http.StatusOK || b.m.View().Config.LeaseTTL != 7*time.Second {
			t.Errorf("status %d: %s", w.Code, w.Body)
		}
	})
}
