package postgres

import (
	"context"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/sys/chans"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
)

// failuresMax is after how many failed jobs in a row all steps fail, until one succeeds.
const failuresMax = 3

// job is work in the background. It holds the controller's mutex, except within [controller.unlocked].
type job struct {
	cancel context.CancelFunc
	done   chan struct{}

	// These may be read once done is closed.
	err       error
	cancelled bool
}

func (j *job) isRunning() bool { return j != nil && !chans.Closed(j.done) }

// startJob starts work, which begins when the step has ended. No job may run.
func (c *controller) startJob(work func(context.Context) error) {
	ctx, cancel := context.WithCancel(context.Background())
	j := &job{cancel: cancel, done: make(chan struct{})}
	c.job = j
	go func() {
		defer close(j.done)
		defer cancel()
		c.mu.Lock()
		defer c.mu.Unlock()
		if ctx.Err() == nil {
			j.err = work(ctx)
		}
		j.cancelled = ctx.Err() != nil
	}()
}

// unlocked lets steps run while the job waits. It fails if the job has been cancelled meanwhile.
func (c *controller) unlocked(ctx context.Context, wait func() error) error {
	c.mu.Unlock()
	err := wait()
	c.mu.Lock()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return err
}

// pause makes the job wait.
func (c *controller) pause(ctx context.Context, d time.Duration) error {
	return c.unlocked(ctx, func() error { return sleep.For(ctx, d) })
}

// stopFollowing ends the job. Its failures still count, because the node seals a replica after each step that has
// failed. The caller must not hold the mutex.
func (c *controller) stopFollowing() {
	if c.job != nil {
		c.job.cancel()
		<-c.job.done
	}
	_ = c.collectJob() // if it matters, the next step of a replica returns it
	c.follows = 0
}

// sparesJob reports whether a step would only cancel the next attempt of a job that keeps failing. That is the seal
// which follows each failed step. No failover waits for it while the token lasts, so it fails like the others.
func (c *controller) sparesJob(s holder.Step) bool {
	isRetrying := c.failures >= failuresMax && c.job.isRunning()
	return isRetrying && s.Role == holder.RoleSealed && s.Seal < c.follows && slices.Contains(s.Members, c.machine.Node)
}

// interruptJob ends the job before a step restarts the server. The caller holds the mutex.
func (c *controller) interruptJob() {
	if c.job.isRunning() {
		c.job.cancel()
		c.mu.Unlock()
		<-c.job.done
		c.mu.Lock()
	}
}

// collectJob takes the result of a job that has ended, and returns the error for the step. That is a new failure,
// or the last of several in a row: a backup that always fails must not look like one that advances.
func (c *controller) collectJob() error {
	if j := c.job; j != nil && !j.isRunning() {
		c.job = nil
		switch {
		case j.cancelled:
		case j.err == nil:
			c.failures = 0
		default:
			c.failure = j.err
			c.failures++
			return j.err
		}
	}
	if c.failures >= failuresMax {
		return c.failure
	}
	return nil
}
