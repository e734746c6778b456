package holder

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/holdfast-cluster/holdfast/placement"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fakeState returns the tasks that the test has set, once they have changed.
type fakeState struct {
	mu     sync.Mutex
	tasks  placement.Tasks
	change chan struct{}
}

func newFakeState() *fakeState {
	return &fakeState{change: make(chan struct{}), tasks: placement.Tasks{
		Index: 1, Revision: 1, Lineage: "l1", Incarnation: 7, DropGrace: 5 * time.Second, MoveDeadline: 10 * time.Minute,
	}}
}

// set changes the tasks and advances the index.
func (s *fakeState) set(change func(*placement.Tasks)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tasks.Index++
	s.tasks.Revision++
	s.tasks.List = slices.Clone(s.tasks.List)
	change(&s.tasks)
	close(s.change)
	s.change = make(chan struct{})
}

func (s *fakeState) only(list ...placement.Task) { s.set(func(d *placement.Tasks) { d.List = list }) }

func (s *fakeState) Tasks(ctx context.Context, after uint64) (placement.Tasks, error) {
	for {
		s.mu.Lock()
		d, change := s.tasks, s.change
		s.mu.Unlock()
		if d.Index > after {
			return d, nil
		}
		select {
		case <-change:
		case <-ctx.Done():
			return placement.Tasks{}, ctx.Err()
		}
	}
}

// fakeRunner keeps copies in memory. A test sets the functions to make calls fail or wait.
type fakeRunner struct {
	mu      sync.Mutex
	copies  map[Copy]bool
	heldErr error
	pull    func(ctx context.Context, a Assignment) error
	drop    func(ctx context.Context, c Copy) error
	prove   func(ctx context.Context) error
	held    func(ctx context.Context)
	log     []string // the start and the end of each call
}

func newFakeRunner(copies ...Copy) *fakeRunner {
	f := &fakeRunner{copies: map[Copy]bool{}}
	for _, c := range copies {
		f.copies[c] = true
	}
	return f
}

func (f *fakeRunner) record(format string, args ...any) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.log = append(f.log, fmt.Sprintf(format, args...))
}

func (f *fakeRunner) put(c Copy, here bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if delete(f.copies, c); here {
		f.copies[c] = true
	}
}

func (f *fakeRunner) Pull(ctx context.Context, a Assignment) error {
	f.record("pull %s %d", a.Chain, a.Epoch)
	if f.pull != nil {
		if err := f.pull(ctx, a); err != nil {
			f.record("pull %s %d: %v", a.Chain, a.Epoch, err)
			return err
		}
	}
	f.put(Copy{Chain: a.Chain, Epoch: a.Epoch, SHA256: a.SHA256(), Foreign: true}, false) // adopted
	f.put(Copy{Chain: a.Chain, Epoch: a.Epoch, SHA256: a.SHA256()}, true)
	f.record("pulled %s %d", a.Chain, a.Epoch)
	return nil
}

func (f *fakeRunner) Drop(ctx context.Context, c Copy) error {
	f.record("drop %s %d", c.Chain, c.Epoch)
	if f.drop != nil {
		if err := f.drop(ctx, c); err != nil {
			return err
		}
	}
	f.put(c, false)
	f.record("dropped %s %d", c.Chain, c.Epoch)
	return nil
}

func (f *fakeRunner) Prove(ctx context.Context, c Copy, successor placement.Source) error {
	f.record("prove %s %d with %s", c.Chain, c.Epoch, successor.Node)
	f.mu.Lock()
	prove := f.prove
	f.mu.Unlock()
	if prove == nil {
		return nil
	}
	return prove(ctx)
}

func (f *fakeRunner) setProve(prove func(ctx context.Context) error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.prove = prove
}

func (f *fakeRunner) Held(ctx context.Context) ([]Copy, error) {
	f.mu.Lock()
	var list []Copy
	for c := range f.copies {
		list = append(list, c)
	}
	err, held := f.heldErr, f.held
	f.mu.Unlock()
	if held != nil {
		held(ctx)
	}
	return list, err
}

