package postgres

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// stopMax is how long a shutdown may take when no failover waits for it.
const stopMax = 30 * time.Second

// controller carries out the steps of one copy.
type controller struct {
	machine  *machine
	log      *slog.Logger
	warnings *warnings
	progress progress
	size     sizeCache

	// The job does not use these.
	job        *job
	failures   int               // of jobs, in a row
	failure    error             // the last of them
	failsUnder placement.Token   // of the primary that those jobs were to follow
	crashes    int               // of the server, since the copy last had a position
	follows    placement.Token   // for which it was last a replica; 0 = none
	mayServe   bool              // no step has succeeded since the last one with Serve
	last       *holder.CopyState // of the last step, if that had Serve

	mu       sync.Mutex
	server   *server
	promoted bool            // a step has told the running server to end its recovery
	leads    placement.Token // with which that has succeeded; 0 = none
	settled  bool            // the work that follows a promotion is done
}

func newController(m *machine, home string) *controller {
	if resolved, err := filepath.EvalSymlinks(home); err == nil { // as /proc names it
		home = resolved
	}
	log := m.Logger.With("copy", filepath.Base(home))
	w := &warnings{log: log}
	return &controller{
		machine:  m,
		log:      log,
		warnings: w,
		server: &server{
			machine: m, home: home, data: filepath.Join(home, "data"), warnings: w, limits: m.settings.limits,
		},
	}
}

// Do implements adapter.Server.
func (c *controller) Do(ctx context.Context, s holder.Step) (state holder.CopyState, err error) {
	if c.sparesJob(s) {
		return c.failed(c.failure)
	}
	if s.Role != holder.RoleReplica || s.Token != c.follows {
		c.stopFollowing()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case s.Serve:
		c.mayServe = true
		state, err = c.serve(ctx, s)
	case c.mayServe:
		state = c.stopServing(ctx, s)
		c.mayServe = false
		c.last = nil
	default:
		state, err = c.carryOut(ctx, s)
	}
	if err != nil {
		return c.failed(err)
	}
	if state.Position != nil {
		c.crashes = 0
	}
	state.Address = net.JoinHostPort(c.machine.Host, strconv.Itoa(c.server.port))
	state.SizeBytes = c.size.get(c.server.data)
	state.Progress = c.progress.count.Load()
	state.Warning = c.warnings.String()
	return state, nil
}

// failed returns the result of a step that has failed. Progress keeps the node from replacing the copy, so only a
// start reports it, and none that keeps starting over.
func (c *controller) failed(err error) (holder.CopyState, error) {
	var state holder.CopyState
	state.Warning = c.warnings.String()
	if !errors.Is(err, errStarting) {
		return state, err
	}
	if c.crashes >= failuresMax {
		return state, fmt.Errorf("postgres keeps ending while it starts; see %s", c.server.file("log"))
	}
	c.progress.replayed(c.server.startupProcess().switches + c.server.replayedSegment())
	state.Progress = c.progress.count.Load()
	return state, err
}

// Stop implements adapter.Server. It never fails: a server that is killed keeps its data and position.
func (c *controller) Stop(ctx context.Context) error {
	c.stopFollowing()
	c.size.stop()
	ctx, cancel := early(ctx)
	defer cancel()
	_ = c.server.lockOut(ctx) // the shutdown ends the sessions too, but one by one
	c.server.stop(ctx, stopMax)
	return nil
}

// Kill implements adapter.Server.
func (c *controller) Kill() {
	c.stopFollowing()
	c.server.kill()
	c.size.stop()
}

// early returns a context that ends when a third of the time is left, which is for the answer or a kill.
func early(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline, ok := ctx.Deadline()
	if !ok {
		return context.WithTimeout(ctx, stopMax)
	}
	return context.WithTimeout(ctx, time.Until(deadline)*2/3)
}

// serve carries out a step with Serve. If that changes nothing, a server that works need not answer.
func (c *controller) serve(ctx context.Context, s holder.Step) (holder.CopyState, error) {
	last := c.last
	c.last = nil
	wanted := primaryLinks(s)
	unchanged := last != nil && c.leads == s.Token && c.server.hasLinks(wanted)
	if unchanged {
		var cancel context.CancelFunc
		ctx, cancel = early(ctx)
		defer cancel()
	}
	state, err := c.carryOut(ctx, s)
	if err == nil {
		c.last = &state
		return state, nil
	}
	if !unchanged || !c.server.hasLinks(wanted) || !c.server.isBusy(err) {
		return state, err
	}
	if !isTimeout(err) {
		c.warnings.condition("the adapter cannot check the server, which goes on serving: " + err.Error())
	}
	c.last = last
	state = *last
	state.Busy = true
	return state, nil
}

