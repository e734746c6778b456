package runner

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/keeper"
	"github.com/holdfast-cluster/holdfast/internal/sys/chans"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
	"github.com/holdfast-cluster/holdfast/worker"
)

// Times of the stop of a process that gets requests.
const (
	// cutAfter is how long a process has after SIGTERM to end its streams. Many servers would wait for them.
	cutAfter = time.Second
	// noticeMax is how long callers have to hear of a hand-over. It is half of the time for which package route
	// then keeps away the requests that cannot be repeated.
	noticeMax = 500 * time.Millisecond
)

// process is one run of the command for a chain.
type process struct {
	*service
	tree    *running
	gate    *gate    // nil without a listener
	backend *backend // nil without a listener
	// started frees the process's place in service.starting. It may be called often.
	started func()
	up      func() // see service.once
	// working tells the worker that the process does its work, and returns the function for the end of that.
	working func() func(error)
}

// ending says how and why a process has ended.
type ending struct {
	report
	verdict
	asked  bool          // to give the chain back
	worked bool          // it has listened; without a listener, it has run steadily or ended well
	lasted time.Duration // from its start
}

// verdict is what the requests and the port of a process have shown.
type verdict struct {
	unused bool  // it was stopped, because no request came
	late   bool  // it was stopped, because it did not listen in time
	deaf   error // why it did not listen, if it is late or never has
}

// idle reports whether a process that was not asked has ended because its chain is not needed.
func (e ending) idle(o holder.Ownership) bool { return e.unused || (e.Success && o.Key != "") }

// outcome returns what the end means to [worker.Worker.ReportStart].
func (e ending) outcome(o holder.Ownership) error {
	switch {
	case e.asked || e.Overdue:
		return nil
	case e.idle(o):
		return worker.ErrIdle
	case !e.Success && o.Key != "":
		return &keeper.Attempt{Err: errors.New(e.Status), Worked: e.worked, Lasted: e.lasted}
	case !e.Success:
		return errors.New(e.Status)
	}
	return nil
}

// once runs the command until its tree is gone. g is nil without a listener. It calls up when the process
// listens, or without a listener when it runs.
func (s *service) once(ctx context.Context, o holder.Ownership, g *gate, up func()) (last ending) {
	p := &process{service: s, gate: g, up: up, started: sync.OnceFunc(func() { <-s.starting })}
	defer p.started()
	p.working = sync.OnceValue(func() func(error) { return s.worker.ReportStart(o.Chain) })
	defer func() { p.working()(last.outcome(o)) }()
	token := strconv.FormatUint(o.Token, 10)
	environ := []string{chainVariable + "=" + string(o.Chain), keyVariable + "=" + o.Key, tokenVariable + "=" + token}
	if g != nil {
		b, err := newBackend(s.log)
		if err != nil {
			return ending{report: report{Status: "cannot start: " + err.Error()}}
		}
		defer b.close()
		p.backend = b
		port := strconv.Itoa(b.port)
		environ = append(environ, portVariable+"="+port, usualPortVariable+"="+port)
	}
	p.tree = s.trees.start(o, s.command, environ, s.deadline(o))
	began := s.now()
	last = p.await(ctx)
	last.lasted = s.now() - began
	if g != nil {
		last.worked = p.backend.found.Load() != nil
	} else {
		last.worked = last.Success || last.lasted >= steadyAfter
	}
	switch {
	case last.asked:
	case last.late:
		last.Success = false
		last.Status = last.deaf.Error()
	case last.deaf != nil:
		last.Success = false
		last.Status += "; " + last.deaf.Error()
	}
	return last
}

// await returns when the tree is gone.
func (p *process) await(ctx context.Context) (last ending) {
	alive, ended := context.WithCancel(ctx)
	var attending sync.WaitGroup
	var found verdict
	defer func() {
		ended()
		attending.Wait()
		last.verdict = found
	}()
	o := p.tree.Ownership
	var stopping <-chan struct{} // set after the yield
	var late <-chan time.Time
	for yield, over := o.Yield, ctx.Done(); ; {
		select {
		case first := <-p.tree.reports:
			if first.PID == 0 {
				last.report = first
				last.asked = last.asked || chans.Closed(o.Yield)
				return last
			}
			attending.Go(func() { found = p.attend(alive, first) })
		case <-yield:
			yield = nil
			stopping = p.stopping
		case <-over:
			yield = nil
			over = nil
			last.asked = true
			p.kill()
		case <-stopping: // the worker would wait for a promise, which may be longer
			stopping = nil
			late = time.After(p.worker.StopTimeout())
		case <-late:
			p.kill()
		case <-p.trees.gone:
			return ending{report: report{Status: "killed"}, asked: true}
		}
	}
}

