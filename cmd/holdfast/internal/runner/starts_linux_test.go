package runner

import (
	"errors"
	"testing"

	"github.com/holdfast-cluster/holdfast/internal/keeper"
)

// A request that waits for a process that cannot start must be told so. The release must say whether any process
// of the ownership has listened.
func TestCannotStart(t *testing.T) {
	r := newFrontRig(t, awaitGo+`[ $HOLDFAST_CHAIN = typo ] || [ -e gone ] && exit 0; `+serving)
	r.remember("typo", backoff{failures: failuresMax - 1, next: r.now()})
	r.remember("ann", backoff{failures: failuresMax - 2, next: r.now()})
	typo, g := r.open("typo", "key")
	ann, _ := r.open("ann", "key")
	held := r.hold(g, "x")
	r.touch("go")
	r.expect(held, "421 the service for this key cannot start on this worker")
	r.expect(r.send("ann", "/", ""), "200 ann")
	r.touch("gone")
	r.expect(r.send("ann", "/die", ""), "502 ")
	for c, want := range map[chan error]bool{typo.done: false, ann.done: true} {
		err := <-c
		if a, ok := errors.AsType[*keeper.Attempt](err); !ok || a.Worked != want {
			t.Errorf("it ends with %#v, want an attempt with Worked %v", err, want)
		}
	}
}

// A pause outlasts an ownership only if the chain has worked. Otherwise each repeated typo would take longer.
func TestPauseNeedsWork(t *testing.T) {
	r := newFrontRig(t, "exit 1")
	for _, worked := range []bool{false, true} {
		r.remember("ann", backoff{ends: 20, failures: 20, next: r.now(), worked: worked})
		c, _ := r.open("ann", "key")
		<-c.done
		if pauses := r.recall("ann").next > r.now(); pauses != worked {
			t.Errorf("worked: %v, but pauses: %v", worked, pauses)
		}
	}
}
