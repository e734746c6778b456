package worker

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/keeper"
	"github.com/holdfast-cluster/holdfast/internal/sys/chans"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Status is what a worker knows of itself. The package comment says when it is ready.
type Status struct {
	Live bool // Run has not returned, whatever the servers do
	// Ready says that a rollout may go on: the worker has joined, has proved itself, and its service does not
	// fail. An outage of the servers does not end it, but their refusal does. The servers are told only what
	// [Worker.SetNotReady] says.
	Ready bool
	Why   string // it is not ready; "" if it is

	Node  placement.NodeID // as [Worker.Node] returns it
	Lease time.Duration    // what is left of it; 0 if it has none

	Owned   int // chains
	Running int // of these, those whose work runs
	Failing int // chains that have failed here lately, and have not run steadily since

	Starts, Failures uint64 // of the work for a chain, since New
	LastFailure      string // the chain and the error
}

// Status returns the present state. It asks no server, and takes time in proportion to the worker's chains.
func (w *Worker) Status() Status {
	s := Status{Live: w.life.Err() == nil, Node: w.Node()}
	s.Owned, s.Lease = w.keeper.Holdings()
	s.Why = w.session.record.judge(&s)
	refused := w.session.servers.refusals.Err(0)
	switch said := w.session.whyNotReady(); {
	case !s.Live:
		s.Why = "it has stopped"
	case chans.Closed(w.session.stopping):
		s.Why = "it is stopping"
	case refused != nil:
		s.Why = refused.Error()
	case !w.session.joined.Load():
		s.Why = fmt.Sprintf("it has not joined pool %s yet", w.session.pool)
	case said != "":
		s.Why = said
	}
	s.Ready = s.Why == ""
	return s
}

// ReportStart tells [Worker.Status] that the work for a chain begins; see Config.ReportsStarts. Call ended when
// that work is over: with the error if it has failed, with [ErrIdle] if it is done, and with nil if it was asked
// to stop. Only the first call counts.
func (w *Worker) ReportStart(chain placement.ChainID) (ended func(error)) {
	x := w.session.record.start(chain)
	return func(err error) { w.session.record.end(x, err) }
}

// reporting returns a service that does the same as own, and reports each call as a start.
func (w *Worker) reporting(own holder.Own) holder.Own {
	return func(ctx context.Context, o Ownership) error {
		x := w.session.record.start(o.Chain)
		ended := func(err error) { w.session.record.end(x, err) }
		defer context.AfterFunc(ctx, func() { ended(nil) })() // a call that hangs does no work
		err := own(ctx, o)
		switch _, owned := w.Owned(o.Chain); {
		case !owned || chans.Closed(o.Yield):
			ended(nil)
		case o.Key != "":
			lasted := w.session.record.now() - x.began
			ended(&keeper.Attempt{Err: cmp.Or(err, keeper.ErrUnasked), Worked: lasted >= steadyAfter, Lasted: lasted})
		default:
			ended(cmp.Or(err, keeper.ErrUnasked))
		}
		return err
	}
}

// Handler serves [Worker.Status] at /readyz and /livez, as 200 or 503 with a line that says why, and at
// /metrics in the text format of Prometheus. It asks for no token, and shows the errors of the service.
func (w *Worker) Handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /livez", func(out http.ResponseWriter, _ *http.Request) {
		if s := w.Status(); s.Live {
			fmt.Fprintln(out, "live:", s.summary())
		} else {
			http.Error(out, "not live: "+s.Why, http.StatusServiceUnavailable)
		}
	})
	mux.HandleFunc("GET /readyz", func(out http.ResponseWriter, _ *http.Request) {
		if s := w.Status(); s.Ready {
			fmt.Fprintln(out, "ready:", s.summary())
		} else {
			http.Error(out, "not ready: "+s.Why+"\n"+s.summary(), http.StatusServiceUnavailable)
		}
	})
	mux.HandleFunc("GET /metrics", w.serveMetrics)
	return mux
}

func (s *Status) summary() string {
	text := fmt.Sprintf("%d owned, %d running, %d failing", s.Owned, s.Running, s.Failing)
	if s.Lease == 0 {
		text += "; it has no lease from the servers"
	}
	return text
}

func (w *Worker) serveMetrics(out http.ResponseWriter, _ *http.Request) {
	out.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
	write := func(kind, name string, value float64, help string) {
		name = "holdfast_worker_" + name
		fmt.Fprintf(out, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, kind)
		fmt.Fprintf(out, "%s{pool=%q} %s\n", name, w.session.pool, strconv.FormatFloat(value, 'f', -1, 64))
	}
	s := w.Status()
	write("gauge", "ready", oneIf(s.Ready), "1 if /readyz answers 200.")
	write("gauge", "session", oneIf(s.Node != ""), "1 if the worker has a session.")
	write("gauge", "lease_seconds", s.Lease.Seconds(), "What is left of the lease.")
	write("gauge", "chains_owned", float64(s.Owned), "Chains that the worker owns.")
	write("gauge", "chains_running", float64(s.Running), "Chains whose process, or call of Own, runs.")
	write("gauge", "chains_failing", float64(s.Failing), "Chains that have failed lately, and not run steadily since.")
	write("counter", "starts_total", float64(s.Starts), "Starts of a process, or calls of Own.")
	write("counter", "failures_total", float64(s.Failures), "Processes, or calls of Own, that have failed.")
}

func oneIf(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