// attend looks after a command that runs, and stops it when that is due. ctx ends with its tree, or its ownership.
func (p *process) attend(ctx context.Context, first report) verdict {
	o := p.tree.Ownership
	p.log.printf("%s: started with token %d (pid %d)", o.Chain, o.Token, first.PID)
	defer p.monitor.add(o.Chain, o.Key, first, p.backend)()
	if p.gate == nil {
		p.started()
		p.up()
		p.working()
		select {
		case <-o.Yield:
			p.handOverDirect(ctx)
		case <-ctx.Done():
		}
		return verdict{}
	}
	v := p.serve(ctx, first)
	switch {
	case ctx.Err() != nil:
	case v.unused:
		p.retire(ctx, fmt.Sprintf("no request for %v", p.gate.idle))
	case v.late:
		p.retire(ctx, v.deaf.Error())
	default:
		p.handOver(ctx)
	}
	return v
}

// serve lets requests through while the process listens. It returns when the process has ended, or must stop.
func (p *process) serve(ctx context.Context, first report) verdict {
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()
	watching.Go(func() {
		select {
		case <-p.gate.Yield:
			cancel()
		case <-ctx.Done():
		}
	})
	starting, listens := context.WithCancel(ctx)
	defer listens()
	watching.Go(func() {
		p.awaitIdleProcessor(starting)
		p.started()
	})
	for never := true; ; never = false {
		lost, err := p.backend.await(ctx, first, p.front.startTimeout)
		switch {
		case err == nil:
		case ctx.Err() == nil:
			return verdict{late: true, deaf: err}
		case never:
			return verdict{deaf: err}
		default:
			return verdict{}
		}
		listens()
		p.up()
		p.working()
		p.log.printf("%s: listens on port %d", p.gate.Chain, p.backend.port)
		if p.gate.admit(ctx, p.backend, lost) {
			return verdict{unused: true}
		}
	}
}

// handOver lets the open requests finish, and stops the process. That keeps a fifth of the time for itself.
func (p *process) handOver(ctx context.Context) {
	limit := p.worker.StopTimeout() * 4 / 5
	open := p.gate.drain(ctx, limit)
	if ctx.Err() != nil {
		return
	}
	if open > 0 {
		p.log.printf("%s: %d requests have not finished within %v", p.gate.Chain, open, limit)
	}
	p.terminate("handing over")
	if sleep.For(ctx, cutAfter) == nil {
		p.gate.cutStreams()
	}
}

// handOverDirect stops a process that has no gate. If callers connect to it, they get time to turn away first: a
// server that is stopping may drop a request without saying that it has not processed it.
func (p *process) handOverDirect(ctx context.Context) {
	notice := min(noticeMax, p.worker.StopTimeout()/10)
	if p.address != "" && sleep.For(ctx, notice) != nil {
		return
	}
	p.terminate("handing over")
}

// retire stops a process that gets no requests, while the worker keeps its chain. The process may be saving what
// it has confirmed, so a request that waits does not shorten its time.
func (p *process) retire(ctx context.Context, why string) {
	p.terminate(why)
	if sleep.For(ctx, p.worker.StopTimeout()) == nil {
		p.kill()
	}
}

func (p *process) terminate(why string) {
	if p.backend != nil {
		p.backend.transport.CloseIdleConnections() // some servers wait for them
	}
	p.trees.send(order{Tree: p.tree.id, Term: true, Alone: p.termAlone})
	p.log.printf("%s: %s; sent SIGTERM", p.tree.Chain, why)
}

func (p *process) kill() { p.trees.send(order{Tree: p.tree.id, Kill: true}) }
