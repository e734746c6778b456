package server

import (
	"context"
	"net/http"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
)

// stepper records the last request of an adapter.
type stepper struct{ in *api.AdapterRequest }

// Ask implements [Adapter].
func (a *stepper) Ask(_ context.Context, in *api.AdapterRequest) (*api.Steps, error) {
	a.in = in
	return &api.Steps{Steps: []api.Step{{
		Chain: "c", ID: "a-1", Step: 5, Role: "sealed", Labels: map[string]string{}, Members: []string{}, Attach: []string{},
	}}}, nil
}

// An adapter gets its steps from its own node, also while clients overload that. Other nodes name the right
// one, and a node without an adapter says what is missing.
func TestSteps(t *testing.T) {
	b, a := newBackend(t), new(stepper)
	_, s := b.serve("n1", func(c *Config) { c.Adapter = a })
	const path, question = "/v1/nodes/n1/steps", `{"process":"p","copies":[{"chain":"c","id":"a-1","step":4,"error":null,` +
		`"role":"primary","address":"h:1","position":{"token":7,"offset":9},"confirmed":{"n2":8}},{"chain":"d","id":"a-2"}]}`
	s.clients.requests.used.Store(s.clients.requests.max)
	refusedWith(t, ask(t, s, http.MethodGet, "/v1/status", ""), api.Overloaded, "")
	if got := into[api.Steps](t, ask(t, s, http.MethodPost, path, question), http.StatusOK); len(got.Steps) != 1 {
		t.Errorf("got %+v, want one step", got)
	}
	if c := a.in.Copies; len(c) != 2 || c[0].Position.Offset != 9 || c[0].Confirmed["n2"] != 8 {
		t.Errorf("the adapter said %+v", a.in)
	}
	refusedWith(t, ask(t, s, http.MethodPost, path, `{"process":"p","copys":[]}`), api.Invalid, "copys")
	refusedWith(t, ask(t, s, http.MethodPost, "/v1/nodes/n2/steps", question), api.WrongNode, "")
	_, s = b.serve("n1")
	refusedWith(t, ask(t, s, http.MethodPost, path, question), api.Forbidden, "")
}
