package conflict

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
)

const (
	// triesMax is also how many commands can run at once without any of them failing, because a try
	// fails only if that of another has succeeded.
	triesMax = 100
	// pauseMax limits the random pause, which keeps the losers from meeting again.
	pauseMax = 50 * time.Millisecond
)

// Retry calls change until it no longer fails with [api.StaleGeneration], at most 100 times. change
// must read anew each time.
func Retry(ctx context.Context, change func() error) error {
	for try := 1; ; try++ {
		err := change()
		problem, ok := errors.AsType[*api.Problem](err)
		if !ok || problem.Code != api.StaleGeneration {
			return err
		}
		if try == triesMax {
			return fmt.Errorf("nothing was changed, because other changes came first %d times: %w", try, err)
		}
		if err := sleep.For(ctx, rand.N(pauseMax)); err != nil {
			return err
		}
	}
}

// IfUnchanged returns the precondition that what was read with this ETag has not changed since. There
// is none if the ETag is no generation, as from a server that is too old to check it.
func IfUnchanged(etag string) []client.CallOption {
	generation, err := strconv.ParseUint(etag, 10, 64)
	if err != nil {
		return nil
	}
	return []client.CallOption{client.IfGeneration(generation)}
}
