package runner

import (
	"context"
	"errors"
	"net/http"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/relay"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/keeper"
)

// withWorked adds to the result of own whether a process of a chain on demand has worked. The leader deletes a
// chain that never has (docs/internals/rules.md#w21).
func withWorked(o holder.Ownership, err error, worked bool) error {
	_, failed := errors.AsType[gaveUp](err)
	switch {
	case o.Key == "":
		return err
	case failed:
		return &keeper.Attempt{Err: err, Worked: worked}
	case err == nil && !worked: // it was asked for the chain, which is no failure
		return &keeper.Attempt{Err: context.Canceled}
	}
	return err
}

// refuse answers a request that no process has got. g is nil if the chain has no gate. The answer has nothing of
// the program's output or status, which are for operators.
func refuse(g *gate, w http.ResponseWriter, r *http.Request) {
	text := "this worker does not serve that chain now"
	if g != nil && g.failed.Load() {
		text = "the service for this key cannot start on this worker; its log says why"
		w.Header().Set(api.HeaderCannotStart, "true")
	}
	relay.Error(w, r, http.StatusMisdirectedRequest, text)
}
