package agent

import (
	"io"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// propose commits an operation about owners.
func (w *world) propose(body fsm.Body) {
	w.t.Helper()
	results, err := w.leader().Node().Propose(w.t.Context(), fsm.Op{Actor: "test", Reason: "test", Body: body})
	if err != nil || !results[0].OK() || len(results[0].Items) > 0 && results[0].Items[0] != placement.Accepted {
		w.t.Fatalf("%T: %v %+v", body, err, results)
	}
}

// While a chain has an owner, only its owner may write the content: others must be refused before
// their bytes are stored, through any node. The retry of a write that was applied must get the
// same answer, although the chain has another owner by then, who reads what was written.
//
//race:sample
func TestOnlyTheOwnerWrites(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(func(c *Config) { c.Capabilities = map[string]any{placement.CapabilityOwner: "yes"} })
		three, owned := 3, true
		if _, err := w.client().PutChain(t.Context(), "web", api.Spec{Desired: &three, Owned: &owned}); err != nil {
			t.Fatal(err)
		}
		w.healthy("web")
		put := func(through, body string, opts ...client.CallOption) (*api.ContentPut, error) {
			return w.client(through).PutContent(t.Context(), "web", strings.NewReader(body), int64(len(body)), opts...)
		}
		own := func(node placement.NodeID) uint64 {
			t.Helper()
			view := w.leader().Node().View()
			w.propose(&fsm.GrantOwners{Node: node, Incarnation: view.Node(node).Incarnation, Chains: []placement.ChainID{"web"}})
			return w.leader().Node().View().Owner("web").Token
		}
		if _, err := put("n1", "none"); err != nil {
			t.Errorf("without an owner: %v", err)
		}
		if _, err := put("n1", "none", client.AsOwner(7)); !is(err, api.StaleToken) {
			t.Errorf("with a token of no owner: %v, want %s", err, api.StaleToken)
		}
		first := own("n1")
		for _, through := range []string{"n1", "n2", "n3"} {
			endless, end := io.Pipe() // a node that stored the content would wait for it
			for _, token := range []uint64{0, first - 1, first + 1} {
				if _, err := w.client(through).PutContent(t.Context(), "web", endless, 1<<20, client.AsOwner(token)); !is(err, api.StaleToken) {
					t.Errorf("token %d instead of %d, through %s: %v, want %s", token, first, through, err, api.StaleToken)
				}
			}
			end.Close()
			if _, err := put(through, "by the first", client.AsOwner(first), client.Key("k-"+through)); err != nil {
				t.Errorf("by the owner, through %s: %v", through, err)
			}
		}
		w.propose(&fsm.ReleaseOwners{Items: []fsm.Release{{Chain: "web", Token: first}}})
		second := own("n2")
		if _, err := put("n3", "late", client.AsOwner(first)); !is(err, api.StaleToken) {
			t.Errorf("by the former owner: %v, want %s", err, api.StaleToken)
		}
		if _, err := put("n1", "by the first", client.AsOwner(first), client.Key("k-n3")); err != nil {
			t.Errorf("the retry of a write of the former owner: %v", err)
		}
		if got, err := w.get("n2", "web", client.After(second, 0)); err != nil || string(got) != "by the first" {
			t.Errorf("the new owner reads %q, %v", got, err)
		}
		if _, err := put("n2", "by the second", client.AsOwner(second)); err != nil {
			t.Errorf("by the new owner: %v", err)
		}
	})
}
