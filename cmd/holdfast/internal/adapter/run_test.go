package adapter

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/uuid"

	"github.com/holdfast-cluster/holdfast/agent/supervise"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// rig runs the loop against the agent's side of the protocol, with servers that do what a label says.
type rig struct {
	t     *testing.T
	dir   string
	agent *supervise.Adapter
	end   func() error // stops the loop, and returns its error

	isOldAgent atomic.Bool // it refuses free_bytes, as release 0.5.0 does

	mu     sync.Mutex
	events []string
	steps  []holder.Step
}

func (r *rig) Steps(ctx context.Context, _ string, ask api.AdapterRequest, _ ...client.CallOption) (*api.Steps, error) {
	if r.isOldAgent.Load() && ask.FreeBytes != nil {
		return nil, api.InvalidField("free_bytes", "free_bytes: unknown field")
	}
	return r.agent.Ask(ctx, &ask)
}

func (r *rig) config() Config {
	return Config{Node: "m1", Dir: r.dir, Logger: slog.New(slog.DiscardHandler)}
}

func (r *rig) database(dir string) Server { return &fake{r, dir} }

// start runs a loop in dir, and returns when it has asked.
func start(t *testing.T, dir string) *rig {
	began := time.Now()
	r := &rig{t: t, dir: dir}
	r.agent = supervise.NewAdapter(supervise.DeskConfig{
		Awake:   func() time.Duration { return time.Since(began) + time.Second },
		Lease:   func() time.Duration { return 5 * time.Second },
		Promise: func(_ placement.ChainID, _ placement.Token, limit time.Duration) time.Duration { return limit },
	}, slog.New(slog.DiscardHandler))
	ctx, cancel := context.WithCancel(t.Context())
	r.agent.Started()
	ended := make(chan error, 1)
	go func() { ended <- Run(ctx, r, r.config(), r.database) }()
	r.end = sync.OnceValue(func() error {
		cancel()
		return <-ended
	})
	t.Cleanup(func() { r.end() })
	r.held()
	return r
}

// held returns the ids that the loop lists.
func (r *rig) held() (ids []string) {
	time.Sleep(time.Second)
	ctx, cancel := context.WithTimeout(r.t.Context(), time.Second)
	defer cancel()
	held, err := r.agent.Held(ctx)
	if err != nil {
		r.t.Fatal(err)
	}
	for _, h := range held {
		ids = append(ids, string(h.Chain)+"/"+h.ID)
	}
	slices.Sort(ids)
	return ids
}

func (r *rig) try(s holder.Step) (holder.CopyState, error) {
	ctx, cancel := context.WithTimeout(r.t.Context(), 2*time.Second)
	defer cancel()
	return r.agent.Do(ctx, s)
}

func (r *rig) do(s holder.Step) holder.CopyState {
	r.t.Helper()
	state, err := r.try(s)
	if err != nil {
		r.t.Fatal(err)
	}
	return state
}

func (r *rig) record(event string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.events = append(r.events, event)
}

func (r *rig) wantEvents(want ...string) {
	r.t.Helper()
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	same(r.t, want, r.events)
	r.events = nil
}

func same[T any](t *testing.T, want, got T) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

func step(id string, role holder.Role, does string) holder.Step {
	labels := map[string]string{"do": does}
	return holder.Step{Replica: holder.Replica{Chain: "shop", ID: id}, Role: role, Labels: labels}
}

type fake struct {
	*rig
	dir string
}

func (f *fake) Do(ctx context.Context, s holder.Step) (holder.CopyState, error) {
	f.mu.Lock()
	f.steps = append(f.steps, s)
	f.mu.Unlock()
	switch does := s.Labels["do"]; does {
	case "fail":
		return holder.CopyState{Health: holder.Health{Warning: "no program"}}, errors.New("no server")
	case "wait":
		<-ctx.Done()
		f.record(s.ID + ": " + ctx.Err().Error())
		return holder.CopyState{}, ctx.Err()
	case "hang":
		time.Sleep(8 * time.Second)
	default:
		os.WriteFile(filepath.Join(f.dir, "data"), []byte(does), 0o600)
	}
	return holder.CopyState{
		Role:      s.Role,
		Address:   "127.0.0.1:6401",
		Position:  s.From,
		Confirmed: map[placement.NodeID]uint64{"m2": 7},
	}, nil
}

func (f *fake) Stop(context.Context) error {
	f.record("stop " + filepath.Base(f.dir))
	if data, _ := os.ReadFile(filepath.Join(f.dir, "data")); string(data) == "unsavable" {
		return errors.New("disk full")
	}
	return nil
}

func (f *fake) Kill() { f.record("kill " + filepath.Base(f.dir)) }

// A step reaches its server once and whole, and the result or the error comes back.
func TestStepAndResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, t.TempDir())
		s := step("a", holder.RolePrimary, "")
		s.Acks = 1
		s.Member = true
		s.Members = []placement.NodeID{"m1", "m2"}
		s.Seal = 4
		s.Token = 5
		s.Primary = "127.0.0.1:6401"
		s.From = &placement.Position{Token: 4, Offset: 9}
		s.Promote = true
		s.Attach = []placement.NodeID{"m2"}
		s.Successor = "m2"
		s.Serve = true
		state := r.do(s)
		same(t, s.From, state.Position)
		same(t, s.Primary, state.Address)
		same(t, map[placement.NodeID]uint64{"m2": 7}, state.Confirmed)
		same(t, []string{"shop/a"}, r.held())
		same(t, []holder.Step{s}, r.steps)
		state, err := r.try(step("a", holder.RoleSealed, "fail"))
		if err == nil || err.Error() != "no server" || state.Warning != "no program" || state.FreeBytes == nil {
			t.Errorf("got %+v, %v", state, err)
		}
	})
}

