package agentcmd

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"runtime"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
)

// AgentCommand returns the command `holdfast agent`.
func AgentCommand(p *kit.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "agent",
		Short: "Run one node of a cluster",
		Long: `Runs one node of a cluster until it is interrupted.

Each flag can also be set in the environment, as HOLDFAST_<FLAG> (such as HOLDFAST_DATA_DIR; lists
with commas), or in the file that --config names. A flag overrides the environment, and that
overrides the file.

The first interrupt (Ctrl-C, SIGTERM) stops the node gracefully: a leader hands over first. The
second one stops it at once. If its disk fails, the process exits; let a supervisor restart it.`,
		Example: `  holdfast agent --data-dir /var/lib/holdfast --bootstrap-expect 1
  holdfast agent --data-dir /var/lib/holdfast --node-id n2 --bootstrap-expect 3 \
    --listen 10.0.0.2:7400 --http 10.0.0.2:7401 --join 10.0.0.1:7400 --join 10.0.0.3:7400 \
    --tls-ca ca.pem --tls-cert n2.pem --tls-key n2-key.pem \
    --gossip-key-file gossip.keys --auth-file tokens.yaml
  holdfast agent --config /etc/holdfast/holdfast.yaml`,
	}
	v := newAgentFlags(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := settle(p, cmd.Flags()); err != nil {
			return err
		}
		kept := keepIdentity(cmd.Context(), p, cmd.Flags(), v)
		cfg, err := agentConfig(p, v)
		if err != nil {
			return err
		}
		format, err := v.logHandler()
		if err != nil {
			return err
		}
		p.QueueOutput(format)
		cfg.Logger = slog.New(format(p.Stderr))
		cfg.LimitHeap = true // the process is only this node
		a, err := agent.New(cfg)
		if err != nil {
			return kit.Usage("%s", inFlags(err, cmd.Flags()))
		}
		if p.AbortOnPanic != nil {
			p.AbortOnPanic()
		}
		cfg.Logger.Info("holdfast "+p.BuildVersion(), effective(cmd.Flags())...)
		kept.log(cfg.Logger)
		if v.testService == "" {
			return runAgent(cmd.Context(), p, a)
		}
		stop, err := serveOwned(a, v.testService)
		if err != nil {
			return err
		}
		defer stop()
		return runAgent(cmd.Context(), p, a)
	}
	return cmd
}

// inFlags returns the text of a configuration error, which begins with the name of a
// field, with the flag instead.
func inFlags(err error, flags *pflag.FlagSet) string {
	text := strings.TrimPrefix(strings.TrimPrefix(err.Error(), "agent: "), "cluster: ")
	if field, _, _ := strings.Cut(text, ": "); flags.Lookup(field) != nil {
		return "--" + text
	}
	return text
}

// ballastBytes is how much garbage a node may make between two collections, at least. Go collects
// whenever the heap has doubled. With the few megabytes that a small cluster needs, that takes a
// quarter of the time of a burst of work. A higher GOGC would cost large clusters gigabytes.
const ballastBytes = 32 << 20

// ballast returns memory that counts as heap but is never touched, or nil if the operator tunes
// the garbage collector.
func ballast(p *kit.Program) []byte {
	_, percent := p.Env("GOGC")
	_, limit := p.Env("GOMEMLIMIT")
	if percent || limit {
		return nil
	}
	return make([]byte, ballastBytes)
}

// runAgent runs a node, and kills it at the second interrupt.
func runAgent(ctx context.Context, p *kit.Program, a *agent.Agent) error {
	defer runtime.KeepAlive(ballast(p))
	ended := make(chan struct{})
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		select {
		case <-p.Now:
			a.Kill()
		case <-ended:
		}
	}()
	err := a.Run(ctx)
	close(ended)
	<-watched
	return err
}

// logHandler returns a constructor of the handler that --log-level and --log-format ask for.
func (v *agentFlags) logHandler() (func(io.Writer) slog.Handler, error) {
	level, known := map[string]slog.Level{
		"trace": 2 * slog.LevelDebug, "debug": slog.LevelDebug, "info": slog.LevelInfo, "warn": slog.LevelWarn, "error": slog.LevelError,
	}[strings.ToLower(v.logLevel)]
	if !known {
		return nil, kit.Usage("--log-level: %q is not trace, debug, info, warn or error", v.logLevel)
	}
	opts := &slog.HandlerOptions{Level: level}
	switch v.logFormat {
	case "text":
		return func(to io.Writer) slog.Handler { return slog.NewTextHandler(to, opts) }, nil
	case "json":
		return func(to io.Writer) slog.Handler { return slog.NewJSONHandler(to, opts) }, nil
	}
	return nil, kit.Usage("--log-format: %q is neither text nor json", v.logFormat)
}

// effective returns all settings, for the first line of the log, without secrets.
func effective(flags *pflag.FlagSet) []any {
	var pairs []any
	flags.VisitAll(func(f *pflag.Flag) {
		value := f.Value.String()
		if l, ok := f.Value.(pflag.SliceValue); ok {
			value = strings.Join(l.GetSlice(), ",")
		}
		switch {
		case f.Name == "help":
			return
		case f.Name == "gossip-key" && value != "":
			value = fmt.Sprintf("(%d characters)", len(value))
		}
		pairs = append(pairs, f.Name, value)
	})
	return pairs
}
