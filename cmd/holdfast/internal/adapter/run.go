package adapter

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Times of the loop.
const (
	askTimeout  = 2 * time.Second
	askAgain    = 100 * time.Millisecond // after an error
	stepTimeout = time.Minute            // if the step names none
	stopTimeout = 9 * time.Second        // the supervisor kills what is left after 10 s

	measureEvery = time.Second
)

// Node is the part of [client.Client] that an adapter uses.
type Node interface {
	Steps(ctx context.Context, node string, ask api.AdapterRequest, opts ...client.CallOption) (*api.Steps, error)
}

// loop passes the steps of a node to its copies.
type loop struct {
	cfg      Config
	database Database
	free     atomic.Pointer[uint64] // bytes on the volume; nil = unknown

	mu     sync.Mutex
	copies map[string]*slot // by id
}

// slot has the steps and results of one copy. Except for dir and working, loop.mu guards its fields.
type slot struct {
	dir     copyDir        // only the goroutine that works for the copy uses it
	working sync.WaitGroup // that goroutine
	state   api.CopyState
	newest  uint64             // the number of the last step that has arrived
	next    *order             // not yet begun
	cancel  context.CancelFunc // of the running step; nil = no goroutine works for the copy
}

// order is a step that has arrived.
type order struct {
	api.Step
	deadline time.Time
}

// Run asks a node for steps and carries them out, until ctx ends or another adapter has replaced this
// one. Then it stops all servers gracefully.
func Run(ctx context.Context, node Node, cfg Config, database Database) error {
	locked, err := lock(cfg.Dir)
	if err != nil {
		return err
	}
	defer locked.Close()
	held, err := list(cfg.Dir)
	if err != nil {
		return fmt.Errorf("cannot list the copies: %w", err)
	}
	l := &loop{cfg: cfg, database: database, copies: map[string]*slot{}}
	for _, r := range held {
		l.add(string(r.Chain), r.ID)
	}
	ctx, cancel := context.WithCancel(ctx)
	var measuring sync.WaitGroup
	defer measuring.Wait()
	defer cancel()
	measuring.Go(func() { l.measure(ctx) })
	err = l.poll(ctx, node)
	return errors.Join(err, l.stop())
}

// measure reads the free space until ctx ends. It runs beside poll, which a hanging volume must not hold up.
func (l *loop) measure(ctx context.Context) {
	for ctx.Err() == nil {
		l.free.Store(freeBytesOf(l.cfg.Dir))
		_ = sleep.For(ctx, measureEvery)
	}
}

// add lists a copy, unless it is known.
func (l *loop) add(chain, id string) *slot {
	if l.copies[id] == nil {
		l.copies[id] = &slot{
			dir:   copyDir{path: filepath.Join(l.cfg.Dir, id), database: l.database},
			state: api.CopyState{Chain: chain, ID: id},
		}
	}
	return l.copies[id]
}

func (l *loop) poll(ctx context.Context, node Node) error {
	process, failure := uuid.NewString(), ""
	sendsFreeBytes := true
	for ctx.Err() == nil {
		ask := l.request(process)
		if sendsFreeBytes {
			ask.FreeBytes = l.free.Load()
		}
		asking, cancel := context.WithTimeout(ctx, askTimeout)
		answer, err := node.Steps(asking, string(l.cfg.Node), ask)
		cancel()
		if err == nil {
			failure = ""
			l.take(answer.Steps)
			continue
		}
		problem, refused := errors.AsType[*api.Problem](err)
		if refused && problem.Code == api.StaleProcess {
			return errors.New("another adapter has taken over")
		}
		// Agents up to release 0.5.0 refuse the field. Such an agent starts this adapter if the program has been
		// replaced on disk, and the agent has not yet been restarted.
		if refused && problem.Code == api.Invalid && ask.FreeBytes != nil {
			sendsFreeBytes = false
			continue
		}
		if ctx.Err() == nil && err.Error() != failure {
			failure = err.Error()
			l.cfg.Logger.Warn("cannot ask for steps; trying again", "error", err)
		}
		_ = sleep.For(ctx, askAgain)
	}
	return nil
}

func (l *loop) request(process string) api.AdapterRequest {
	l.mu.Lock()
	defer l.mu.Unlock()
	ask := api.AdapterRequest{
		Process:  process,
		Copies:   make([]api.CopyState, 0, len(l.copies)),
		Features: []string{api.FeatureStop, api.FeatureSetAside},
	}
	for _, c := range l.copies {
		ask.Copies = append(ask.Copies, c.state)
	}
	return ask
}

