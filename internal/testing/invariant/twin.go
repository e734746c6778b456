package invariant

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"

	"github.com/holdfast-cluster/holdfast/fsm"
)

// The twin is replaced after twinOps operations, and one more for each twinBytes of the snapshot. So its cost stays in
// proportion to that of the simulation.
const (
	twinOps   = 8
	twinBytes = 96
)

var errDiverged = errors.New("same-state: a server that has restored a snapshot has another state")

// twin is a second state machine that has begun with a snapshot, as a server does after a restart. It must stay equal
// to one that has applied the whole log (docs/internals/rules.md#s28). What a snapshot leaves out is derived anew, so
// the two differ as soon as an operation fails to update such a part.
type twin struct {
	machine *fsm.Machine // nil = it has not begun
	left    int          // operations until it is replaced
	early   bool         // it has begun before its time, and runs to its end: a node that changes back would hide a fault
}

// WithTwin makes the checker compare the state with one that is restored from a snapshot every few entries.
func (k *Checker) WithTwin() *Checker {
	k.twin = new(twin)
	return k
}

// follow applies an entry that has given these results and this state on the other machine.
func (t *twin) follow(data []byte, want []fsm.Result, after *fsm.View, renew bool) error {
	if t.machine != nil {
		got, err := t.machine.Apply(after.Index, after.Term, data)
		if err != nil {
			return fmt.Errorf("same-state: a restored server fails: %w", err)
		}
		for i := range got {
			a, b := got[i], want[i]
			a.Chain, b.Chain = nil, nil // the digests cover them
			if !reflect.DeepEqual(a, b) {
				return fmt.Errorf("same-state: a restored server answers %+v instead of %+v", a, b)
			}
		}
	}
	t.left--
	if t.left > 0 && (!renew || t.early) {
		return nil
	}
	t.early = renew
	var snapshot bytes.Buffer
	if _, err := after.WriteTo(&snapshot); err != nil {
		return err
	}
	t.left = twinOps + snapshot.Len()/twinBytes
	if t.machine != nil {
		if err := t.compare(snapshot.Bytes()); err != nil {
			return err
		}
	}
	t.machine = fsm.New()
	return t.machine.Restore(&snapshot)
}

// compare checks that the twin writes this snapshot. Then it has the same digest, too.
func (t *twin) compare(want []byte) error {
	var got bytes.Buffer
	if _, err := t.machine.View().WriteTo(&got); err != nil {
		return err
	}
	if !bytes.Equal(got.Bytes(), want) {
		return errDiverged
	}
	return nil
}

// changesRole reports whether the only one of ops, if any, has changed what manages the copies of a node.
func changesRole(before, after *fsm.View, ops []fsm.Op) bool {
	if len(ops) == 0 {
		return false
	}
	a, ok := ops[0].Body.(*fsm.Announce)
	if !ok {
		return false
	}
	was, is := before.Node(a.Node), after.Node(a.Node)
	return was != nil && is != nil && (was.EmptyReady() != is.EmptyReady() || was.HasAdapter() != is.HasAdapter())
}