func (f *fakeRunner) calls() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return strings.Join(f.log, ", ")
}

// fakeReports records reports as text, one line per report.
type fakeReports struct {
	mu    sync.Mutex
	fail  bool
	lines []string
	last  placement.Report
}

func (f *fakeReports) Report(_ context.Context, r placement.Report) error {
	var b strings.Builder
	if r.Inventory {
		fmt.Fprintf(&b, "inventory of %d/%s:", r.Incarnation, r.Lineage)
	}
	if r.NoSpace {
		b.WriteString(" no-space")
	}
	for _, i := range r.Items {
		fmt.Fprintf(&b, " %s %d %s %s", i.Chain, i.Epoch, i.Phase, orDash(i.SHA256))
		if i.Phase == placement.ReportPulling {
			fmt.Fprintf(&b, " %d of %d", i.BytesDone, i.BytesTotal)
		}
		if i.Successor != "" {
			fmt.Fprintf(&b, " not %s", i.Successor)
		}
		if i.Error != "" {
			fmt.Fprintf(&b, " (%s)", i.Error)
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.fail {
		f.lines = append(f.lines, "lost:"+b.String())
		return errors.New("no leader")
	}
	f.lines, f.last = append(f.lines, strings.TrimSpace(b.String())), r
	return nil
}

// take returns and clears the recorded lines.
func (f *fakeReports) take() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	lines := strings.Join(f.lines, "\n")
	f.lines = nil
	return lines
}

// harness is a loop in a synctest bubble, with fakes around it.
type harness struct {
	t       *testing.T
	state   *fakeState
	runner  *fakeRunner
	reports *fakeReports
	loop    *Loop
}

// lister is a fakeRunner that can list the copies of one chain.
type lister struct{ *fakeRunner }

func (l lister) HeldOf(ctx context.Context, chain placement.ChainID) ([]Copy, error) {
	all, err := l.Held(ctx)
	return slices.DeleteFunc(all, func(c Copy) bool { return c.Chain != chain }), err
}

// inBubble runs a scenario with a loop in a bubble: once with a Runner that always lists
// all copies, once with a [Lister].
func inBubble(t *testing.T, cfg Config, copies []Copy, scenario func(h *harness)) {
	t.Helper()
	inBubbleAs(t, cfg, func(f *fakeRunner) Runner { return f }, copies, scenario)
	inBubbleAs(t, cfg, func(f *fakeRunner) Runner { return lister{f} }, copies, scenario)
}

// inBubbleAs is inBubble with a Runner that as makes from the fake.
func inBubbleAs(t *testing.T, cfg Config, as func(*fakeRunner) Runner, copies []Copy, scenario func(h *harness)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		h := &harness{t: t, state: newFakeState(), runner: newFakeRunner(copies...), reports: &fakeReports{}}
		cfg.Runner, cfg.State, cfg.Reports = as(h.runner), h.state, h.reports
		loop, err := New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		h.loop = loop
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- loop.Run(ctx) }()
		defer func() {
			cancel()
			if err := <-ended; !errors.Is(err, context.Canceled) {
				t.Errorf("Run returned %v, want context canceled", err)
			}
		}()
		synctest.Wait()
		scenario(h)
	})
}

