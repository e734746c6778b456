package runner

import (
	"cmp"
	"encoding/gob"
	"errors"
	"io"
	"os"
	"os/signal"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/sys/awake"
	"github.com/holdfast-cluster/holdfast/internal/sys/proctree"
)

// sweepEvery is how often the guard looks again for processes that it has killed, if none has ended.
const sweepEvery = 100 * time.Millisecond

// guard starts and kills the trees. It never waits for the worker, and prints nothing: whoever reads
// its output may hang.
type guard struct {
	now    func() time.Duration
	trees  map[uint64]*tree
	byPID  map[int]*tree // of the first process, which is also the id of its session
	byMark map[proctree.Mark]*tree

	sweeps int
	strays map[int]int // children of no known tree, and the sweep that first saw them
	dirty  bool        // a sweep has work to do

	mu      sync.Mutex // guards reports
	reports *gob.Encoder
}

// tree is a process with all its descendants.
type tree struct {
	pid                int
	mark               proctree.Mark
	deadline           time.Duration
	terminated, killed bool
	ended              bool // the first process
	endedAfter         int  // that many sweeps
	last               report
	gone               chan struct{}
}

// runGuard follows orders until they end. Then it kills all that is left.
func runGuard(orders io.Reader, reports io.Writer) error {
	runtime.LockOSThread() // children are killed when the thread that started them ends
	proctree.CatchSignals()
	alarm, err := proctree.NewAlarm()
	if err := errors.Join(err, proctree.Adopt()); err != nil {
		return err
	}
	defer proctree.KillRest()
	g := &guard{
		now: awake.Clock(), reports: gob.NewEncoder(reports),
		trees: map[uint64]*tree{}, byPID: map[int]*tree{}, byMark: map[proctree.Mark]*tree{},
	}
	wake, batches := make(chan os.Signal, 1), readOrders(orders)
	signal.Notify(wake, syscall.SIGCHLD)
	go func() {
		for {
			alarm.Wait()
			wake <- syscall.SIGALRM
		}
	}()
	for again := (<-chan time.Time)(nil); ; {
		select {
		case batch, open := <-batches:
			if !open {
				for _, t := range g.trees {
					g.kill(t) // a sweep would take longer
				}
				return nil
			}
			g.follow(batch)
		case <-wake:
		case <-again:
		}
		for len(batches) > 0 { // one sweep serves them all
			g.follow(<-batches)
		}
		alarm.Set(g.killOverdue())
		g.reap()
		if again = nil; g.dirty && g.sweep() {
			again = time.After(sweepEvery)
		}
	}
}

// readOrders returns a channel that is closed when the worker has ended.
func readOrders(from io.Reader) <-chan []order {
	batches := make(chan []order, 1024)
	go func() {
		defer close(batches)
		for decoder := gob.NewDecoder(from); ; {
			var batch []order
			if decoder.Decode(&batch) != nil {
				return
			}
			batches <- batch
		}
	}()
	return batches
}

func (g *guard) follow(batch []order) {
	for _, o := range batch {
		switch t := g.trees[o.Tree]; {
		case o.Start != nil:
			g.start(o)
		case t == nil: // it is gone
		case o.Kill:
			g.kill(t)
		case o.Term && o.Alone && !t.ended:
			_ = syscall.Kill(t.pid, syscall.SIGTERM) // it may have ended
		case o.Term && !t.ended:
			t.terminated = true
			_ = syscall.Kill(-t.pid, syscall.SIGTERM) // it may have ended
		case o.Deadline != 0:
			t.deadline = o.Deadline
		}
	}
}

