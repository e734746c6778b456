package kit

import (
	"io"
	"net/http"
	"strings"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/bench"
)

// ChildEnviron returns the environment without the settings of a single agent.
func (p *Program) ChildEnviron() []string {
	var kept []string
	for _, kv := range p.Environ {
		if !strings.HasPrefix(kv, "HOLDFAST_") {
			kept = append(kept, kv)
		}
	}
	return kept
}

// Program is what commands use of their process. Tests replace it.
type Program struct {
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	Environ        []string        // KEY=value
	Now            <-chan struct{} // closed by the second interrupt: stop at once
	Executable     func() (string, error)
	Hostname       func() (string, error)
	// AbortOnPanic, if set, makes a panic end the process by SIGABRT. Go's own exit code is that of
	// an invalid setting, after which a supervisor does not restart a node.
	AbortOnPanic func()
	// CatchBrokenPipe, if set, keeps a write to an output without a reader from ending the process.
	CatchBrokenPipe func()
	// Network, if set, changes how commands reach a cluster.
	Network func(*http.Transport)
	// Observer, if set, checks the nodes that a benchmark runs in this process.
	Observer bench.Observer
	// Version is what the linker has set, or "". Commands use [Program.BuildVersion].
	Version string
}

// Env returns the value of an environment variable, and whether it is set and not empty.
func (p *Program) Env(name string) (string, bool) {
	for _, kv := range p.Environ {
		if value, ok := strings.CutPrefix(kv, name+"="); ok {
			return value, value != ""
		}
	}
	return "", false
}