func (h *harness) advance(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// wantReports compares the reports since the last call.
func (h *harness) wantReports(want ...string) {
	h.t.Helper()
	synctest.Wait()
	if got := h.reports.take(); got != strings.Join(want, "\n") {
		h.t.Fatalf("reports:\n%s\nwant:\n%s", got, strings.Join(want, "\n"))
	}
}

func (h *harness) wantCalls(want string) {
	h.t.Helper()
	synctest.Wait()
	if got := h.runner.calls(); got != want {
		h.t.Fatalf("runner did:\n%s\nwant:\n%s", got, want)
	}
}

// largeCopy is the size from which a copy takes a whole slot.
const largeCopy = 16 << 20

func task(id placement.ChainID, phase placement.Phase, epoch placement.Epoch, sha string) placement.Task {
	d := placement.Task{Phase: phase, Settled: true}
	d.Chain, d.Epoch, d.Sources = id, epoch, []placement.Source{{Node: "n2", Address: "n2:7400"}}
	if sha != "" {
		d.Content = &placement.Content{SHA256: sha, Version: placement.Revision(epoch), Size: largeCopy}
	}
	return d
}

// The life of one copy: the first inventory lists what is on disk, a new task is pulled and
// reported ready, and a dropping copy is removed when its grace period is over.
func TestLoopLifecycle(t *testing.T) {
	inBubble(t, Config{}, []Copy{{Chain: "old", Epoch: 3, SHA256: "v0"}}, func(h *harness) {
		h.wantReports("inventory of 7/l1: old 3 ready v0")
		h.state.only(task("old", placement.Ready, 3, "v0"), task("a", placement.Pulling, 5, "v1"))
		h.wantReports("a 5 ready v1")
		h.state.only(task("old", placement.Ready, 3, "v0"), task("a", placement.Ready, 5, "v1"))
		h.advance(10 * time.Minute)
		h.wantReports()
		h.state.only(task("old", placement.Ready, 3, "v0"), task("a", placement.Dropping, 5, "v1"))
		h.advance(4900 * time.Millisecond)
		h.wantCalls("pull a 5, pulled a 5")
		h.advance(200 * time.Millisecond)
		h.wantCalls("pull a 5, pulled a 5, drop a 5, dropped a 5")
		h.wantReports("a 5 dropped -")
	})
}

// S1: an error from Held does not mean that nothing is held. Nothing is reported, pulled or
// dropped until Held succeeds.
func TestLoopHeldFails(t *testing.T) {
	inBubble(t, Config{}, []Copy{{Chain: "a", Epoch: 3, SHA256: "v1"}}, func(h *harness) {
		h.state.only(task("a", placement.Ready, 3, "v1"))
		h.wantReports("inventory of 7/l1: a 3 ready v1")
		h.runner.mu.Lock()
		h.runner.heldErr = errors.New("input/output error")
		h.runner.mu.Unlock()
		h.runner.put(Copy{Chain: "a", Epoch: 3, SHA256: "v1"}, false)
		h.advance(5 * time.Minute)
		h.state.only(task("a", placement.Ready, 3, "v1"), task("b", placement.Pulling, 9, "v1"))
		h.advance(5 * time.Minute)
		h.wantReports()
		h.wantCalls("")
		if err := h.loop.Probe(h.t.Context()); err == nil || !strings.Contains(err.Error(), "input/output error") {
			t.Errorf("probe of a node that cannot list its copies: %v", err)
		}
		h.runner.mu.Lock()
		h.runner.heldErr = nil
		h.runner.mu.Unlock()
		h.advance(61 * time.Second)
		got := h.reports.take()
		if !strings.Contains(got, "a 3 lost v1") || !strings.Contains(got, "b 9 ready v1") {
			h.t.Errorf("reports after Held succeeds: %q, want a lost and b ready", got)
		}
	})
}

// S1: a view with an older index is ignored, even if it orders a drop.
func TestLoopIgnoresOlderView(t *testing.T) {
	inBubble(t, Config{}, []Copy{{Chain: "a", Epoch: 3, SHA256: "v1"}}, func(h *harness) {
		h.state.only(task("a", placement.Ready, 3, "v1"))
		synctest.Wait()
		r := newRun(h.t.Context(), h.loop.cfg)
		r.lineage = &h.loop.lineage
		r.updateTasks(placement.Tasks{Index: 9, Incarnation: 7, List: []placement.Task{task("a", placement.Ready, 3, "v1")}}, time.Now())
		r.updateTasks(placement.Tasks{Index: 8, Incarnation: 7, List: []placement.Task{task("a", placement.Dropping, 3, "v1")}}, time.Now())
		if got := r.chains["a"].task.Phase; got != placement.Ready || r.tasks.Index != 9 {
			t.Errorf("after an older view the task is %s at index %d, want ready at 9", got, r.tasks.Index)
		}
	})
}

// S1, S2: a copy without a task is in each inventory until the state answers. A discard
// removes the copy with the epoch that it names, and no other.
func TestLoopOrphan(t *testing.T) {
	inBubble(t, Config{}, []Copy{{Chain: "a", Epoch: 3, SHA256: "v1"}, {Chain: "a", Epoch: 4, SHA256: "v1"}}, func(h *harness) {
		all := "inventory of 7/l1: a 3 ready v1 a 4 ready v1"
		h.wantReports(all)
		h.advance(time.Hour)
		if n := strings.Count(h.reports.take(), all); n < 50 {
			t.Errorf("%d inventories in an hour, want at least 50", n)
		}
		h.wantCalls("")
		h.state.set(func(d *placement.Tasks) { d.Discard = []placement.Discard{{Chain: "a", Epoch: 3}} })
		h.wantCalls("drop a 3, dropped a 3")
		h.wantReports("a 3 dropped -")
	})
}

// S30: an empty copy replaces no content, so that is in each inventory until the state keeps it.
func TestLoopContentBesideEmptyCopy(t *testing.T) {
	inBubble(t, Config{}, []Copy{{Chain: "a", Epoch: 3, SHA256: "v1"}, {Chain: "a", Epoch: 4}}, func(h *harness) {
		h.state.only(task("a", placement.Ready, 4, ""))
		h.advance(time.Hour)
		if n := strings.Count(h.reports.take(), "a 3 ready v1"); n < 50 {
			t.Errorf("%d inventories in an hour, want at least 50", n)
		}
		h.state.set(func(d *placement.Tasks) { d.Keep = []placement.Kept{{Chain: "a", Epoch: 3, SHA256: "v1"}} })
		h.advance(time.Hour)
		h.wantReports("")
		h.wantCalls("")
	})
}

// S30: so is a content with a higher epoch, which an earlier cluster has left.
func TestLoopContentOfEarlierClusterBesideEmptyCopy(t *testing.T) {
	inBubble(t, Config{}, []Copy{{Chain: "a", Epoch: 9, SHA256: "v1"}, {Chain: "a", Epoch: 4}}, func(h *harness) {
		h.state.only(task("a", placement.Ready, 4, ""))
		h.advance(time.Hour)
		if n := strings.Count(h.reports.take(), "a 9 ready v1"); n < 50 {
			t.Errorf("%d inventories in an hour, want at least 50", n)
		}
		h.wantCalls("")
	})
}

// S5: a restore has left a content with a later epoch than the task's. The node never deletes that unasked, so it lists
// it until the state decides. That may take days, so the intervals grow.
func TestLoopContentAfterItsTask(t *testing.T) {
	copies := []Copy{{Chain: "a", Epoch: 4, SHA256: "v1"}, {Chain: "a", Epoch: 9, SHA256: "v2"}}
	inBubble(t, Config{}, copies, func(h *harness) {
		keep := func(d *placement.Tasks) { d.Keep = []placement.Kept{{Chain: "a", Epoch: 9, SHA256: "v2"}} }
		h.state.only(task("a", placement.Ready, 4, "v1"))
		h.state.set(keep)
		h.advance(time.Hour)
		h.reports.take()

		h.state.set(func(d *placement.Tasks) { d.Keep = nil })
		h.advance(24 * time.Hour)
		if n := strings.Count(h.reports.take(), "a 9 ready v2"); n < 5 || n > 15 {
			t.Errorf("%d inventories in a day, want 5 to 15", n)
		}

		h.state.set(keep)
		h.advance(48 * time.Hour)
		h.wantReports("")
		h.wantCalls("")
	})
}

// The copy of a deleted chain is reported within seconds, not with the next regular
// inventory.
func TestLoopTaskDisappears(t *testing.T) {
	inBubble(t, Config{}, []Copy{{Chain: "a", Epoch: 3, SHA256: "v1"}}, func(h *harness) {
		h.state.only(task("a", placement.Ready, 3, "v1"))
		h.advance(90 * time.Second)
		h.reports.take()
		h.state.only()
		h.advance(6 * time.Second)
		h.wantReports("inventory of 7/l1: a 3 ready v1")
	})
}

// S3: bytes that a PUT stored and committed during a listing are not reported lost,
// although the listing did not see them.
func TestLoopStoredDuringListing(t *testing.T) {
	inBubble(t, Config{}, []Copy{{Chain: "a", Epoch: 40, SHA256: "v1"}}, func(h *harness) {
		h.state.only(task("a", placement.Ready, 40, "v1"))
		h.advance(time.Second)
		h.reports.take()
		h.runner.mu.Lock()
		h.runner.held = func(context.Context) { time.Sleep(10 * time.Second) } // a slow listing, on the bubble's clock
		h.runner.mu.Unlock()
		h.advance(60 * time.Second) // the regular listing is running
		h.runner.put(Copy{Chain: "a", Epoch: 40, SHA256: "v2", Staged: true, Base: 40}, true)
		next := task("a", placement.Ready, 40, "v2")
		next.Content.Version = 50
		h.state.only(next)
		h.advance(20 * time.Second)
		h.wantReports()
		h.wantCalls("drop a 40, dropped a 40")
		if copies, err := h.loop.Copies(h.t.Context()); err != nil || len(copies) == 0 || copies[len(copies)-1].SHA256 != "v2" {
			t.Errorf("copies %v, %v: want v2 kept", copies, err)
		}
	})
}

// A report is sent again if its answer was lost. A new incarnation or lineage makes the
// loop send a complete inventory.
func TestLoopReportsAgain(t *testing.T) {
	inBubble(t, Config{}, nil, func(h *harness) {
		h.wantReports("inventory of 7/l1:")
		h.reports.fail = true
		h.state.only(task("a", placement.Pulling, 5, "v1"))
		h.advance(2 * time.Second)
		if got := h.reports.take(); !strings.Contains(got, "lost: a 5 ready v1") {
			t.Fatalf("reports %q", got)
		}
		h.reports.mu.Lock()
		h.reports.fail = false
		h.reports.mu.Unlock()
		h.advance(10 * time.Second)
		h.wantReports("a 5 ready v1")
		h.state.set(func(d *placement.Tasks) { d.Incarnation = 8 })
		h.wantReports("inventory of 8/l1: a 5 ready v1", "a 5 ready v1")
		h.state.set(func(d *placement.Tasks) { d.Lineage = "l2" })
		h.wantReports("inventory of 8/l2: a 5 ready v1", "a 5 ready v1")
	})
}

// A loop without an incarnation does nothing and reports nothing.
func TestLoopWaitsForIncarnation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		state, runner, reports := newFakeState(), newFakeRunner(), &fakeReports{}
		state.tasks.Incarnation = 0
		state.tasks.List = []placement.Task{task("a", placement.Pulling, 5, "v1")}
		loop, err := New(Config{Runner: runner, State: state, Reports: reports})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		if err := loop.Run(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Run returned %v", err)
		}
		if runner.calls() != "" || reports.take() != "" {
			t.Errorf("without an incarnation it did %q and reported %q", runner.calls(), reports.take())
		}
	})
}

