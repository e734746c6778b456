package holder

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// lastCopy returns a task to drop a copy while only one other copy is left, which the
// successors have.
func lastCopy(id placement.ChainID, successors ...placement.Source) placement.Task {
	d := task(id, placement.Dropping, 5, "v1")
	d.Prove, d.Successors = true, successors
	return d
}

var n2 = placement.Source{Node: "n2", Address: "n2:7400"}

// If only one other copy is left, a copy is dropped only after its successor has proved
// that it has the bytes. If the successor has other bytes, or if there is no successor, the
// copy stays and is reported as kept. If the successor does not answer, the copy stays and
// the successor is asked again.
func TestLoopProvesBeforeLastDrop(t *testing.T) {
	copies := []Copy{{Chain: "a", Epoch: 5, SHA256: "v1"}}
	wrong := func(context.Context) error { return fmt.Errorf("%w: hash 1234", ErrWrongBytes) }
	silent := func(context.Context) error { return errors.New("connection refused") }
	drop := func(successors ...placement.Source) func(*placement.Tasks) {
		return func(d *placement.Tasks) { d.List = []placement.Task{lastCopy("a", successors...)} }
	}
	discard := func(d *placement.Tasks) {
		d.Discard = []placement.Discard{{Chain: "a", Epoch: 5, SHA256: "v1", Successor: n2}}
	}
	for _, test := range []struct {
		name   string
		prove  func(ctx context.Context) error
		order  func(*placement.Tasks)
		did    string
		report string
		stays  bool
	}{
		{"equal", nil, drop(n2), "prove a 5 with n2, drop a 5, dropped a 5", "a 5 dropped -", false},
		{"wrong", wrong, drop(n2), "prove a 5 with n2", "a 5 kept v1 not n2", true},
		{"no answer", silent, drop(n2), "prove a 5 with n2", "", true},
		{"no successor", nil, drop(), "", "a 5 kept v1", true},
		{"discard, equal", nil, discard, "prove a 5 with n2, drop a 5, dropped a 5", "a 5 dropped -", false},
		{"discard, wrong", wrong, discard, "prove a 5 with n2", "a 5 kept v1 not n2", true},
		{"discard, no answer", silent, discard, "prove a 5 with n2", "", true},
	} {
		t.Run(test.name, func(t *testing.T) {
			inBubble(t, Config{}, copies, func(h *harness) {
				h.reports.take()
				h.runner.setProve(test.prove)
				h.state.set(test.order)
				if len(h.state.tasks.List) > 0 {
					h.advance(4900 * time.Millisecond)
					h.wantCalls("") // the grace period is not over
				}
				h.advance(200 * time.Millisecond)
				h.wantCalls(test.did)
				if got := h.reports.take(); got != test.report {
					t.Errorf("reported %q, want %q", got, test.report)
				}
				if here := h.runner.copies[copies[0]]; here != test.stays {
					t.Errorf("the copy is here: %t, want %t", here, test.stays)
				}
			})
		})
	}
}

// A successor that does not answer is asked again with backoff. A new successor is asked at
// once.
func TestLoopAsksForProofAgain(t *testing.T) {
	inBubble(t, Config{}, []Copy{{Chain: "a", Epoch: 5, SHA256: "v1"}}, func(h *harness) {
		h.reports.take()
		h.runner.setProve(func(context.Context) error { return errors.New("busy") })
		h.state.only(lastCopy("a", n2))
		h.advance(5*time.Second + 10*time.Minute)
		if n := strings.Count(h.runner.calls(), "prove"); n < 10 || n > 20 {
			t.Errorf("asked %d times in 10 minutes, want 10 to 20", n)
		}
		h.wantReports()
		h.state.only(lastCopy("a", placement.Source{Node: "n3", Address: "n3:7400"})) // asked at once
		h.advance(10 * time.Millisecond)
		if !strings.HasSuffix(h.runner.calls(), "prove a 5 with n3") {
			t.Errorf("a new successor was not asked: %s", h.runner.calls())
		}
		h.runner.setProve(nil)
		h.advance(2 * time.Second)
		h.wantReports("a 5 dropped -")
	})
}

// Changes of other chains do not make the loop ask a successor more often.
func TestLoopAsksForProofOfDiscardAgain(t *testing.T) {
	inBubble(t, Config{}, []Copy{{Chain: "a", Epoch: 5, SHA256: "v1"}}, func(h *harness) {
		h.runner.setProve(func(context.Context) error { return errors.New("busy") })
		h.state.set(func(d *placement.Tasks) {
			d.Discard = []placement.Discard{{Chain: "a", Epoch: 5, SHA256: "v1", Successor: n2}}
		})
		for range 600 {
			h.advance(100 * time.Millisecond)
			h.state.set(func(*placement.Tasks) {})
		}
		if n := strings.Count(h.runner.calls(), "prove"); n < 5 || n > 8 {
			t.Errorf("asked %d times in a minute, want 5 to 8", n)
		}
	})
}