// start starts a tree, unless the order comes too late.
func (g *guard) start(o order) {
	if g.now() >= o.Deadline {
		go g.report(report{Tree: o.Tree, Status: "not started", Overdue: true})
		return
	}
	role := asCommand
	mark, err := proctree.NewMark()
	if err != nil {
		role = asAdopter
	}
	pid, failure, err := startCommand(role, o.Start, slices.Concat(os.Environ(), o.Environ))
	if err != nil {
		go g.report(report{Tree: o.Tree, Status: "cannot start: " + err.Error()})
		return
	}
	t := &tree{pid: pid, mark: mark, deadline: o.Deadline, last: report{Tree: o.Tree}, gone: make(chan struct{})}
	g.trees[o.Tree], g.byPID[pid] = t, t
	if mark != 0 {
		g.byMark[mark] = t
	}
	go func() {
		why, _ := io.ReadAll(failure)
		if failure.Close(); len(why) == 0 {
			g.report(report{Tree: o.Tree, PID: pid, Mark: uint64(mark)})
		}
		<-t.gone
		t.last.Status = cmp.Or(string(why), t.last.Status)
		g.report(t.last)
	}()
}

func (g *guard) report(r report) {
	g.mu.Lock()
	defer g.mu.Unlock()
	_ = g.reports.Encode(r) // if the worker has ended, so have its orders
}

// kill kills the process group of a tree. The next sweep kills the rest.
func (g *guard) kill(t *tree) {
	t.killed, g.dirty = true, true
	t.last.Killed = true
	if !t.ended { // otherwise, another process may have its id
		_ = syscall.Kill(-t.pid, syscall.SIGKILL)
	}
}

// killOverdue kills the trees whose deadline has come, and returns the next deadline, or 0.
func (g *guard) killOverdue() (next time.Duration) {
	now := g.now()
	for _, t := range g.trees {
		switch {
		case t.killed:
		case t.deadline <= now:
			t.last.Overdue = true
			g.kill(t)
		case next == 0 || t.deadline < next:
			next = t.deadline
		}
	}
	return next
}

// reap waits for the children that have ended.
func (g *guard) reap() {
	for {
		var status syscall.WaitStatus
		pid, _ := syscall.Wait4(-1, &status, syscall.WNOHANG, nil)
		if pid <= 0 {
			return
		}
		if t := g.byPID[pid]; t != nil && !t.ended {
			t.ended, t.endedAfter = true, g.sweeps
			t.last.Status, t.last.Success = proctree.Describe(status), status.ExitStatus() == 0
		}
		g.dirty = g.dirty || g.anyEnds() // the orphans of trees that run need no sweep
	}
}

// anyEnds reports whether a tree is ending, and not gone yet.
func (g *guard) anyEnds() bool {
	for _, t := range g.trees {
		if t.ended || t.killed {
			return true
		}
	}
	return false
}

// treeOf returns the tree of a child, or nil.
func (g *guard) treeOf(child proctree.Process) *tree {
	t := g.byPID[child.Session]
	if t != nil && !t.ended { // otherwise, another session may have its id
		return t
	}
	return cmp.Or(g.byMark[proctree.MarkOf(child.ID)], t)
}

// spares reports whether a process of the tree may run. After SIGTERM, those in its session outlive
// the first one: a shell dies at once, while the program that it has started may need time.
func (t *tree) spares(p proctree.Process) bool {
	if t.killed {
		return false
	}
	return !t.ended || (t.terminated && p.Session == t.pid)
}

// sweep kills what must not run, and reports whether there was any. It also finds the trees that are
// gone. No process can hide by forking while the table is read: its oldest ancestor is a child of the
// guard, and stays in the table until reap is called.
func (g *guard) sweep() (killed bool) {
	table, err := proctree.Read()
	if err != nil {
		return true
	}
	g.sweeps++
	left, strays, newest := map[*tree]bool{}, map[int]int{}, -1
	for _, child := range table[os.Getpid()] {
		t := g.treeOf(child)
		if left[t] = true; t == nil {
			strays[child.ID] = cmp.Or(g.strays[child.ID], g.sweeps)
			newest = max(newest, strays[child.ID])
		}
		if t == nil || !t.spares(child) {
			table.Kill(child)
			killed = true
		}
	}
	for id, t := range g.trees {
		// A stray that cannot be killed does not delay the trees that end later.
		if t.ended && !left[t] && newest < t.endedAfter {
			delete(g.trees, id)
			delete(g.byMark, t.mark)
			if g.byPID[t.pid] == t {
				delete(g.byPID, t.pid)
			}
			close(t.gone)
		}
	}
	g.strays, g.dirty = strays, killed
	return killed
}