// A pull is tried three times with backoff, then reported as failed with its error. A full
// disk is reported at once, and the node is marked as out of space.
func TestLoopFailures(t *testing.T) {
	inBubble(t, Config{}, nil, func(h *harness) {
		h.reports.take()
		h.runner.pull = func(context.Context, Assignment) error { return errors.New("connection refused") }
		h.state.only(task("a", placement.Pulling, 5, "v1"))
		h.advance(2900 * time.Millisecond)
		h.wantReports()
		h.advance(200 * time.Millisecond)
		h.wantReports("a 5 failed v1 (connection refused)")
		h.state.only()
		h.advance(time.Hour)
		if n := strings.Count(h.runner.calls(), "pull a 5,"); n != 3 {
			t.Errorf("%d tries, want 3: %s", n, h.runner.calls())
		}
	})
	short := func() (int64, int64, error) { return 10, 20, nil }
	inBubble(t, Config{Space: short}, nil, func(h *harness) {
		h.wantReports("inventory of 7/l1: no-space")
		h.state.only(task("a", placement.Pulling, 5, "v1"))
		h.wantReports("no-space a 5 failed v1 (no-space: 10 bytes are free and 20 are reserved; free some or lower --disk-reserve)")
		h.state.only(task("empty", placement.Pulling, 6, ""))
		h.wantReports("no-space empty 6 ready -")
		h.wantCalls("pull empty 6, pulled empty 6")
	})
}

