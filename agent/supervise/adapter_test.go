package supervise

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// The lease of a machine, and what its node promises.
const (
	lease    = 5 * time.Second
	promised = 4 * time.Second
)

// machine is an adapter in a bubble, with its node, its program and its supervisor.
type machine struct {
	*Adapter
	t       *testing.T
	now     func() time.Duration
	ends    time.Duration // when the lease ends; 0 = it is renewed
	paused  atomic.Int64  // by how much pauses have advanced now
	process string
	states  map[string]api.CopyState // what the program reports, by chain
	killed  chan time.Duration
}

// onMachine runs a test with a program that has been started.
func onMachine(t *testing.T, test func(*testing.T, *machine)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		m := &machine{t: t, process: first, states: map[string]api.CopyState{}, killed: make(chan time.Duration, 1000)}
		m.now = func() time.Duration { return time.Since(began) + time.Second + time.Duration(m.paused.Load()) }
		m.Adapter = NewAdapter(DeskConfig{
			Awake: m.now, Lease: func() time.Duration { return lease },
			Promise: func(_ placement.ChainID, _ placement.Token, limit time.Duration) time.Duration {
				if m.ends != 0 {
					return min(limit, m.ends)
				}
				return min(limit, m.now()+promised)
			},
		}, slog.New(slog.DiscardHandler))
		timer := time.AfterFunc(time.Hour, func() { m.killed <- m.now() })
		defer timer.Stop()
		m.setAlarm(func(at time.Duration) {
			if timer.Stop(); at != 0 {
				timer.Reset(at - m.now())
			}
		})
		go m.Run(t.Context())
		m.Started()
		test(t, m)
	})
}

func stepOf(chain string, role holder.Role) holder.Step {
	return holder.Step{Replica: holder.Replica{Chain: placement.ChainID(chain), ID: "id-" + chain}, Role: role, Token: 7}
}

func serving(chain string) holder.Step {
	s := stepOf(chain, holder.RolePrimary)
	s.Serve = true
	return s
}

// do calls Do, and returns where its result will be.
func (m *machine) do(ctx context.Context, s holder.Step) <-chan result {
	done := make(chan result, 1)
	go func() {
		state, err := m.Do(ctx, s)
		done <- result{state, err}
	}()
	synctest.Wait()
	return done
}

// request sends the states of the copies, and further ones.
func (m *machine) request(more ...api.CopyState) (*api.Steps, error) {
	in := &api.AdapterRequest{Process: m.process, Copies: more}
	for _, s := range m.states {
		in.Copies = append(in.Copies, s)
	}
	return m.Ask(m.t.Context(), in)
}

func (m *machine) ask() []api.Step {
	m.t.Helper()
	answer, err := m.request()
	if err != nil || answer.Errors != nil {
		m.t.Fatalf("the program got %+v, %v", answer, err)
	}
	return answer.Steps
}

// askFor asks again and again, and returns how often.
func (m *machine) askFor(d time.Duration) (times int) {
	for until := m.now() + d; m.now() < until && len(m.killed) == 0; times++ {
		m.ask()
	}
	return times
}

// carryOut makes steps succeed. The next request says so.
func (m *machine) carryOut(steps ...api.Step) {
	for _, s := range steps {
		m.states[s.Chain] = api.CopyState{Chain: s.Chain, ID: s.ID, Step: s.Step, Role: api.NullString(s.Role), Address: "db:1"}
	}
}

// run has the program carry out a step, and no other one.
func (m *machine) run(s holder.Step) {
	m.t.Helper()
	done := m.do(m.t.Context(), s)
	steps := m.ask()
	m.carryOut(steps[slices.IndexFunc(steps, func(one api.Step) bool { return one.Chain == string(s.Chain) })])
	m.ask()
	if r := <-done; r.err != nil || r.state.Role != s.Role {
		m.t.Fatalf("step %+v: %+v", s, r)
	}
}

