package postgres

import (
	"context"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
)

// failuresMax is after how many failed jobs in a row all steps fail, until one succeeds.
const failuresMax = 3

// job is work in the background. It holds the controller's mutex, except within [controller.unlocked].
type job struct {
	cancel context.CancelFunc
	done   chan struct{}
	err    error // may be read once done is closed
}

func (j *job) isRunning() bool { return j != nil && !isClosed(j.done) }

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
		if ctx.Err() != nil {
			return
		}
		if err := work(ctx); ctx.Err() == nil {
			j.err = err
		}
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

// stopFollowing ends the job, and forgets its result. The caller must not hold the mutex.
func (c *controller) stopFollowing() {
	if c.job != nil {
		c.job.cancel()
		<-c.job.done
	}
	c.job = nil
	c.failures = 0
	c.follows = 0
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
	if c.job != nil && !c.job.isRunning() {
		err := c.job.err
		c.job = nil
		if err == nil {
			c.failures = 0
			return nil
		}
		c.failure = err
		c.failures++
		return err
	}
	if c.failures >= failuresMax {
		return c.failure
	}
	return nil
}
