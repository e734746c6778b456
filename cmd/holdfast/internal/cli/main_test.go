package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
	"go.uber.org/goleak"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/clitest"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/testing/invariant"
)

var update = flag.Bool("update", false, "rewrite the golden files")

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "agent" { // a child of TestBenchFailover
		Main("")
	}
	goleak.VerifyTestMain(m)
}

// ran is the result of a run of the program.
type ran struct {
	code     int
	out, err string
}

// execute runs the program in this process.
func execute(t *testing.T, environ []string, stdin string, args ...string) ran {
	t.Helper()
	var out, errs bytes.Buffer
	p := &kit.Program{
		Stdin: strings.NewReader(stdin), Stdout: &out, Stderr: &errs, Environ: environ, Now: make(chan struct{}),
		Executable: os.Executable, Hostname: func() (string, error) { return "Host-1", nil },
		Observer: invariant.AuditClusters(t),
	}
	code := run(t.Context(), p, args)
	return ran{code, out.String(), errs.String()}
}

// fakeCluster is a node with a fixed answer for each "METHOD path". It records the requests.
type fakeCluster struct {
	*httptest.Server
	answers map[string]any // an api shape, or an *api.Problem
	mu      sync.Mutex
	asked   []string // "METHOD path?query body"
}

func newCluster(t *testing.T, answers map[string]any) *fakeCluster {
	c := &fakeCluster{answers: answers}
	c.Server = httptest.NewServer(http.HandlerFunc(c.serve))
	t.Cleanup(c.Close)
	return c
}

func (c *fakeCluster) serve(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	c.mu.Lock()
	c.asked = append(c.asked, strings.TrimSpace(fmt.Sprintf("%s %s %s", r.Method, r.URL, body)))
	c.mu.Unlock()
	answer, ok := c.answers[r.Method+" "+r.URL.Path]
	if !ok {
		answer = api.NewProblem(api.NotFound, "nothing is at %s", r.URL.Path)
	}
	w.Header().Set("Content-Type", "application/json")
	switch a := answer.(type) {
	case *api.Problem:
		w.Header().Set("Content-Type", api.ProblemType)
		w.WriteHeader(a.Status)
	case []byte:
		w.Header().Set("Content-Type", "application/octet-stream")
		w.Header().Set("ETag", `"`+sumOf(a)+`"`)
		_, _ = w.Write(a)
		return
	}
	_ = json.NewEncoder(w).Encode(answer)
}

func (c *fakeCluster) environ() []string { return []string{"HOLDFAST_ADDR=" + c.URL} }

// Every command must have a description and an example, and help that fits. TestReference has
// the texts.
func TestHelp(t *testing.T) {
	var all strings.Builder
	var walk func(cmd *cobra.Command)
	walk = func(cmd *cobra.Command) {
		if cmd.Example == "" || cmd.Short == "" {
			t.Errorf("%s has no example or no sentence", cmd.CommandPath())
		}
		if !strings.HasPrefix(cmd.CommandPath(), "holdfast completion ") {
			r := execute(t, nil, "", append(strings.Fields(cmd.CommandPath())[1:], "--help")...)
			if r.code != kit.ExitDone || r.err != "" {
				t.Errorf("%s --help: exit %d, %s", cmd.CommandPath(), r.code, r.err)
			}
			fmt.Fprintf(&all, "$ %s --help\n%s\n", cmd.CommandPath(), r.out)
		}
		for _, c := range cmd.Commands() {
			walk(c)
		}
	}
	walk(rootCommand(&kit.Program{}))
	if r := execute(t, nil, "", "help", "chain", "move"); r.code != kit.ExitDone ||
		!strings.Contains(all.String(), r.out) {
		t.Errorf("help chain move: exit %d, %s%s", r.code, r.out, r.err)
	}
	clitest.Fits(t, all.String())
}