// At most two pulls run at once, the oldest epochs first. Their progress is sent in one
// report, every tenth of the move deadline.
func TestLoopBoundsAndProgress(t *testing.T) {
	inBubble(t, Config{}, nil, func(h *harness) {
		h.reports.take()
		h.runner.pull = func(ctx context.Context, a Assignment) error {
			for done := range int64(100) {
				select {
				case <-time.After(time.Second + time.Duration(a.Epoch)*50*time.Millisecond):
				case <-ctx.Done():
					return ctx.Err()
				}
				a.Progress(done+1, 100)
			}
			return nil
		}
		h.state.only(task("a", placement.Pulling, 9, "v1"), task("b", placement.Pulling, 8, "v1"), task("c", placement.Pulling, 7, "v1"))
		h.advance(121 * time.Second)
		h.wantReports(
			"b 8 pulling v1 42 of 100 c 7 pulling v1 44 of 100",
			"b 8 pulling v1 85 of 100 c 7 pulling v1 88 of 100")
		h.advance(30 * time.Second)
		h.wantReports("c 7 ready v1", "b 8 ready v1")
		if got, want := h.runner.calls(), "pulled c 7, pull a 9, pulled b 8"; !strings.HasSuffix(got, want) {
			t.Errorf("runner did %s, want it to end in %s", got, want)
		}
	})
}