// If a task changes during a proof, the proof is cancelled and the copy stays, even if the
// proof succeeds. Superseded content needs no proof.
func TestLoopTaskChangesDuringProof(t *testing.T) {
	for name, next := range map[string]placement.Task{
		"phase": task("a", placement.Ready, 5, "v1"), "epoch": task("a", placement.Pulling, 6, "v1"),
		"content": task("a", placement.Dropping, 5, "v2"),
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, Config{}, []Copy{{Chain: "a", Epoch: 5, SHA256: "v1"}}, func(h *harness) {
				h.runner.setProve(func(ctx context.Context) error {
					<-ctx.Done()
					return nil
				})
				h.state.only(lastCopy("a", n2))
				h.advance(6 * time.Second)
				h.wantCalls("prove a 5 with n2")
				h.state.only(next)
				h.advance(time.Second)
				if dropped := strings.Contains(h.runner.calls(), "drop a 5"); dropped != (next.Phase == placement.Dropping) {
					t.Errorf("runner did %s", h.runner.calls())
				}
			})
		})
	}
}

// Nothing is dropped while the copies cannot be listed, even if a successor proves its
// bytes (docs/internals/rules.md#s1).
func TestLoopProofWhileHeldFails(t *testing.T) {
	inBubble(t, Config{}, []Copy{{Chain: "a", Epoch: 5, SHA256: "v1"}}, func(h *harness) {
		h.runner.setProve(func(context.Context) error { <-time.After(5 * time.Minute); return nil })
		h.state.only(lastCopy("a", n2))
		h.advance(6 * time.Second)
		h.runner.mu.Lock()
		h.runner.heldErr = errors.New("input/output error")
		h.runner.mu.Unlock()
		h.advance(2 * time.Minute)
		h.state.only(task("a", placement.Ready, 5, "v1")) // the proof is not cancelled, since Held fails
		h.advance(10 * time.Minute)
		h.wantCalls("prove a 5 with n2")
	})
}

// The number of proofs at once is limited, and slow proofs delay neither pulls nor other
// drops.
func TestLoopProofsAreBounded(t *testing.T) {
	var copies []Copy
	var list []placement.Task
	for _, id := range []placement.ChainID{"a", "b", "c", "d"} {
		copies = append(copies, Copy{Chain: id, Epoch: 5, SHA256: "v1", SizeBytes: largeCopy})
		list = append(list, lastCopy(id, n2))
	}
	list[3].Prove = false
	inBubble(t, Config{}, copies, func(h *harness) {
		h.runner.setProve(func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() })
		h.state.only(list[:3]...)
		h.advance(6 * time.Second)
		h.state.only(append(list, task("p", placement.Pulling, 9, "v1"))...)
		h.advance(time.Hour)
		calls := h.runner.calls()
		if strings.Count(calls, "prove") != 2 || !strings.Contains(calls, "dropped d 5") || !strings.Contains(calls, "pulled p 9") {
			t.Errorf("runner did %s; want two proofs, the drop of d and the pull of p", calls)
		}
	})
}

// If the Runner is not a Prover, copies are dropped without a proof, but never the last
// live copy.
func TestLoopWithoutProver(t *testing.T) {
	plain := func(f *fakeRunner) Runner { return struct{ Runner }{f} }
	copies := []Copy{{Chain: "a", Epoch: 5, SHA256: "v1"}, {Chain: "b", Epoch: 5, SHA256: "v1"}}
	inBubbleAs(t, Config{}, plain, copies, func(h *harness) {
		h.state.only(lastCopy("a", n2), lastCopy("b"))
		h.advance(6 * time.Second)
		h.wantCalls("drop a 5, dropped a 5")
	})
}

// A foreign copy that happens to have the task's epoch is adopted, even if the state
// already counts it as ready. This works on a full disk, since the bytes are already there.
func TestLoopAdoptsForeignCopy(t *testing.T) {
	full := func() (int64, int64, error) { return 10, 20, nil }
	inBubble(t, Config{Space: full}, []Copy{{Chain: "a", Epoch: 5, SHA256: "v1", Foreign: true}}, func(h *harness) {
		h.runner.pull = func(ctx context.Context, _ Assignment) error {
			select {
			case <-time.After(3 * time.Second):
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		adopted := task("a", placement.Pulling, 5, "v1")
		adopted.Adopt = true
		h.state.only(adopted)
		h.advance(time.Second)
		h.state.only(task("a", placement.Ready, 5, "v1"))
		h.advance(time.Hour)
		h.wantCalls("pull a 5, pulled a 5")
		h.state.only(task("a", placement.Dropping, 5, "v1")) // adopted copies may be dropped
		h.advance(6 * time.Second)
		h.wantCalls("pull a 5, pulled a 5, drop a 5, dropped a 5")
	})
}

// A chain goes back to an upload that the node has stored since its last listing. No other node has it.
func TestLoopAdoptsCopyStoredSinceListing(t *testing.T) {
	inBubble(t, Config{}, nil, func(h *harness) {
		h.wantReports("inventory of 7/l1:")
		h.runner.put(Copy{Chain: "a", Epoch: 40, SHA256: "v1"}, true)
		adopted := task("a", placement.Pulling, 50, "v1")
		adopted.Adopt = true
		adopted.AdoptEpoch = 40
		adopted.Sources = nil
		h.state.only(adopted)
		h.advance(time.Second)
		h.wantReports("a 50 ready v1")
	})
}
