package supervise

import (
	"context"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// answer has the program report a state for a step, and returns what the node gets.
func (m *machine) answer(s holder.Step, change func(*api.CopyState)) result {
	m.t.Helper()
	done := m.do(m.t.Context(), s)
	m.carryOut(m.ask()...)
	state := m.states[string(s.Chain)]
	change(&state)
	m.states[string(s.Chain)] = state
	m.ask()
	return <-done
}

// The health of a copy must reach the node within the limits, also with an error.
func TestHealthIsPassedOn(t *testing.T) {
	onMachine(t, func(t *testing.T, m *machine) {
		m.ask()
		fill := func(s *api.CopyState) {
			s.Unproven = &api.Position{Token: 3, Offset: 4}
			s.Busy = true
			s.FreeBytes = new(uint64(math.MaxUint64))
			s.SizeBytes = new(uint64(5))
			s.Applied = new(uint64(6))
			s.Progress = 7
			s.Warning = "two\nlines"
		}
		want := holder.Health{
			FreeBytes: new(uint64(placement.SizeBytesMax)), SizeBytes: new(uint64(5)), Applied: new(uint64(6)),
			Progress: 7, Warning: "two lines",
		}
		step := stepOf("c", holder.RoleReplica)
		got := m.answer(step, fill).state
		if !cmp.Equal(got.Health, want) || !got.Busy || !cmp.Equal(got.Unproven, &placement.Position{Token: 3, Offset: 4}) {
			t.Errorf("the node got %+v", got)
		}
		failed := m.answer(step, func(s *api.CopyState) {
			fill(s)
			s.Error = "no space left on device"
		})
		if failed.err == nil || !cmp.Equal(failed.state.Health, want) {
			t.Errorf("with an error, the node got %+v", failed)
		}
	})
}

// R8: a program that kills one server when the timeout of its lock-out has passed, and says so, is not killed, and
// its step succeeds.
func TestLockOutLeavesTimeToKill(t *testing.T) {
	const killing = 300 * time.Millisecond
	for name, c := range map[string]struct{ leaseLeft, timeout time.Duration }{
		"the lease is renewed":   {0, lease * 2 / 5},
		"the lease ends":         {lease / 4, lease / 4},
		"the step may take long": {0, time.Minute},
		"the node stops":         {0, time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			onMachine(t, func(t *testing.T, m *machine) {
				m.ask()
				m.run(serving("c"))
				if c.leaseLeft != 0 {
					m.ends = m.now() + promised
					m.askFor(time.Nanosecond)
					time.Sleep(m.ends - c.leaseLeft - m.now())
				}
				ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
				defer cancel()
				done := m.do(ctx, stepOf("c", holder.RoleSealed))
				step := m.ask()[0]
				timeout := time.Duration(step.TimeoutMS) * time.Millisecond
				if timeout < lease/10 {
					t.Errorf("the step may take only %v", timeout)
				}
				m.askFor(timeout + killing)
				m.carryOut(step)
				m.askFor(lease)
				synctest.Wait()
				if r := <-done; r.err != nil || len(m.killed) > 0 {
					t.Errorf("after %v: %v; the program was killed %d times", timeout, r.err, len(m.killed))
				}
			})
		})
	}
}

// R8: a server that is busy has not locked its clients out, so the program is killed in time.
func TestBusyIsNoLockOut(t *testing.T) {
	onMachine(t, func(t *testing.T, m *machine) {
		m.ask()
		m.run(serving("c"))
		m.answer(stepOf("c", holder.RoleSealed), func(s *api.CopyState) { s.Busy = true })
		m.askFor(lease)
		if len(m.killed) == 0 {
			t.Error("the program runs on")
		}
	})
}
