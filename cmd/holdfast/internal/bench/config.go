package bench

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
)

// Setup is the part of a configuration that all benchmarks have.
type Setup struct {
	Dir   string  // where the temporary directory is created; "" = the system's default
	Start Starter // required by benchmarks that start processes
	// Progress, if set, receives messages about what is being done.
	Progress func(format string, args ...any)
	// Observer, if set, checks the entries that the nodes in this process apply. Only tests set it.
	Observer Observer
}

// An Observer returns the OnApply hook for a node whose state view returns.
type Observer func(node string, view func() *fsm.View) func(index, term uint64, data []byte)

func (s Setup) progress(format string, args ...any) {
	if s.Progress != nil {
		s.Progress(format, args...)
	}
}

// directory creates the directory for everything that a benchmark writes.
func (s Setup) directory() (dir string, remove func(), err error) {
	dir, err = os.MkdirTemp(s.Dir, "holdfast-bench-")
	if err != nil {
		return "", nil, fmt.Errorf("making a temporary directory: %w", err)
	}
	return dir, func() { os.RemoveAll(dir) }, nil
}

// Config is the size of a benchmark.
type Config struct {
	Setup

	Chains  int           // in the state that Plan and State build
	Nodes   int           // in the same state, at least 4
	Goals   Goals         // of the same state
	Join    bool          // Plan also measures the plan after a node has joined
	Clients int           // of Write
	Size    int64         // bytes that Copy copies
	Length  time.Duration // of each measurement without a fixed amount of work
}

// Bounds of a Config.
const (
	ChainsMax  = 10_000_000
	NodesMax   = 10_000
	ClientsMax = 10_000
	SizeMax    = 64 << 30
	LengthMax  = 10 * time.Minute
)

// nodesMin leaves one more node than copies, so that a lost copy can be replaced.
const nodesMin = copies + 1

// DefaultConfig returns the sizes to which the limits apply.
func DefaultConfig() Config {
	return Config{Chains: 1_000_000, Nodes: 1_000, Clients: 256, Size: 1 << 30, Length: 5 * time.Second}
}

// Validate returns an error for the first field that is out of range. It begins with the name
// of the command-line flag.
func (c Config) Validate() error {
	for _, f := range []struct {
		name       string
		v, at, end int64
	}{
		{"chains", int64(c.Chains), 1, ChainsMax},
		{"nodes", int64(c.Nodes), nodesMin, NodesMax},
		{"clients", int64(c.Clients), 1, ClientsMax},
		{"size", c.Size, 1, SizeMax},
	} {
		if f.v < f.at || f.v > f.end {
			return fmt.Errorf("%s: %d is not within %d..%d", f.name, f.v, f.at, f.end)
		}
	}
	if c.Length <= 0 || c.Length > LengthMax {
		return fmt.Errorf("seconds: must be above 0 and at most %v", LengthMax.Seconds())
	}
	return nil
}

// rounds is how often things that are compared take turns, so that a change in the speed of
// the machine affects all of them.
const rounds = 2

// inTurn runs all measurements for the given length, in short turns.
func inTurn(ctx context.Context, length time.Duration, rivals ...func(context.Context, time.Duration) error) error {
	for range rounds {
		for _, measure := range rivals {
			if err := measure(ctx, length/rounds); err != nil {
				return err
			}
		}
	}
	return nil
}
