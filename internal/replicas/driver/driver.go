package driver

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/leasectx"
	"github.com/holdfast-cluster/holdfast/internal/replicas/steps"
	"github.com/holdfast-cluster/holdfast/internal/sys/chans"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Times of the driver.
const (
	lookGap     = 2 * time.Millisecond   // between two looks at the state, so that a busy log costs little
	lookEvery   = 100 * time.Millisecond // at what does not announce its changes
	heldTimeout = 10 * time.Second
	sickAfter   = 30 * time.Second // for which the adapter has not answered
	stopTimeout = time.Second      // for the last steps, when the node stops
)

// Node is what a driver needs from its node.
type Node interface {
	// State returns the local state, and the incarnation of this process, which is 0 until known.
	State() (*fsm.View, placement.Incarnation)
	// Promise returns until when the node certainly owns a chain under a token, but not later than limit.
	Promise(chain placement.ChainID, token placement.Token, limit time.Duration) time.Duration
	// Tell passes a standing on to the leader; nil = the copy is gone. It must not block.
	Tell(placement.ChainID, *placement.Standing)
	// Report commits a report.
	Report(context.Context, placement.Report) (fsm.Result, error)
}

// Config describes a Driver. All fields but Down and Ended are required.
type Config struct {
	ID      placement.NodeID
	Node    Node
	Adapter holder.Adapter
	Down    func() bool          // reports whether the program behind Adapter does not answer
	Awake   func() time.Duration // the clock of the lease
	Logger  hclog.Logger

	Peers Peers
	// Ended returns the process before this one, if that is known to have ended. It is called by Run.
	Ended func() placement.Incarnation
}

// Driver runs the copies of one node.
type Driver struct {
	cfg     Config
	listed  atomic.Bool   // Held has succeeded
	relook  chan struct{} // size 1: a step has ended in a way that may change the set
	reports chan struct{} // size 1: a report may be due
	looked  chan struct{} // size 1: the copies or their specs may have changed
	asked   chan struct{} // size 1: asks has grown
	calls   sync.WaitGroup

	mu       sync.Mutex
	set      *steps.Set // nil until Held has succeeded
	runs     map[*steps.Copy]*run
	told     map[placement.ChainID]*placement.Standing
	asks     map[*steps.Copy]*steps.Ask // that are to be sent
	down     bool
	answered time.Duration // when the adapter was last known to answer
	heldErr  error
	stopped  bool

	downIsNew bool // down has changed since the last look
}

// run is what the driver keeps beside a copy.
type run struct {
	timer  *time.Timer
	cancel context.CancelFunc // of the running step
	own    *ownership
	last   holder.Step // that was started
	served bool        // clients may be let in
	err    string      // of the last step
}

// New returns a driver. It starts nothing.
func New(cfg Config) *Driver {
	return &Driver{
		cfg: cfg, relook: make(chan struct{}, 1), reports: make(chan struct{}, 1), answered: cfg.Awake(),
		runs: map[*steps.Copy]*run{}, told: map[placement.ChainID]*placement.Standing{},
		asked: make(chan struct{}, 1), asks: map[*steps.Copy]*steps.Ask{}, looked: make(chan struct{}, 1),
	}
}

// Run drives the copies until ctx ends. Then it seals those that may be serving.
func (d *Driver) Run(ctx context.Context) error {
	if !d.list(ctx) {
		return nil
	}
	var reporting sync.WaitGroup
	reporting.Go(func() { d.report(ctx) })
	reporting.Go(func() { d.renew(ctx) })
	ticker := time.NewTicker(lookEvery)
	defer ticker.Stop()
	for {
		d.mu.Lock()
		view, process := d.look()
		d.mu.Unlock()
		if sleep.For(ctx, lookGap) != nil || !d.awaitChange(ctx, view, process, ticker.C) {
			break
		}
	}
	d.stop()
	reporting.Wait()
	return nil
}

