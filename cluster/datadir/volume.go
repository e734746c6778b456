package datadir

import (
	"context"
	"fmt"
	"time"
)

// Volume serializes operations on a disk. Callers wait only until their context ends, so
// a disk that hangs blocks one goroutine, not one per call.
type Volume struct {
	name      string // used in errors
	semaphore chan struct{}
}

// NewVolume returns a volume; name is used in its errors.
func NewVolume(name string) *Volume { return &Volume{name, make(chan struct{}, 1)} }

// Do runs an operation after the earlier ones have ended. If ctx ends first, Do returns an error, but the
// operation may still complete.
func (v *Volume) Do(ctx context.Context, do func() error) error {
	select {
	case v.semaphore <- struct{}{}:
		return v.run(ctx, do)
	case <-ctx.Done():
		return v.timeoutError(ctx)
	}
}

// Stop prevents further operations. It waits for a running one, but not longer than
// timeout.
func (v *Volume) Stop(timeout time.Duration) {
	select {
	case v.semaphore <- struct{}{}:
	case <-time.After(timeout):
	}
}

func (v *Volume) run(ctx context.Context, do func() error) error {
	result := make(chan error, 1)
	go func() { // ends with the operation; Stop waits for it
		err := do()
		<-v.semaphore
		result <- err
	}()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return v.timeoutError(ctx)
	}
}

func (v *Volume) timeoutError(ctx context.Context) error {
	return fmt.Errorf("%s does not respond: %w", v.name, ctx.Err())
}