// S4: work on one chain is serial. A pull is cancelled when its task changes, and epoch 41
// is pulled only after the slow drop of epoch 40 has ended.
func TestLoopSerialPerChain(t *testing.T) {
	inBubble(t, Config{}, nil, func(h *harness) {
		h.reports.take()
		block := func(ctx context.Context) error { <-ctx.Done(); return context.Cause(ctx) }
		h.runner.pull = func(ctx context.Context, a Assignment) error {
			if a.Epoch == 40 {
				h.runner.put(Copy{Chain: "a", Epoch: 40, SHA256: "v1"}, true)
				return block(ctx)
			}
			return nil
		}
		h.runner.drop = func(context.Context, Copy) error { time.Sleep(time.Minute); return nil }
		h.state.only(task("a", placement.Pulling, 40, "v1"))
		h.advance(time.Second)
		h.state.only(task("a", placement.Dropping, 40, "v1"))
		h.advance(9500 * time.Millisecond) // the grace period is over, the drop is running
		h.state.only(task("a", placement.Pulling, 41, "v1"))
		h.advance(57 * time.Second)
		h.wantCalls("pull a 40, pull a 40: context canceled, drop a 40, dropped a 40, pull a 41, pulled a 41")
		h.wantReports("a 41 ready v1")
	})
}

// S18: the probe succeeds on a node that works. It fails while a listing hangs, while the
// disk check hangs, and when the loop is not running.
func TestLoopProbe(t *testing.T) {
	var mu sync.Mutex
	hung := false
	check := func(ctx context.Context) error {
		mu.Lock()
		wait := hung
		mu.Unlock()
		if wait {
			<-ctx.Done()
		}
		return nil
	}
	probe := func(t *testing.T, l *Loop) error {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		return l.Probe(ctx)
	}
	inBubble(t, Config{CheckDisk: check}, nil, func(h *harness) {
		mu.Lock()
		hung = false
		mu.Unlock()
		if err := probe(h.t, h.loop); err != nil {
			t.Errorf("probe of a healthy node: %v", err)
		}
		mu.Lock()
		hung = true
		mu.Unlock()
		for range 3 * probesMax {
			if err := probe(h.t, h.loop); err == nil {
				t.Fatal("the probe passed while the disk hangs")
			}
		}
	})
	inBubble(t, Config{}, nil, func(h *harness) {
		h.runner.mu.Lock()
		h.runner.held = func(ctx context.Context) { <-ctx.Done() }
		h.runner.mu.Unlock()
		h.advance(10 * time.Minute)
		if err := probe(h.t, h.loop); err == nil || !strings.Contains(err.Error(), "has not ended") {
			t.Errorf("probe while the listing hangs: %v", err)
		}
	})
	synctest.Test(t, func(t *testing.T) {
		l, err := New(Config{Runner: newFakeRunner(), State: newFakeState(), Reports: &fakeReports{}})
		if err != nil {
			t.Fatal(err)
		}
		if err := probe(t, l); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("probe without a loop: %v", err)
		}
	})
}