// A step must reach the program with all its fields, also if an answer is lost, and its result must reach
// the node. The first request says which copies there are.
func TestStepAndResult(t *testing.T) {
	onMachine(t, func(t *testing.T, m *machine) {
		s := serving("c")
		s.Acks, s.Labels, s.Member, s.Members, s.Seal = 1, map[string]string{"port": "1"}, true, []placement.NodeID{"a", "b"}, 5
		s.Primary, s.From, s.Promote, s.Attach, s.Successor = "db:1", &placement.Position{Token: 5, Offset: 9}, true, s.Members[1:], "b"
		if _, err := m.Do(t.Context(), s); !errors.Is(err, errNotRunning) || !m.Down() {
			t.Errorf("before the first request: %v, down %t", err, m.Down())
		}
		go m.request(api.CopyState{Chain: "c", ID: "id-c"})
		if held, err := m.Held(t.Context()); err != nil || !slices.Equal(held, []holder.Replica{s.Replica}) || m.Down() {
			t.Errorf("held %v, %v, down %t", held, err, m.Down())
		}
		done := m.do(t.Context(), s)
		steps := m.ask()
		want := api.Step{
			Chain: "c", ID: "id-c", Step: steps[0].Step, Role: "primary", Acks: 1, Labels: s.Labels, Member: true,
			Members: []string{"a", "b"}, Seal: 5, Token: 7, Primary: "db:1", From: &api.Position{Token: 5, Offset: 9},
			Promote: true, Attach: []string{"b"}, Successor: "b", Serve: true,
		}
		if diff := cmp.Diff([]api.Step{want}, steps); diff != "" {
			t.Errorf("-want +got:\n%s", diff)
		}
		m.states["c"] = api.CopyState{
			Chain: "c", ID: "id-c", Step: want.Step, Role: "primary", Address: "[::1]:5", Position: &api.Position{Token: 7, Offset: 12},
			Confirmed: map[string]uint64{"b": 11},
		}
		m.ask()
		r, state := <-done, holder.CopyState{
			Role: holder.RolePrimary, Address: "[::1]:5", Position: &placement.Position{Token: 7, Offset: 12},
			Confirmed: map[placement.NodeID]uint64{"b": 11},
		}
		if diff := cmp.Diff(state, r.state); diff != "" || r.err != nil {
			t.Errorf("%v; -want +got:\n%s", r.err, diff)
		}
		done = m.do(t.Context(), stepOf("c", holder.RoleSealed))
		if m.askFor(time.Second); len(done) > 0 {
			t.Errorf("the result of the last step was taken for that of the next one: %+v", <-done)
		}
		m.run(stepOf("c", holder.RoleDropped))
		if steps := m.ask(); len(steps) > 0 {
			t.Errorf("a dropped copy has the step %+v", steps)
		}
		if later := NewAdapter(m.cfg, m.log); later.numbered < m.numbered {
			t.Errorf("the next agent counts from %d, but the program knows step %d", later.numbered, m.numbered)
		}
	})
}

// A program must get a new step at once, and be able to tell its result soon. It must ask seldom while it is
// idle, or a copy hangs.
func TestPace(t *testing.T) {
	onMachine(t, func(t *testing.T, m *machine) {
		if times := m.askFor(10 * time.Second); times != 20 {
			t.Errorf("an idle program asked %d times in 10 s, want 20", times)
		}
		began := m.now()
		time.AfterFunc(time.Millisecond, func() { m.Do(t.Context(), stepOf("c", holder.RoleSealed)) })
		if steps := m.ask(); len(steps) != 1 || m.now()-began != time.Millisecond {
			t.Errorf("got %+v after %v, want a step after 1ms", steps, m.now()-began)
		}
		if times := m.askFor(time.Second); times < 50 || times > 200 {
			t.Errorf("it asked %d times in the first second of a step, want every 5 to 20 ms", times)
		}
		m.askFor(30 * time.Second)
		m.do(t.Context(), stepOf("c", holder.RoleSealed))
		if times := m.askFor(10 * time.Second); times > 21 {
			t.Errorf("it asked %d times in 10 s while a copy hung", times)
		}
		if time.Sleep(lease); !m.Down() {
			t.Error("a program that does not ask is not down")
		}
	})
}