// awaitChange waits until another look is needed. It returns false if ctx ends first.
func (d *Driver) awaitChange(ctx context.Context, view *fsm.View, process placement.Incarnation, tick <-chan time.Time) bool {
	for {
		select {
		case <-ctx.Done():
			return false
		case <-view.Next():
			return true
		case <-d.relook:
			return true
		case <-tick:
			d.mu.Lock()
			changed := d.noteDown() || d.features() != d.set.Features
			d.mu.Unlock()
			if _, now := d.cfg.Node.State(); changed || now != process {
				return true
			}
		}
	}
}

// list asks the adapter for its copies until it answers. A failure does not mean that there are none
// (docs/internals/rules.md#s1).
func (d *Driver) list(ctx context.Context) bool {
	started := d.cfg.Awake()
	for failures := 1; ; failures++ {
		asking, cancel := context.WithTimeout(ctx, heldTimeout)
		held, err := d.cfg.Adapter.Held(asking)
		cancel()
		d.mu.Lock()
		if d.heldErr = err; err == nil {
			d.set = steps.NewSet(d.cfg.ID, slices.DeleteFunc(slices.Clone(held), d.isInvalid))
			d.set.Started = started
			if d.cfg.Ended != nil {
				d.set.Ended = d.cfg.Ended()
			}
			d.listed.Store(true)
			d.noteDown()
		}
		d.mu.Unlock()
		if err == nil || ctx.Err() != nil {
			return err == nil
		}
		d.cfg.Logger.Warn("the adapter has not listed its copies; asking again", "failures", failures, "error", err)
		_ = sleep.For(ctx, sleep.Backoff(failures))
	}
}

func (d *Driver) isInvalid(r holder.Replica) bool {
	_, err := placement.ParseChainID(string(r.Chain))
	if len(r.ID) > placement.DataIDMax {
		err = fmt.Errorf("its id has more than %d bytes", placement.DataIDMax)
	}
	if err != nil {
		go d.cfg.Logger.Warn("ignored a copy that the adapter lists", "id", r.ID, "error", err)
	}
	return err != nil
}

// noteDown reports whether the adapter has stopped answering, or has begun to.
func (d *Driver) noteDown() (changed bool) {
	down := d.Down()
	if !down {
		d.answered = d.cfg.Awake()
	}
	changed, d.down = down != d.down, down
	d.downIsNew = d.downIsNew || changed
	return changed
}

// Down reports whether the adapter answers for no copy. Other nodes are then preferred as owners.
func (d *Driver) Down() bool { return !d.listed.Load() || d.cfg.Down != nil && d.cfg.Down() }

// Check returns an error if the adapter has been down for long (docs/internals/rules.md#s18).
func (d *Driver) Check() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	silence := (d.cfg.Awake() - d.answered).Truncate(time.Second)
	switch {
	case silence < sickAfter || !d.Down():
		return nil
	case d.heldErr != nil:
		return fmt.Errorf("the adapter has not listed its copies for %v: %w", silence, d.heldErr)
	}
	return fmt.Errorf("the adapter has not answered for %v; see the agent's log", silence)
}

// look passes the present state to the set, and advances the copies that it affects.
func (d *Driver) look() (*fsm.View, placement.Incarnation) {
	view, process := d.cfg.Node.State()
	d.set.Features = d.features()
	affected := d.set.See(view, process)
	if d.downIsNew {
		d.downIsNew = false
		affected = d.set.Copies()
	}
	for _, c := range affected {
		d.advance(c)
	}
	chans.Signal(d.reports)
	chans.Signal(d.looked)
	return view, process
}

func (d *Driver) features() holder.Features {
	if a, ok := d.cfg.Adapter.(holder.FeaturedAdapter); ok {
		return a.Features()
	}
	return holder.Features{}
}

