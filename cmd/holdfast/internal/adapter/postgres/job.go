package postgres

import "context"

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

// stopFollowing ends the job, and forgets its result. The caller must not hold the mutex.
func (c *controller) stopFollowing() {
	if c.job != nil {
		c.job.cancel()
		<-c.job.done
	}
	c.job = nil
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

// takeFailure returns the error of a job that has ended, once.
func (c *controller) takeFailure() error {
	if c.job == nil || c.job.isRunning() {
		return nil
	}
	err := c.job.err
	c.job = nil
	return err
}