// quickLister answers HeldOf at once, even while Held is slow.
type quickLister struct{ *fakeRunner }

func (l quickLister) HeldOf(_ context.Context, chain placement.ChainID) ([]Copy, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var list []Copy
	for c := range l.copies {
		if c.Chain == chain {
			list = append(list, c)
		}
	}
	return list, nil
}

// A copy must be dropped after the grace period, even if the chain gets new content all the
// time.
func TestLoopDropsUnderWrites(t *testing.T) {
	inBubble(t, Config{}, []Copy{{Chain: "a", Epoch: 3, SHA256: "v1"}}, func(h *harness) {
		for i := range 6 {
			h.state.only(task("a", placement.Dropping, 3, fmt.Sprintf("v%d", i+2)))
			h.advance(time.Second)
		}
		h.wantCalls("drop a 3, dropped a 3")
	})
}

// S1: a copy that was dropped during a slow listing is not reported as ready when that
// listing ends.
func TestLoopDroppedDuringListing(t *testing.T) {
	inBubbleAs(t, Config{}, func(f *fakeRunner) Runner { return quickLister{f} }, []Copy{{Chain: "a", Epoch: 3, SHA256: "v1"}}, func(h *harness) {
		h.state.only(task("a", placement.Ready, 3, "v1"))
		h.advance(time.Second)
		h.runner.mu.Lock()
		h.runner.held = func(context.Context) { time.Sleep(10 * time.Second) } // a slow listing, on the bubble's clock
		h.runner.mu.Unlock()
		h.advance(56 * time.Second)
		h.state.only(task("a", placement.Dropping, 3, "v1"))
		h.advance(6 * time.Second) // the listing began after 60 s, with the copy, which was dropped after 62 s
		h.state.only()
		h.reports.take()
		h.advance(30 * time.Second)
		if got := h.reports.take(); strings.Contains(got, "a 3 ready") {
			t.Errorf("a copy that was dropped is reported again: %s", got)
		}
	})
}

// A staged upload without a task does not cause repeated inventories if the node has no
// tasks for empty copies.
func TestLoopLeftoverOfUpload(t *testing.T) {
	inBubble(t, Config{}, []Copy{{Chain: "x", Epoch: 5, SHA256: "v1", Staged: true}}, func(h *harness) {
		h.state.set(func(d *placement.Tasks) { d.EmptyReady = true })
		h.advance(time.Minute)
		h.reports.take()
		h.advance(time.Hour)
		h.wantReports()
	})
}

// An upload whose chain ends before the node has seen a task for it is reported, at ever longer intervals.
func TestLoopReportsAnUploadWithoutATask(t *testing.T) {
	inBubble(t, Config{}, nil, func(h *harness) {
		h.state.set(func(d *placement.Tasks) { d.EmptyReady = true })
		h.advance(time.Minute)
		h.reports.take()
		h.runner.mu.Lock()
		h.runner.copies[Copy{Chain: "x", Epoch: 5, SHA256: "v1", Staged: true}] = true
		h.runner.mu.Unlock()
		h.advance(time.Hour)
		h.wantReports(slices.Repeat([]string{"inventory of 7/l1: x 5 ready v1"}, 5)...)
	})
}
