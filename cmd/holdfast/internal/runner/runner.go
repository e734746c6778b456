package runner

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/worker"
)

// The variables that tell a process what it owns.
const (
	chainVariable = "HOLDFAST_CHAIN"
	keyVariable   = "HOLDFAST_KEY"
	tokenVariable = "HOLDFAST_OWNER_TOKEN"
)

// Times of a stop.
const (
	// stopTimeout is what a worker gives its service. It would wait for a longer promise, though.
	stopTimeout = 5 * time.Second
	// releaseTimeout is how long the worker may try to release its chains after all was killed.
	releaseTimeout = time.Second
)

// Config describes what to run. All fields are required.
type Config struct {
	Worker         worker.Config // without Own and Logger
	Command        []string      // a program and its arguments
	Environ        []string      // of the processes; the access token is removed
	Stdout, Stderr *os.File      // of the processes
	Log            io.Writer     // gets a line for each start and end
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
	cfg.Environ = slices.DeleteFunc(slices.Clone(cfg.Environ), func(kv string) bool {
		name, _, _ := strings.Cut(kv, "=")
		return slices.Contains([]string{"HOLDFAST_TOKEN", chainVariable, keyVariable, tokenVariable}, name)
	})
	s := newService(append([]string{path}, cfg.Command...), newJournal())
	cfg.Worker.Own, cfg.Worker.Logger = s.own, slog.New(handler{journal: s.log})
	w, err := worker.New(cfg.Worker)
	if err != nil {
		return nil, errors.New(strings.TrimPrefix(err.Error(), "worker: ")) // it begins with the name of the field
	}
	s.lease = w
	return &Runner{cfg, s, w}, nil
}

// Run works until ctx ends, and then hands all chains over. When now is closed, it kills the processes
// instead. It returns when none is left. The program must have no other children that it waits for.
func (r *Runner) Run(ctx context.Context, now <-chan struct{}) (err error) {
	s := r.service
	go s.log.write(r.cfg.Log)
	defer s.log.close()
	if s.trees, err = openTrees(r.cfg); err != nil {
		return err
	}
	var parts sync.WaitGroup
	defer parts.Wait()
	defer s.trees.killAll()
	parts.Go(s.extend)
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(stopTimeout, func() { close(s.late) }) })()
	ended := make(chan error, 1)
	parts.Go(func() { ended <- r.worker.Run(ctx) })
	select {
	case err = <-ended:
		return err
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
