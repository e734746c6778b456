package cli

import (
	"context"
	"os"
	"os/signal"
	"runtime/debug"
	"syscall"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/runner"
	"github.com/holdfast-cluster/holdfast/internal/text/plaintext"
)

// Main runs the command line of this process, and exits. version is what the linker has set, or "".
func Main(version string) {
	runner.Child()
	ctx, now, stop := interrupts(context.Background())
	p := &kit.Program{
		Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr,
		Environ: os.Environ(), Now: now, Executable: os.Executable, Hostname: os.Hostname,
		AbortOnPanic: func() { debug.SetTraceback("crash") },
		Version:      version,
		// Children would inherit an ignored signal, but get the default handling of a caught one.
		CatchBrokenPipe: func() { signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) },
	}
	code := run(ctx, p, os.Args[1:])
	stop()
	os.Exit(code)
}

// run executes one command line and returns its exit code.
func run(ctx context.Context, p *kit.Program, args []string) int {
	// Whatever a server or a file says must not control the terminal.
	p.Stdout, p.Stderr = plaintext.Writer{Raw: plaintext.Raw(p.Stdout)}, plaintext.Writer{Raw: plaintext.Raw(p.Stderr)}
	root := rootCommand(p)
	root.SetArgs(args)
	root.SetIn(p.Stdin)
	root.SetOut(versionWriter{p.Stdout, root.Version})
	root.SetErr(p.Stderr)
	return p.Exit(root.ExecuteContext(ctx))
}

// interrupts returns a context that the first interrupt cancels, and a channel that the
// second one closes. SIGHUP only cancels. stop restores the default handling of signals.
func interrupts(parent context.Context) (ctx context.Context, now <-chan struct{}, stop func()) {
	ctx, cancel := context.WithCancel(parent)
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	if !signal.Ignored(syscall.SIGHUP) { // as under nohup
		signal.Notify(signals, syscall.SIGHUP) // a closed terminal must not leave temporary files
	}
	second, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		count := 0
		for s := range signals {
			cancel()
			if s != syscall.SIGHUP { // systemd may send it together with SIGTERM
				count++
			}
			if count == 2 {
				close(second)
				return
			}
		}
	}()
	return ctx, second, func() {
		signal.Stop(signals)
		close(signals)
		<-done
		cancel()
	}
}
