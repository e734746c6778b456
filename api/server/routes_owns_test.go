package server

import (
	"net/http"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/placement"
)

// The health check of a chain answers 200 only if this node serves it, also under overload. Every other
// answer is 503, and says why.
func TestOwns(t *testing.T) {
	b := newOwners(t)
	_, s := b.serve("n1", func(c *Config) {
		c.Serves = func(chain placement.ChainID) (placement.Token, bool) { return 7, chain == "mine" || chain == "deleted" }
	})
	for id, owned := range map[string]string{"mine": "true", "vacant": "true", "plain": "false"} {
		into[api.Chain](t, ask(t, s, http.MethodPut, "/v1/chains/"+id, `{"spec":{"desired":1,"owned":`+owned+`}}`), http.StatusCreated)
	}
	s.clients.requests.used.Store(s.clients.requests.max)
	if got := fetch[api.OwnedChain](t, s, "/v1/nodes/n1/owns/mine"); got != (api.OwnedChain{Chain: "mine", Token: 7}) {
		t.Errorf("got %+v", got)
	}
	for path, why := range map[string]string{
		"n2/owns/mine":    `this is node n1, not "n2"`,
		"n:/owns/mine":    "this is node n1",
		"n1/owns/-":       "is not allowed",
		"n1/owns/deleted": "does not exist",
		"n1/owns/plain":   "needs no owner",
		"n1/owns/vacant":  "has no owner: ",
	} {
		p := into[api.Problem](t, ask(t, s, http.MethodGet, "/v1/nodes/"+path, ""), http.StatusServiceUnavailable)
		if !strings.Contains(p.Detail, why) {
			t.Errorf("%s: %q, want %q", path, p.Detail, why)
		}
	}
}