// isBusy reports whether a query has failed although the server works. One that waits for its disk does not. One
// that answers with an error does, unless that shows it to be broken: the next primary might answer the same.
func (s *server) isBusy(err error) bool {
	if !s.isRunning() || s.isPaused() {
		return false
	}
	if isTimeout(err) {
		return s.isComputing()
	}
	_, answered := errors.AsType[*pgconn.PgError](err)
	return answered && !isBroken(err)
}

// stopServing carries out the step that locks clients out. That must succeed in time, or the supervisor kills the
// servers of all tenants (docs/internals/rules.md#r8). So it kills this one instead of failing.
func (c *controller) stopServing(ctx context.Context, s holder.Step) holder.CopyState {
	ctx, cancel := early(ctx)
	defer cancel()
	var state holder.CopyState
	err := c.server.lockOut(ctx)
	if err == nil {
		state, err = c.carryOut(ctx, s)
	}
	if err == nil {
		return state
	}
	if c.promoted {
		c.server.kill()
		c.warnings.event("killed the server, which did not stop serving in time: " + err.Error())
	}
	return holder.CopyState{Role: holder.RoleSealed}
}

// lockOut disconnects the clients, and keeps the replicas.
func (s *server) lockOut(ctx context.Context) error {
	switch {
	case !s.open:
		return nil
	case s.isPaused():
		return errPaused
	case !s.isRunning():
		s.kill() // its sessions
		return nil
	}
	l := s.links
	l.clients = false
	return s.link(ctx, l)
}

// carryOut gives the copy its role. Clients are locked out already, unless the step has Serve.
func (c *controller) carryOut(ctx context.Context, s holder.Step) (holder.CopyState, error) {
	isUp := c.server.isRunning() && c.server.missingFile() == ""
	isRefilled := c.server.postmaster == nil && c.job.isRunning()
	if !isUp && !isRefilled {
		if err := c.start(ctx, s); err != nil {
			return holder.CopyState{}, err
		}
	}
	if err := c.checkSessions(ctx, s); err != nil {
		return holder.CopyState{}, err
	}
	if err := c.audit(ctx, s); err != nil {
		return holder.CopyState{}, err
	}
	if s.Role == holder.RolePrimary && s.Promote && c.leads != s.Token {
		if err := c.promote(ctx, s); err != nil {
			return holder.CopyState{}, err
		}
	}
	switch {
	case s.Role == holder.RolePrimary && c.leads != 0 && c.leads == s.Token:
		return c.lead(ctx, s)
	case s.Role == holder.RoleReplica:
		return c.follow(ctx, s)
	}
	at, err := c.seal(ctx)
	if err != nil {
		return holder.CopyState{}, err
	}
	return c.report(holder.RoleSealed, at)
}

// start starts the server, if there is data. Only a copy that is no member may begin empty
// (docs/internals/rules.md#r6), or one that an operator has granted the chain.
func (c *controller) start(ctx context.Context, s holder.Step) error {
	c.interruptJob()
	if c.server.postmaster != nil && !c.server.isRunning() {
		c.crashes++
	}
	c.server.kill()
	c.follows = 0 // so that the step waits for the replay
	c.promoted = false
	c.leads = 0
	port, err := c.machine.port(ctx, c.server.home, s.Labels["port"])
	if err != nil {
		return err
	}
	c.server.port = port
	c.server.chain = s.Chain
	if err := c.server.install(); err != nil {
		return err
	}
	forced := s.Promote && s.From == nil
	if c.server.lacksData() && (forced || !s.Member) {
		if err := c.checkRoomToCreate(); err != nil && !forced {
			return err
		}
		if err := c.create(ctx); err != nil {
			return err
		}
	}
	if c.server.lacksData() {
		return nil
	}
	if name := c.server.missingFile(); name != "" {
		c.warnings.condition("the data lacks " + name + ", so the copy has no position until it is copied anew")
		return nil
	}
	return c.server.start(ctx, "")
}
