package datadir

import (
	"context"
	"fmt"
	"time"
)

// Volume serializes operations on a disk. Callers wait only until their context ends, so
// a disk that hangs blocks one goroutine, not one per call.
type Volume struct {
	name string // used in errors
	busy chan struct{}
}

// NewVolume returns a volume; name is used in its errors.
func NewVolume(name string) *Volume { return &Volume{name, make(chan struct{}, 1)} }

// Do waits for earlier operations and runs do. If ctx ends first, do may still run to
// completion.
func (v *Volume) Do(ctx context.Context, do func() error) error {
	select {
	case v.busy <- struct{}{}:
		return v.run(ctx, do)
	case <-ctx.Done():
		return v.timedOut(ctx)
	}
}

// Stop prevents further operations. It waits for a running one, but not longer than
// timeout.
func (v *Volume) Stop(timeout time.Duration) {
	select {
	case v.busy <- struct{}{}:
	case <-time.After(timeout):
	}
}

func (v *Volume) run(ctx context.Context, do func() error) error {
	result := make(chan error, 1)
	go func() { // ends with the operation; Stop waits for it
		err := do()
		<-v.busy
		result <- err
	}()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return v.timedOut(ctx)
	}
}

func (v *Volume) timedOut(ctx context.Context) error {
	return fmt.Errorf("%s does not respond: %w", v.name, ctx.Err())
}