// An invalid command line must end with exit code 2 and one line that names the problem.
func TestUsage(t *testing.T) {
	full := t.TempDir()
	if err := os.WriteFile(filepath.Join(full, "format"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	node := []string{"agent", "--data-dir", full}
	for _, c := range []struct {
		args []string
		want string
	}{
		{[]string{"bogus"}, `unknown command "bogus" for "holdfast"; use one of adapter, agent`},
		{[]string{"node"}, `missing command after "holdfast node": use one of can-stop, cordon, drain`},
		{[]string{"node", "bogus"}, `unknown command "bogus" for "holdfast node"; use one of can-stop`},
		{[]string{"statsu"}, `unknown command "statsu"; did you mean "status"?`},
		{[]string{"help", "bogus"}, `unknown command "bogus" for "holdfast"; use one of adapter, agent`},
		{[]string{"help", "chain", "shwo"}, `unknown command "shwo"; did you mean "show"?`},
		{[]string{"chain", "move", "x"}, "--from or --to is missing"},
		{[]string{"proxy"}, "--key is missing"},
		{[]string{"proxy", "--key", "path"}, `--key: "" is not a number from 1 on`},
		{[]string{"proxy", "--key", "host", "--pool", ""}, "--pool: "},
		{[]string{"proxy", "--key", "host", "--listen", "8080"}, `--listen: "8080" is not HOST:PORT`},
		{[]string{"proxy", "--key", "host", "--wait", "0s"}, "--wait: 0s is not positive"},
		{[]string{"proxy", "--key", "host", "--admin", "9100"}, `--admin: "9100" is not HOST:PORT`},
		{[]string{"proxy", "--key", "host", "--tls-cert", "c.pem"}, "--tls-cert and --tls-key belong together"},
		{[]string{"proxy", "--key", "host", "--memory", "1KiB"}, "--memory: it must be at least 1MiB"},
		{[]string{"proxy", "--key", "host", "--memory", "8MiB", "--buffer", "4MiB"}, "--buffer: it must not exceed"},
		{[]string{"status", "--bogus"}, "unknown flag: --bogus"},
		{[]string{"status", "x"}, `unexpected argument "x"`},
		{[]string{"status", "-o", "xml"}, `"xml" is not table, wide or json`},
		{[]string{"version", "-o", "xml"}, `"xml" is neither table nor json`},
		{[]string{"status", "--addr", "ftp://x"}, "--addr: "},
		{[]string{"status", "--timeout", "-1s"}, "--timeout"},
		{[]string{"chain", "show"}, "CHAIN is missing: holdfast chain show CHAIN"},
		{[]string{"chain", "list", "--limit", "0"}, "--limit: 0 is not within 1..1000"},
		{[]string{"chain", "delete", "x"}, "--reason is missing"},
		{[]string{"chain", "create", "x", "--size", "big"}, "--size: "},
		{[]string{"chain", "create", "x", "--gap", "NaN"}, "--gap: give a finite number"},
		{[]string{"chain", "create", "x", "--label", "a"}, "--label: "},
		{[]string{"chain", "create", "--file", "x", "--from", "n1"}, "--from: "},
		{[]string{"node", "weight", "n1", "2"}, "not a number from 0 to 1"},
		{[]string{"node", "weight", "n1", "nan"}, "not a number from 0 to 1"},
		{[]string{"node", "remove", "n1", "--allow-data-loss"}, "needs --reason"},
		{[]string{"node", "orphans", "n1", "--purge", "x"}, "needs --reason"},
		{[]string{"config", "set"}, "KEY=VALUE is missing"},
		{[]string{"config", "set", "cooldown"}, `"cooldown" is not KEY=VALUE`},
		{[]string{"freeze", "--for", "-1s"}, "--for"},
		{[]string{"raft", "transfer", "n1", "--to", "n2"}, "n1 and --to n2 name different nodes"},
		{[]string{"content", "put", "x", "/does/not/exist"}, "FILE: "},
		{[]string{"content", "put", "x", full}, "is not a file"},
		{[]string{"dev", "extra"}, `unexpected argument "extra"`},
		{[]string{"dev", "--nodes", "0"}, "--nodes: 0"},
		{[]string{"dev", "--nodes", "3", "--base-port", "65531"}, "--base-port: "},
		{[]string{"agent"}, "--data-dir is missing"},
		{[]string{"agent", "--data-dir", filepath.Join(full, "new")}, "found one with --bootstrap-expect, join one with --join, or use the --data-dir"},
		{append(node, "--node-id", "-x"), "--node-id: "},
		{[]string{"agent", "--data-dir", filepath.Join(full, "new"), "--voter=false", "--bootstrap-expect", "1"}, "--voter=false and --bootstrap-expect exclude each other"},
		{append(node, "--role", "client"), "--role client: unsupported"},
		{append(node, "--role", "king"), "neither server nor client"},
		{append(node, "--auth-file", "/does/not/exist"), "--auth-file: open /does/not/exist"},
		{append(node, "--auth-file", full), "--auth-file: "},
		{append(node, "--tls-cert", "x"), "--tls-ca: missing: the node port needs tls-ca, tls-cert and tls-key"},
		{append(node, "--http-tls-key", "x"), "--http-tls-cert: missing"},
		{append(node, "--tls-ca", "/does/not/exist", "--tls-cert", "x", "--tls-key", "x"), "--tls-ca: stat /does/not/exist: no such file"},
		{append(node, "--http-tls-cert", "x", "--http-tls-key", "x"), "--http-tls-cert: stat x: no such file"},
		{append(node, "--tls-ca", "x", "--tls-cert", "x", "--tls-key", "x", "--cluster", "My_Cluster"), `with TLS, the cluster name is part of the certificates: "My_Cluster" is not`},
		{append(node, "--gossip-key-file", "/does/not/exist"), "--gossip-key-file: stat /does/not/exist: no such file"},
		{append(node, "--gossip-key-file", "x", "--gossip-key", "AAAAAAAAAAAAAAAAAAAAAA=="), "--gossip-key: gossip-key and gossip-key-file are mutually exclusive"},
		{append(node, "--listen", "10.0.0.1:7400", "--gossip-key-file", "x"), "needs TLS (--tls-ca, --tls-cert, --tls-key) and --gossip-key-file"},
		{append(node, "--listen", "10.0.0.1:7400", "--tls-cert", "x"), "needs TLS (--tls-ca, --tls-cert, --tls-key) and --gossip-key-file"},
		{[]string{"tls", "init", "--dir", full, "--cluster", "a.b"}, `--cluster: with TLS`},
		{[]string{"tls", "init", "--dir", full, "--nodes", "n1,n1"}, `--nodes: the files of "n1" would have the names of others`},
		{[]string{"tls", "init", "--dir", full, "--nodes", "ca"}, `--nodes: the files of "ca" would have the names of others`},
		{[]string{"tls", "init", "--dir", full, "--host", "db:7401"}, `--host: "db:7401" is neither`},
		{[]string{"tls", "init", "--dir", full, "--days", "0"}, "--days: 0 is not within"},
		{[]string{"status", "--ca", "/does/not/exist"}, "--ca: "},
		{append(node, "--listen", "10.0.0.1:7400"), "--listen: 10.0.0.1:7400 can be reached from other machines"},
		{append(node, "--http", "10.0.0.1:7401"), "--http: 10.0.0.1:7401 can be reached from other machines"},
		{append(node, "--listen", "0.0.0.0:7400", "--insecure"), "address for it with --advertise"},
		{append(node, "--http", ":7401", "--insecure"), "address for it with --http-advertise"},
		{append(node, "--listen", "0.0.0.0:7400", "--advertise", ":7400", "--insecure"), "--advertise: "},
		{append(node, "--listen", "here"), `--listen: "here" is not host:port`},
		{append(node, "--label", "x"), "--label: "},
		{append(node, "--capability", "x"), "--capability: "},
		{append(node, "--capability", "x=1,x=2"), "--capability: x is given twice"},
		{append(node, "--capacity", "much"), "--capacity: "},
		{append(node, "--disk-reserve", "-1"), "--disk-reserve: "},
		{append(node, "--gossip-key", "???"), "--gossip-key: not base64"},
		{append(node, "--gossip-key", "AAAA"), "--gossip-key: 3 bytes"},
		{append(node, "--feature-level-max", "-1"), "--feature-level-max: -1 is not within 1.."},
		{append(node, "--feature-level-max", "99"), "--feature-level-max: 99 is not within 1.."},
		{append(node, "--feature-level-max", "0.2.0"), `--feature-level-max: "0.2.0" is not a whole number`},
		{append(node, "--capability", "holdfast.feature_level_max=5"), "is reserved"},
		{append(node, "--max-pulls", "0"), "--max-pulls: 0 is less than 1"},
		{append(node, "--zone", "a b"), `--zone: "a b" is not a valid name`},
		{append(node, "--bootstrap-expect", "two"), `--bootstrap-expect: "two" is not a whole number` + "\n"},
		{[]string{"completion", "qqqq"}, `unknown command "qqqq" for "holdfast completion"`},
		{[]string{"completion", "bash", "zz"}, `unexpected argument "zz"`},
		{append(node, "--bootstrap-expect", "2"), "--bootstrap-expect: 2"},
		{append(node, "--join", "x"), `--join: "x"`},
		{append(node, "--profile", "fast"), "--profile: "},
		{append(node, "--runner", "exec"), `--runner: "exec"`},
		{append(node, "--log-level", "loud"), "--log-level: "},
		{append(node, "--log-format", "xml"), "--log-format: "},
		{append(node, "--config", "/does/not/exist"), "--config: "},
	} {
		r := execute(t, nil, "", c.args...)
		if r.code != kit.ExitUsage || r.out != "" || !strings.Contains(r.err, c.want) || strings.Count(r.err, "\n") != 1 {
			t.Errorf("holdfast %s: exit %d, %q, %q; want exit 2 and %q", strings.Join(c.args, " "), r.code, r.out, r.err, c.want)
		}
	}
}

// An error of the cluster must be printed on one line, with exit code 1 if a retry may help,
// and 3 otherwise.
func TestExitCodes(t *testing.T) {
	for code, want := range map[api.Code]int{
		api.UnknownChain: kit.ExitRefused, api.LastCopy: kit.ExitRefused, api.Invalid: kit.ExitRefused,
		api.StaleGeneration: kit.ExitRefused,
		api.Unsupported:     kit.ExitRefused, api.Unauthorized: kit.ExitRefused,
		api.NoLeader: kit.ExitFailed, api.Overloaded: kit.ExitFailed, api.NoLiveCopy: kit.ExitFailed,
		api.NoSpace: kit.ExitFailed, api.Internal: kit.ExitFailed,
	} {
		c := newCluster(t, map[string]any{"GET /v1/chains/web": api.NewProblem(code, "the reason\nin words")})
		r := execute(t, c.environ(), "", "chain", "show", "web", "--timeout", "0s")
		if r.code != want || r.err != fmt.Sprintf("holdfast: the reason in words (%s)\n", code) {
			t.Errorf("%s: exit %d, %q; want exit %d", code, r.code, r.err, want)
		}
	}
	alive := newCluster(t, map[string]any{"DELETE /v1/nodes/n1": api.NewProblem(api.NodeNotEmpty, "node n1 is suspect")})
	r := execute(t, alive.environ(), "", "node", "remove", "n1")
	if r.code != kit.ExitRefused || !strings.Contains(r.err, "Stop its agent") {
		t.Errorf("removal of a node that is not dead: exit %d, %q", r.code, r.err)
	}
	closed := newCluster(t, nil)
	closed.Close()
	r = execute(t, closed.environ(), "", "status", "--timeout", "0s")
	if r.code != kit.ExitFailed || !strings.Contains(r.err, "no node answered") ||
		!strings.Contains(r.err, "HOLDFAST_ADDR") {
		t.Errorf("without a node: exit %d, %q", r.code, r.err)
	}
}

// differing is the error for a chain whose copies differ.
const differing = "chain odd-1 exists on several nodes with different or unknown content: " +
	"n1 (sha256 9834876dcfb0, 3 bytes), n2 (no hash, 5 bytes); say which is right (--from NODE)"

// The error for a chain whose copies differ must have a line for each copy.
func TestCopiesDiffer(t *testing.T) {
	c := newCluster(t, map[string]any{"PUT /v1/chains/odd-1": api.NewProblem(api.CopiesDiffer, differing)})
	r := execute(t, c.environ(), "", "chain", "create", "odd-1")
	want := `holdfast: chain odd-1 exists on several nodes with different or unknown content:
  n1 (sha256 9834876dcfb0, 3 bytes),
  n2 (no hash, 5 bytes);
  say which is right (--from NODE) (copies-differ)
`
	if diff := cmp.Diff(want, r.err); diff != "" || r.code != kit.ExitRefused {
		t.Errorf("exit %d, -want +got\n%s", r.code, diff)
	}
}

// Errors must not mention URL parameters or headers, which the command line does not have.
func TestFailuresInWords(t *testing.T) {
	for want, p := range map[string]*api.Problem{
		"holdfast: retry, or give a longer --timeout (no-leader)\n":                                                           api.NewProblem(api.NoLeader, "retry, or give a longer ?timeout="),
		"holdfast: no answer was received, and the change may have been made: check before you try again (outcome-unknown)\n": api.NewProblem(api.OutcomeUnknown, "retry with the same Idempotency-Key"),
	} {
		c := newCluster(t, map[string]any{"POST /v1/freeze": p})
		if got := execute(t, c.environ(), "", "freeze", "--reason", "x", "--timeout", "0s"); got.err != want ||
			got.code != kit.ExitFailed {
			t.Errorf("exit %d, %q, want %q", got.code, got.err, want)
		}
	}
}

// The first interrupt must cancel the context, and the second one close the channel. The test
// sends them to its own process.
func TestInterrupts(t *testing.T) {
	ctx, now, stop := interrupts(context.Background())
	defer stop()
	self, err := os.FindProcess(os.Getpid())
	if err != nil {
		t.Fatal(err)
	}
	if err := self.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	<-ctx.Done()
	select {
	case <-now:
		t.Fatal("one interrupt counts as two")
	default:
	}
	if err := self.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	<-now
}

// A hangup stops the program, but never hurries it, in whichever order it arrives with SIGTERM.
func TestHangupIsNoSecondInterrupt(t *testing.T) {
	for _, order := range [][]syscall.Signal{{syscall.SIGTERM, syscall.SIGHUP}, {syscall.SIGHUP, syscall.SIGTERM}} {
		seen := make(chan os.Signal, 1)
		signal.Notify(seen, order[0], order[1])
		ctx, now, stop := interrupts(context.Background())
		for _, s := range order {
			if err := syscall.Kill(os.Getpid(), s); err != nil {
				t.Fatal(err)
			}
			<-seen
			<-ctx.Done()
		}
		stop() // it waits until the signals are counted
		signal.Stop(seen)
		select {
		case <-now:
			t.Errorf("%v count as two interrupts", order)
		default:
		}
	}
}