// A copy with an invalid state must fail its own step with the cause, and no other one. The program is told.
func TestInvalidCopy(t *testing.T) {
	for want, change := range map[string]func(*api.CopyState){
		`role: "master" is unknown`: func(s *api.CopyState) { s.Role = "master" },
		`role: "" is unknown`:       func(s *api.CopyState) { s.Role = "" },
		`address: "" is not`:        func(s *api.CopyState) { s.Address = "" },
		`address: "db" is not`:      func(s *api.CopyState) { s.Address = "db" },
		`address: ":1" is not`:      func(s *api.CopyState) { s.Address = ":1" },
		`address: "db:0" is not`:    func(s *api.CopyState) { s.Address = "db:0" },
		`address: "a b:1" is not`:   func(s *api.CopyState) { s.Address = "a b:1" },
		`address: "0.0.0.0:1" is`:   func(s *api.CopyState) { s.Address = "0.0.0.0:1" },
		"listed more than once":     nil,
	} {
		onMachine(t, func(t *testing.T, m *machine) {
			m.ask()
			bad, good := m.do(t.Context(), stepOf("bad", holder.RoleSealed)), m.do(t.Context(), stepOf("good", holder.RoleSealed))
			m.carryOut(m.ask()...)
			state := m.states["bad"]
			if change != nil {
				change(&state)
				delete(m.states, "bad")
			}
			answer, err := m.request(state, api.CopyState{Chain: "a/b", ID: "x"}, api.CopyState{Chain: "c", ID: "../x"})
			if err != nil || len(answer.Errors) != 3 || !strings.Contains(answer.Errors[0], want) {
				t.Fatalf("the program got %+v, %v; want three errors, the first with %q", answer, err, want)
			}
			if b, g := <-bad, <-good; b.err == nil || !strings.Contains(b.err.Error(), want) || g.err != nil {
				t.Errorf("the steps ended with %v and %v, want %q and none", b.err, g.err, want)
			}
			if held, _ := m.Held(t.Context()); len(held) != 2 {
				t.Errorf("held %v, want the two with valid ids", held)
			}
		})
	}
}

// A new process must not get the steps of an earlier one: it would promote a copy twice. Those steps fail,
// and the earlier process is told to exit.
func TestNewProcess(t *testing.T) {
	onMachine(t, func(t *testing.T, m *machine) {
		m.ask()
		done := m.do(t.Context(), stepOf("c", holder.RolePrimary))
		m.ask()
		m.process = second
		if steps, r := m.ask(), <-done; len(steps) > 0 || !errors.Is(r.err, errReplaced) {
			t.Errorf("the new process got %+v, and the step ended with %v", steps, r.err)
		}
		for process, code := range map[string]api.Code{first: api.StaleProcess, "x": api.Invalid} {
			m.process = process
			_, err := m.request()
			if p, ok := errors.AsType[*api.Problem](err); !ok || p.Code != code {
				t.Errorf("process %s got %v, want %s", process, err, code)
			}
		}
	})
}

// When all processes have ended, a primary must be known to be sealed at once, without a position, and
// whether a new program runs or not. If some may be left, that must take until the promise is over.
func TestAdapterEnds(t *testing.T) {
	for _, lost := range []bool{false, true} {
		onMachine(t, func(t *testing.T, m *machine) {
			m.ask()
			m.run(serving("c"))
			stop, began := stepOf("c", holder.RolePrimary), m.now()
			if lost {
				time.AfterFunc(time.Second, func() {
					if _, err := m.Do(t.Context(), stop); err == nil {
						t.Error("a copy that may live on has stopped")
					}
				})
				if m.Lost(t.Context()); m.now()-began < promised {
					t.Errorf("the program counts as ended after %v", m.now()-began)
				}
			} else if chains := m.Ended(); chains != 1 {
				t.Errorf("%d copies were serving, want 1", chains)
			}
			if _, err := m.Do(t.Context(), stepOf("c", holder.RoleSealed)); !errors.Is(err, errNotRunning) {
				t.Errorf("a seal without a program: %v", err)
			}
			isSealed := func(s holder.Step) {
				if state, err := m.Do(t.Context(), s); err != nil || state.Role != holder.RoleSealed || state.Position != nil {
					t.Errorf("got %+v, %v; want a sealed copy without a position", state, err)
				}
			}
			isSealed(stop)
			m.Started()
			m.process = second
			m.ask()
			isSealed(serving("c"))
			next := serving("c")
			next.Token++
			m.run(next)
		})
	}
}

