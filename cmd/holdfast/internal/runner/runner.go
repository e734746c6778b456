package runner

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/worker"
)

// The variables that tell a process what it owns.
const (
	chainVariable     = "HOLDFAST_CHAIN"
	keyVariable       = "HOLDFAST_KEY"
	tokenVariable     = "HOLDFAST_OWNER_TOKEN"
	portVariable      = "HOLDFAST_PORT"
	usualPortVariable = "PORT" // the same, as many servers expect it
)

const (
	// adminTimeout limits a request for a probe or the metrics, and the wait for the next one.
	adminTimeout = 30 * time.Second
	// releaseTimeout is how long the worker may try to release its chains after all was killed.
	releaseTimeout = time.Second
)

// Config describes what to run. The fields up to Log are required.
type Config struct {
	Worker         worker.Config  // without Own and Logger
	Cluster        *client.Client // gets the reports of processes that hang
	Command        []string       // a program and its arguments
	Environ        []string       // of the processes; the access token is removed
	Stdout, Stderr *os.File       // of the processes
	Log            io.Writer      // gets a line for each start and end, from any goroutine; must not block
	Admin          string         // host:port at which to serve the probes and the metrics
	TermAlone      bool           // SIGTERM goes to the process that was started, and not to its process group

	// Listener gets the requests for all chains. Each process then has a port, and must listen on it within
	// StartTimeout. Run closes the listener.
	Listener     net.Listener
	StartTimeout time.Duration
	Idle         time.Duration // after which a chain on demand without requests is stopped; 0 = never
}

// Runner is a worker that runs a command for each of its chains.
type Runner struct {
	cfg     Config
	service *service
	worker  *worker.Worker
}

// New checks the system, the command and the worker's configuration. It starts nothing.
func New(cfg Config) (*Runner, error) {
	if err := supported(); err != nil {
		return nil, err
	}
	path, err := exec.LookPath(cfg.Command[0])
	if err != nil {
		for errors.Unwrap(err) != nil { // the others repeat the name
			err = errors.Unwrap(err)
		}
		return nil, fmt.Errorf("cannot run %q: %w", cfg.Command[0], err)
	}
	removed := []string{"HOLDFAST_TOKEN", chainVariable, keyVariable, tokenVariable}
	if cfg.Listener != nil {
		removed = append(removed, portVariable, usualPortVariable)
	}
	cfg.Environ = slices.DeleteFunc(slices.Clone(cfg.Environ), func(kv string) bool {
		name, _, _ := strings.Cut(kv, "=")
		return slices.Contains(removed, name)
	})
	s := newService(append([]string{path}, cfg.Command...), &journal{cfg.Log})
	cfg.Worker.Own, cfg.Worker.Logger = s.own, slog.New(handler{journal: s.log})
	cfg.Worker.LongStop = true
	cfg.Worker.ReportsStarts = true
	w, err := worker.New(cfg.Worker)
	if err != nil {
		return nil, errors.New(strings.TrimPrefix(err.Error(), "worker: ")) // it begins with the name of the field
	}
	s.lease = w
	s.worker = w
	s.termAlone = cfg.TermAlone
	if cfg.Listener != nil {
		s.front = newFront(cfg, w, s.log)
	} else {
		s.address = cfg.Worker.Address
		_, port, _ := net.SplitHostPort(s.address)
		s.monitor.port, _ = strconv.Atoi(port) // 0 without an address
	}
	s.monitor.outputs = []*os.File{cfg.Stdout, cfg.Stderr}
	s.monitor.tell = func(ctx context.Context, why string) error {
		_, err := cfg.Cluster.ReportUnreachable(ctx, cfg.Worker.Pool, string(w.Node()), why)
		return err
	}
	return &Runner{cfg, s, w}, nil
}

// Run works until ctx ends, and then hands all chains over. When now is closed, it kills the processes
// instead. It returns when none is left, with an error if it had to kill one. The program must have no
// other children that it waits for.
func (r *Runner) Run(ctx context.Context, now <-chan struct{}) (err error) {
	s := r.service
	if s.front != nil {
		defer s.front.serve(r.cfg.Listener)() // until the worker has ended: callers get 421, and ask again
		s.log.printf("passing requests on from %s; the address of this worker is %s",
			r.cfg.Listener.Addr(), r.cfg.Worker.Address)
	}
	if r.cfg.Admin != "" {
		closeAdmin, err := r.serveAdmin()
		if err != nil {
			return err
		}
		defer closeAdmin()
	}
	if s.trees, err = openTrees(r.cfg); err != nil {
		return err
	}
	var parts sync.WaitGroup
	defer parts.Wait()
	defer s.trees.killAll()
	parts.Go(s.extend)
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	s.stopping = ctx.Done()
	parts.Go(func() { s.monitor.run(ctx) })
	ended := make(chan error, 1)
	parts.Go(func() { ended <- r.worker.Run(ctx) })
	select {
	case err = <-ended:
		return errors.Join(err, r.killedAtStop())
	case <-now:
		s.trees.killAll()
		err = errors.New("killed all processes at the second signal")
	case <-s.trees.gone:
		err = fmt.Errorf("killed all processes, because the child that guards them has ended (%s)", s.trees.status)
	}
	stop()
	defer time.AfterFunc(releaseTimeout, r.worker.Abort).Stop()
	return errors.Join(err, <-ended)
}

// killedAtStop returns an error if a process had no time to finish when the worker stopped.
func (r *Runner) killedAtStop() error {
	n := r.service.killed.Load()
	if n == 0 {
		return nil
	}
	return fmt.Errorf("killed %d of the processes before they had ended: after SIGTERM they have "+
		"handover_timeout (%v), unless the lease ends first", n, r.worker.StopTimeout())
}

// serveAdmin serves the probes and the metrics until stop is called.
func (r *Runner) serveAdmin() (stop func(), err error) {
	listener, err := net.Listen("tcp", r.cfg.Admin)
	if err != nil {
		return nil, fmt.Errorf("%w; choose another address with --admin", err)
	}
	log := r.service.log
	server := &http.Server{
		Handler: r.worker.Handler(), ReadTimeout: adminTimeout, WriteTimeout: adminTimeout,
		ErrorLog: slog.NewLogLogger(handler{journal: log}, slog.LevelWarn),
	}
	log.printf("serving /readyz, /livez and /metrics on http://%s", listener.Addr())
	var serving sync.WaitGroup
	serving.Go(func() {
		if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			log.printf("no longer serving /readyz, /livez and /metrics: %v", err)
		}
	})
	return func() {
		server.Close()
		serving.Wait()
	}, nil
}
