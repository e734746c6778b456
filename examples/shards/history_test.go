package main

import (
	"math"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
)

// history is what clients have seen of each key.
type history struct {
	clock atomic.Int64 // simulated time would not order the events of one instant
	mu    sync.Mutex
	keys  map[string][]porcupine.Operation
}

// record sends a request. The operation's Input is the method, and its Output the key's value afterwards.
func (h *history) record(ask asker, method, key, value string) (answered bool) {
	if method != http.MethodPut {
		value = ""
	}
	op := porcupine.Operation{Input: method, Output: value, Call: h.clock.Add(1)}
	status, text := ask(method, key, value)
	op.Return = h.clock.Add(1)
	answered = status == http.StatusOK || status == http.StatusNotFound
	switch {
	case status == http.StatusServiceUnavailable, method == http.MethodGet && !answered:
		return false // it must have no effect
	case !answered:
		op.Return = math.MaxInt64 // it may take effect at any later time
	case method == http.MethodGet && status == http.StatusOK:
		op.Output = text
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.keys == nil {
		h.keys = map[string][]porcupine.Operation{}
	}
	h.keys[key] = append(h.keys[key], op)
	return answered
}

func (h *history) readAll(t *testing.T, ask asker) {
	for key := range h.keys {
		if !h.record(ask, http.MethodGet, key, "") {
			t.Errorf("the key %s cannot be read", key)
		}
	}
}

func (h *history) check(t *testing.T) {
	register := porcupine.Model{
		Init: func() any { return "" },
		Step: func(before, method, after any) (bool, any) {
			return method != http.MethodGet || after == before, after
		},
	}
	count := 0
	for key, ops := range h.keys {
		count += len(ops)
		if result := porcupine.CheckOperationsTimeout(register, ops, time.Minute); result != porcupine.Ok {
			t.Fatalf("the history of %s is %s: %v", key, result, ops)
		}
	}
	t.Logf("%d operations on %d keys are linearizable", count, len(h.keys))
}