// take starts the steps that are new, and forgets the dropped copies that have no step any more.
func (l *loop) take(steps []api.Step) {
	l.mu.Lock()
	defer l.mu.Unlock()
	named := make(map[string]bool, len(steps))
	for _, s := range steps {
		named[s.ID] = true
		if c := l.add(s.Chain, s.ID); s.Step != c.newest {
			l.offer(c, s)
		}
	}
	for id, c := range l.copies {
		if !named[id] && c.cancel == nil && holder.Role(c.state.Role) == holder.RoleDropped {
			delete(l.copies, id)
		}
	}
}

// offer makes s the next step of a copy. The node no longer waits for one that is still running.
func (l *loop) offer(c *slot, s api.Step) {
	timeout := stepTimeout
	if s.TimeoutMS > 0 {
		timeout = time.Duration(s.TimeoutMS) * time.Millisecond
	}
	c.newest = s.Step
	c.next = &order{Step: s, deadline: time.Now().Add(timeout)}
	if c.cancel != nil {
		c.cancel()
		return
	}
	c.cancel = func() {}
	c.working.Go(func() { l.work(c) })
}

// work carries out the steps of a copy until none is left.
func (l *loop) work(c *slot) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for c.next != nil {
		s := c.next
		ctx, cancel := context.WithDeadline(context.Background(), s.deadline)
		c.next = nil
		c.cancel = cancel

		l.mu.Unlock()
		state, err := c.dir.do(ctx, stepOf(s.Step))
		cancel()
		l.mu.Lock()

		c.state = report(s.Step, state, err)
		if err == nil && s.Aside != "" {
			l.addAside(s.Chain, s.Aside)
		}
	}
	c.cancel = nil
}

// addAside lists a copy that was set aside, unless there was nothing to move.
func (l *loop) addAside(chain, id string) {
	if !exists(filepath.Join(l.cfg.Dir, id, chainFile)) {
		return
	}
	c := l.add(chain, id)
	if holder.Role(c.state.Role) == holder.RoleDropped { // an earlier copy with that id
		c.state = api.CopyState{Chain: chain, ID: id}
	}
}

// stop ends all steps, and then all servers, each as soon as it can. They share stopTimeout, and a pause of the
// machine counts towards it.
func (l *loop) stop() error {
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	l.mu.Lock()
	count := len(l.copies)
	failures := make(chan error, count)
	for _, c := range l.copies {
		c.next = nil
		if c.cancel != nil {
			c.cancel()
		}
		chain := c.state.Chain
		go func() {
			c.working.Wait()
			err := c.dir.end(ctx)
			if err != nil {
				err = fmt.Errorf("cannot stop the copy of chain %s gracefully: %w", chain, err)
			}
			failures <- err
		}()
	}
	l.mu.Unlock()
	var all error
	for range count {
		all = errors.Join(all, <-failures)
	}
	return all
}

func stepOf(s api.Step) holder.Step {
	out := holder.Step{
		Replica:   holder.Replica{Chain: placement.ChainID(s.Chain), ID: s.ID},
		Role:      holder.Role(s.Role),
		Acks:      s.Acks,
		Labels:    s.Labels,
		Member:    s.Member,
		Members:   nodesOf(s.Members),
		Seal:      s.Seal,
		Token:     s.Token,
		Primary:   string(s.Primary),
		Promote:   s.Promote,
		Attach:    nodesOf(s.Attach),
		Successor: placement.NodeID(s.Successor),
		Serve:     s.Serve,
		Aside:     s.Aside,
	}
	if s.From != nil {
		out.From = &placement.Position{Token: s.From.Token, Offset: s.From.Offset}
	}
	return out
}

func nodesOf(names []string) []placement.NodeID {
	nodes := make([]placement.NodeID, len(names))
	for i, name := range names {
		nodes[i] = placement.NodeID(name)
	}
	return nodes
}

// report returns the result of a step as it is sent.
func report(s api.Step, state holder.CopyState, err error) api.CopyState {
	out := api.CopyState{Chain: s.Chain, ID: s.ID, Step: s.Step}
	out.FreeBytes = state.FreeBytes
	out.SizeBytes = state.SizeBytes
	out.Applied = state.Applied
	out.Progress = state.Progress
	out.Warning = state.Warning
	if err != nil {
		out.Error = api.NullString(err.Error())
		return out
	}
	out.Role = api.NullString(state.Role)
	out.Address = api.NullString(state.Address)
	out.Position = positionOf(state.Position)
	out.Unproven = positionOf(state.Unproven)
	out.Busy = state.Busy
	out.Confirmed = make(map[string]uint64, len(state.Confirmed))
	for node, offset := range state.Confirmed {
		out.Confirmed[string(node)] = offset
	}
	return out
}

func positionOf(p *placement.Position) *api.Position {
	if p == nil {
		return nil
	}
	return &api.Position{Token: p.Token, Offset: p.Offset}
}