// A step ends at its deadline or when another replaces it, and delays no other copy.
func TestSlowStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, t.TempDir())
		r.try(step("a", holder.RoleSealed, "wait"))
		r.wantEvents("a: context deadline exceeded")

		ctx, cancel := context.WithCancel(t.Context())
		go r.agent.Do(ctx, step("a", holder.RoleSealed, "wait"))
		synctest.Wait()
		r.do(step("b", holder.RoleSealed, ""))
		cancel()
		r.wantEvents()
		r.do(step("a", holder.RoleSealed, ""))
		r.wantEvents("a: context canceled")
	})
}

// Copies are stopped, set aside and dropped, and the next adapter lists what is left.
func TestLifeOfCopies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, t.TempDir())
		r.do(step("a", holder.RoleSealed, "first"))
		same(t, holder.RoleStopped, r.do(step("a", holder.RoleStopped, "")).Role)
		r.wantEvents("stop a")

		aside := step("a", holder.RoleDropped, "")
		aside.Aside = "kept"
		r.do(aside)
		r.wantEvents("stop a")
		same(t, []string{"shop/kept"}, r.held())

		r.do(step("a", holder.RoleSealed, "second"))
		r.do(aside) // a repetition
		r.wantEvents("kill a")
		data, _ := os.ReadFile(filepath.Join(r.dir, "kept", "data"))
		same(t, "first", string(data))

		r.do(step("b", holder.RoleSealed, ""))
		r.do(step("b", holder.RoleDropped, ""))
		r.wantEvents("kill b")
		r.end()
		left, _ := filepath.Glob(filepath.Join(r.dir, "*"))
		same(t, []string{filepath.Join(r.dir, "kept")}, left)
		same(t, []string{"shop/kept"}, start(t, r.dir).held())
	})
}

// Data that cannot be saved is not set aside.
func TestAsideNeedsStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, t.TempDir())
		r.do(step("a", holder.RoleSealed, "unsavable"))
		aside := step("a", holder.RoleDropped, "")
		aside.Aside = "kept"
		if _, err := r.try(aside); err == nil {
			t.Error("the step has succeeded")
		}
		r.wantEvents("stop a")
		same(t, []string{"shop/a"}, r.held())
	})
}

// At the start, an interrupted deletion is finished, and only directories with a chain are copies. One whose
// file was cut short by a power cut is listed again after its next step.
func TestList(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		files := map[string]string{"a/chain": "shop", "b/chain": "", ".dropped-c/chain": "shop", "d/x": "", "e": ""}
		for path, text := range files {
			os.Mkdir(filepath.Join(dir, filepath.Dir(path)), 0o700)
			os.WriteFile(filepath.Join(dir, path), []byte(text), 0o600)
		}
		r := start(t, dir)
		same(t, []string{"shop/a"}, r.held())
		same(t, false, exists(filepath.Join(dir, ".dropped-c")))
		r.do(step("b", holder.RoleSealed, ""))
		r.end()
		same(t, []string{"shop/a", "shop/b"}, start(t, dir).held())
	})
}

// At the end, a copy that hangs does not keep another from saving. A server that cannot save is killed.
func TestStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, t.TempDir())
		r.do(step("a", holder.RoleSealed, "unsavable"))
		r.try(step("b", holder.RoleSealed, "hang"))
		go r.end()
		r.wantEvents("stop a", "kill a")
		time.Sleep(stopTimeout)
		r.wantEvents("stop b")
		if err := r.end(); err == nil || !strings.Contains(err.Error(), "chain shop gracefully: disk full") {
			t.Errorf("got %v", err)
		}
	})
}

// A second adapter cannot use the directory, and one that was replaced stops its servers.
func TestOtherAdapter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, t.TempDir())
		r.do(step("a", holder.RoleSealed, ""))
		err := Run(t.Context(), r, r.config(), r.database)
		if err == nil || !strings.Contains(err.Error(), "another adapter uses") {
			t.Errorf("got %v", err)
		}
		r.agent.Ask(t.Context(), &api.AdapterRequest{Process: uuid.NewString()})
		time.Sleep(time.Second)
		r.wantEvents("stop a")
		if err := r.end(); err == nil || !strings.Contains(err.Error(), "taken over") {
			t.Errorf("got %v", err)
		}
	})
}

// A step cannot reach beyond the directory of its copy.
func TestInvalidID(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "copies")
	os.Mkdir(dir, 0o700)
	for _, ids := range [][2]string{{"", ""}, {"../copies", ""}, {"a", "../b"}} {
		s := step(ids[0], holder.RoleDropped, "")
		s.Aside = ids[1]
		c := copyDir{path: filepath.Join(dir, s.ID)}
		if _, err := c.do(t.Context(), s); err == nil || !exists(dir) {
			t.Fatalf("%q: got %v; the directory exists: %t", ids, err, exists(dir))
		}
	}
}

// The agent must learn the free space without a copy. An agent that refuses the field must still get its steps done.
func TestFreeBytesWithoutCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, t.TempDir())
		if free, known := r.agent.FreeBytes(); !known || free == 0 {
			t.Errorf("%d bytes are free, known: %v", free, known)
		}
		r.isOldAgent.Store(true)
		r.do(holder.Step{Replica: holder.Replica{Chain: "c", ID: "1"}, Role: holder.RoleSealed})
		if _, known := r.agent.FreeBytes(); known {
			t.Error("the agent keeps a figure that the adapter no longer sends")
		}
	})
}