// Clients must not be let in when the lease is about to end, nor by a step that the node has given up.
func TestServeNeedsAPromise(t *testing.T) {
	onMachine(t, func(t *testing.T, m *machine) {
		m.ask()
		ctx, giveUp := context.WithCancel(t.Context())
		late := m.do(ctx, serving("late"))
		giveUp()
		<-late
		if steps := m.ask(); len(steps) > 0 {
			t.Errorf("the program got %+v", steps)
		}
		m.ends = m.now() + lease/10
		done := m.do(t.Context(), serving("c"))
		if steps, r := m.ask(), <-done; len(steps) > 0 || !errors.Is(r.err, errNoLease) {
			t.Errorf("the program got %+v, and the step ended with %v", steps, r.err)
		}
	})
}

// R8: a program with a copy that may be serving must be killed before the promise ends, unless a step stops
// the copy. The cause must be known.
func TestOverdueAdapter(t *testing.T) {
	const unstopped = "its copy of chain c may be serving, and no step has stopped it"
	for name, test := range map[string]struct {
		fault  func(m *machine)
		within time.Duration
		cause  string
	}{
		"hangs": {func(*machine) {}, promised, "has stopped asking"},
		"loses its lease": {func(m *machine) {
			m.ends = m.now() + promised
			m.askFor(time.Minute)
		}, promised, unstopped},
		"does not finish the stop": {func(m *machine) {
			for range 60 {
				m.do(m.t.Context(), stepOf("c", holder.RolePrimary))
				m.askFor(time.Second)
			}
		}, lease, unstopped},
		"fails the stop": {func(m *machine) {
			done := m.do(m.t.Context(), stepOf("c", holder.RoleSealed))
			m.states["c"] = api.CopyState{Chain: "c", ID: "id-c", Step: m.ask()[0].Step, Error: "no\nanswer", Role: "sealed"}
			m.askFor(time.Minute)
			if r := <-done; r.err == nil || r.err.Error() != "no answer" {
				m.t.Errorf("the stop ended with %v", r.err)
			}
		}, lease, unstopped},
		"is replaced": {func(m *machine) {
			m.process = second
			m.ask()
			if _, err := m.Do(m.t.Context(), stepOf("c", holder.RoleSealed)); !errors.Is(err, errReplaced) {
				m.t.Errorf("another process than the one that serves may stop the copy: %v", err)
			}
			m.askFor(time.Minute)
		}, promised, "was replaced"},
	} {
		onMachine(t, func(t *testing.T, m *machine) {
			m.ask()
			m.run(serving("c"))
			began := m.now()
			test.fault(m)
			if after := <-m.killed - began; after < test.within-lease/20 || after >= test.within {
				t.Errorf("a program that %s was killed after %v, want shortly before %v", name, after, test.within)
			}
			if why, chains := m.overdue(); !strings.Contains(why, test.cause) || chains != 1 {
				t.Errorf("a program that %s: the cause is %q with %d chains, want %q", name, why, chains, test.cause)
			}
		})
	}
}

// The kill takes all servers of the machine, so it must not come while no copy may be serving, or while the
// lease lasts and the program asks.
func TestGoodAdapterLives(t *testing.T) {
	for name, life := range map[string]func(m *machine){
		"has only a replica, and hangs": func(m *machine) { m.run(stepOf("c", holder.RoleReplica)) },
		"has another copy that hangs": func(m *machine) {
			m.do(m.t.Context(), stepOf("other", holder.RoleSealed))
			m.run(serving("c"))
			m.askFor(time.Minute)
			m.run(stepOf("c", holder.RolePrimary))
		},
		"loses its lease, and stops slowly, after the node has given up": func(m *machine) {
			m.run(serving("c"))
			m.ends = m.now() + promised
			m.askFor(promised - lease/4 - paceMax)
			ctx, giveUp := context.WithCancel(m.t.Context())
			m.do(ctx, stepOf("c", holder.RolePrimary))
			giveUp()
			synctest.Wait()
			steps := m.ask()
			m.askFor(m.ends - m.now() - lease/25)
			m.carryOut(steps...)
			m.ask()
		},
		"finds that its server has restarted": func(m *machine) {
			m.do(m.t.Context(), serving("c"))
			steps := m.ask()
			steps[0].Role = "sealed"
			m.carryOut(steps...)
			m.do(m.t.Context(), stepOf("c", holder.RoleSealed)) // which takes long
			m.ask()
		},
	} {
		onMachine(t, func(t *testing.T, m *machine) {
			m.ask()
			life(m)
			if time.Sleep(time.Minute); len(m.killed) > 0 {
				t.Errorf("a program that %s was killed at %v", name, <-m.killed)
			}
		})
	}
}
