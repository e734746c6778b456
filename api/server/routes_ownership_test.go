package server

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

// asked records the last question of a program.
type asked struct {
	in       *api.OwnershipRequest
	revision uint64
	wait     time.Duration
}

// Ask implements [Program].
func (a *asked) Ask(_ context.Context, in *api.OwnershipRequest, revision uint64, wait time.Duration) (*api.Ownership, error) {
	*a = asked{in, revision, wait}
	return &api.Ownership{Revision: 9, ValidMS: 4000, Owned: []api.Owned{{Chain: "c", Token: 7}}}, nil
}

// A program gets what its own node owns. Other nodes name the right one, and a node without a
// program says what is missing.
func TestOwnership(t *testing.T) {
	b, a := newBackend(t), new(asked)
	_, s := b.serve("n1", func(c *Config) { c.Program = a })
	const question = `{"process":"p","released":[{"chain":"d","token":3}],"load":[{"chain":"c","value":0.5}]}`
	w := ask(t, s, http.MethodPost, "/v1/nodes/n1/ownership?revision=8&wait=500ms", question)
	if got, want := w.Body.String(), `{"revision":9,"valid_ms":4000,"owned":[{"chain":"c","token":7,"yield":false}]}`+"\n"; w.Code != http.StatusOK || got != want {
		t.Errorf("got %d %s, want %s", w.Code, got, want)
	}
	if a.revision != 8 || a.wait != 500*time.Millisecond || len(a.in.Released) != 1 || a.in.Released[0].Token != 3 || a.in.Load[0].Value != 0.5 {
		t.Errorf("the program asked %+v %+v", a, a.in)
	}
	refusedWith(t, ask(t, s, http.MethodPost, "/v1/nodes/n1/ownership", `{"process":"p","load":[{"chain":"c","value":-1}]}`), api.Invalid, "load")
	refusedWith(t, ask(t, s, http.MethodPost, "/v1/nodes/n1/ownership", `{"process":"p","load":[{"chain":"c","value":2e12}]}`), api.Invalid, "load")
	w = ask(t, s, http.MethodPost, "/v1/nodes/n2/ownership", question)
	refusedWith(t, w, api.WrongNode, "")
	if p := into[api.Problem](t, w, http.StatusMisdirectedRequest); p.Node == nil || p.Node.HTTP != "n2:7401" {
		t.Errorf("the answer names %+v, want the address of n2", p.Node)
	}
	_, s = b.serve("n1")
	refusedWith(t, ask(t, s, http.MethodPost, "/v1/nodes/n1/ownership", question), api.Forbidden, "")
}
