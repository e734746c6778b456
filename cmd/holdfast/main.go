package main

import (
	"context"
	"io"
	"net/http"
	"os"
	"os/signal"
	"runtime/debug"
	"strings"
	"syscall"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/bench"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/runner"
	"github.com/holdfast-cluster/holdfast/internal/text/plaintext"
)

// version is set by the linker; use [buildVersion].
var version string

func main() {
	runner.Child()
	ctx, now, stop := interrupts(context.Background())
	p := &program{
		stdin: os.Stdin, stdout: os.Stdout, stderr: os.Stderr,
		environ: os.Environ(), now: now, executable: os.Executable, hostname: os.Hostname,
		abortOnPanic: func() { debug.SetTraceback("crash") },
	}
	code := p.run(ctx, os.Args[1:])
	stop()
	os.Exit(code)
}

// program is what commands use of their process. Tests replace it.
type program struct {
	stdin          io.Reader
	stdout, stderr io.Writer
	environ        []string        // KEY=value
	now            <-chan struct{} // closed by the second interrupt: stop at once
	executable     func() (string, error)
	hostname       func() (string, error)
	// abortOnPanic, if set, makes a panic end the process by SIGABRT. Go's own exit code is that of
	// an invalid setting, after which a supervisor does not restart a node.
	abortOnPanic func()
	// network, if set, changes how commands reach a cluster.
	network func(*http.Transport)
	// observer, if set, checks the nodes that a benchmark runs in this process.
	observer bench.Observer
}

// run executes one command line and returns its exit code.
func (p *program) run(ctx context.Context, args []string) int {
	// Whatever a server or a file says must not control the terminal.
	p.stdout, p.stderr = plaintext.Writer{Raw: plaintext.Raw(p.stdout)}, plaintext.Writer{Raw: plaintext.Raw(p.stderr)}
	root := p.rootCommand()
	root.SetArgs(args)
	root.SetIn(p.stdin)
	root.SetOut(versionWriter{p.stdout})
	root.SetErr(p.stderr)
	return p.exit(root.ExecuteContext(ctx))
}

// env returns the value of an environment variable, and whether it is set and not empty.
func (p *program) env(name string) (string, bool) {
	for _, kv := range p.environ {
		if value, ok := strings.CutPrefix(kv, name+"="); ok {
			return value, value != ""
		}
	}
	return "", false
}

// interrupts returns a context that the first interrupt cancels, and a channel that the
// second one closes. stop restores the default handling of signals.
func interrupts(parent context.Context) (ctx context.Context, now <-chan struct{}, stop func()) {
	ctx, cancel := context.WithCancel(parent)
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	if !signal.Ignored(syscall.SIGHUP) { // as under nohup
		signal.Notify(signals, syscall.SIGHUP) // a closed terminal must not leave temporary files
	}
	second, ended, done := make(chan struct{}), make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		for count := range 2 {
			select {
			case <-signals:
			case <-ended:
				return
			}
			if cancel(); count == 1 {
				close(second)
			}
		}
	}()
	return ctx, second, func() {
		signal.Stop(signals)
		close(ended)
		<-done
		cancel()
	}
}
