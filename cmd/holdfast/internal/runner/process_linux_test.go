package runner

import (
	"bytes"
	"encoding/gob"
	"testing"
	"testing/synctest"
	"time"
)

// A process that is stopped as idle has all of handover_timeout although a request waits, and is killed after it.
func TestRetireOutlastsRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sent bytes.Buffer
		r := &rig{stopTime: 2 * time.Minute}
		s := &service{worker: r, log: &journal{make(lineWriter, 16)}, trees: &trees{orders: gob.NewEncoder(&sent)}}
		p := &process{service: s, tree: new(running), gate: &gate{open: map[*exchange]struct{}{}}}
		p.gate.enter(func() {})
		began := time.Now()
		p.retire(t.Context(), "idle")
		if took := time.Since(began); took != r.stopTime {
			t.Errorf("it is killed after %v", took)
		}
		var term, kill []order
		orders := gob.NewDecoder(&sent)
		if orders.Decode(&term) != nil || orders.Decode(&kill) != nil || !term[0].Term || !kill[0].Kill {
			t.Errorf("the orders are %v and %v", term, kill)
		}
	})
}