// advance does what a copy needs now.
func (d *Driver) advance(c *steps.Copy) {
	if d.stopped {
		return
	}
	r, in := d.runOf(c), steps.Input{Now: d.cfg.Awake(), Down: d.down}
	if o := r.own; o != nil {
		in.Own = steps.Ownership{Token: o.token, Yield: o.yield, Until: d.cfg.Node.Promise(c.Chain, o.token, steps.Never)}
	}
	a := c.Advance(in)
	d.tell(c, a.Standing)
	if a.GiveBack {
		r.own.over <- a.Cause
		r.own = nil
	}
	if a.Ask != nil {
		d.asks[c] = a.Ask
		chans.Signal(d.asked)
	}
	if a.Cancel {
		r.cancel()
	}
	if a.Step != nil {
		d.start(c, r, *a.Step, a.Timeout)
	}
	if a.Wake != steps.Never {
		r.timer.Reset(max(a.Wake-in.Now, time.Millisecond))
	} else if r.timer.Stop(); r.cancel == nil && r.own == nil {
		delete(d.runs, c)
	}
}

func (d *Driver) runOf(c *steps.Copy) *run {
	r := d.runs[c]
	if r == nil {
		r = new(run)
		r.timer = time.AfterFunc(steps.Never, func() {
			d.mu.Lock()
			defer d.mu.Unlock()
			if d.runs[c] == r {
				d.advance(c)
			}
		})
		d.runs[c] = r
	}
	return r
}

// tell passes a standing on if it is new. The copy of an earlier chain must not withdraw that of the present one.
func (d *Driver) tell(c *steps.Copy, s *placement.Standing) {
	switch old := d.told[c.Chain]; {
	case s == old:
	case s != nil:
		d.told[c.Chain] = s
		d.cfg.Node.Tell(c.Chain, s)
	case old.ID == c.ID:
		delete(d.told, c.Chain)
		d.cfg.Node.Tell(c.Chain, nil)
	}
}

func (d *Driver) start(c *steps.Copy, r *run, s holder.Step, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	ctx = leasectx.With(ctx, func() bool { // for an adapter that serves in this process
		now := d.cfg.Awake()
		return d.cfg.Node.Promise(s.Chain, s.Token, now+1) > now
	})
	changes := s.Role != r.last.Role || s.Token != r.last.Token || s.Serve != r.last.Serve
	level := hclog.Debug
	if s.Serve != r.last.Serve || s.Role == holder.RoleDropped || s.Role == holder.RoleStopped {
		level = hclog.Info
	}
	r.cancel, r.last, r.served = cancel, s, r.served || s.Serve
	d.calls.Go(func() {
		state, err := d.cfg.Adapter.Do(ctx, clone(s))
		cancelled := errors.Is(ctx.Err(), context.Canceled)
		cancel()
		switch isNew := d.finish(c, r, state, err); {
		case err != nil && isNew && !cancelled:
			d.cfg.Logger.Warn("a step failed", "chain", s.Chain, "role", s.Role, "error", err)
		case err == nil && s.Aside != "":
			d.cfg.Logger.Info("a copy was set aside", "chain", s.Chain, "id", s.Aside)
		case err == nil && changes:
			d.cfg.Logger.Log(level, "a copy changed", "chain", s.Chain, "role", state.Role, "token", s.Token,
				"serving", s.Serve && state.Role == holder.RolePrimary, "position", state.Position)
		}
	})
}

// clone returns a step that the adapter may keep or change.
func clone(s holder.Step) holder.Step {
	s.Labels, s.Members, s.Attach = maps.Clone(s.Labels), slices.Clone(s.Members), slices.Clone(s.Attach)
	if s.From != nil {
		s.From = new(*s.From)
	}
	return s
}

// finish takes the result of a step, and reports whether its error differs from the last one.
func (d *Driver) finish(c *steps.Copy, r *run, state holder.CopyState, err error) (isNew bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	r.cancel, r.served = nil, r.last.Serve || r.served && err != nil
	if err != nil {
		isNew, r.err = err.Error() != r.err, err.Error()
	} else if r.last.Role != holder.RoleSealed { // a replica that keeps failing is sealed in between
		r.err = ""
	}
	if d.noteDown() {
		chans.Signal(d.relook)
	}
	if c.Done(d.cfg.Awake(), state, err) {
		chans.Signal(d.relook)
	}
	d.advance(c)
	return isNew
}
