package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/agentcmd"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/testcluster"
	"github.com/holdfast-cluster/holdfast/transport"
)

// console runs commands on one machine of a real cluster in a bubble.
type console struct {
	*testcluster.Cluster
	t       *testing.T
	node    int // the machine; at first it is 1
	network transport.Network
	words   map[string]string         // what stands for a word of a command line, such as DIR
	request func(*http.Request) error // sees each request first, and may fail it
	environ []string                  // of each command, besides HOLDFAST_ADDR
	failf   func(format string, args ...any)
}

func startConsole(t *testing.T, opts testcluster.Options) *console {
	c := &console{t: t, node: 1, failf: t.Fatalf, request: func(*http.Request) error { return nil }}
	more := opts.Config
	opts.Config = func(i int, cfg *agent.Config) {
		if i == 1 {
			c.network = cfg.Testing.Network
		}
		cfg.Own = agentcmd.OwnUntilAsked
		if more != nil {
			more(i, cfg)
		}
	}
	c.Cluster = testcluster.Start(t, opts)
	c.words = map[string]string{"CLUSTER": c.state().ClusterID}
	c.newFiles()
	return c
}

// newFiles lets DIR and FILE stand for names that are not in use.
func (c *console) newFiles() {
	dir := c.t.TempDir()
	c.words["DIR"] = dir + "/backup"
	c.words["FILE"] = dir + "/file"
}

func (c *console) state() *fsm.View { return c.View(c.node) }

func (c *console) expand(text string) string {
	for word, value := range c.words {
		text = strings.ReplaceAll(text, word, value)
	}
	return text
}

func (c *console) connect(tr *http.Transport) {
	tr.DialContext = func(ctx context.Context, _, addr string) (net.Conn, error) {
		return c.network.Dial(ctx, addr)
	}
	tr.Proxy = func(r *http.Request) (*url.URL, error) { return nil, c.request(r) }
}

// try runs a command line. What follows " < " is its standard input.
func (c *console) try(ctx context.Context, line string) ran {
	line, stdin, _ := strings.Cut(c.expand(line), " < ")
	return c.tryArgs(ctx, stdin, strings.Fields(line)...)
}

// tryArgs runs a command whose arguments may have spaces.
func (c *console) tryArgs(ctx context.Context, stdin string, args ...string) ran {
	var out, errs bytes.Buffer
	p := &kit.Program{
		Stdin: strings.NewReader(stdin), Stdout: &out, Stderr: &errs, Network: c.connect,
		Environ: append([]string{"HOLDFAST_ADDR=" + c.Node(c.node).HTTPAddr()}, c.environ...),
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	code := run(ctx, p, args)
	return ran{code, out.String(), errs.String()}
}

func (c *console) expect(succeeds bool, line string, words []string) ran {
	c.t.Helper()
	r := c.try(c.t.Context(), line)
	said := strings.Join(strings.Fields(r.out+" "+r.err), " ")
	c.check(succeeds == (r.code == kit.ExitDone), "%s: exit %d: %s", line, r.code, said)
	for _, word := range words {
		c.check(strings.Contains(said, c.expand(word)), "%s does not say %q: %s", line, word, said)
	}
	return r
}

// do runs a command that must succeed, and say these words.
func (c *console) do(line string, words ...string) ran {
	c.t.Helper()
	return c.expect(true, line, words)
}

// fails runs a command that must fail, say these words, and leave nothing in the audit.
func (c *console) fails(line string, words ...string) {
	c.t.Helper()
	before := c.lastAct()
	c.expect(false, line, words)
	c.check(c.lastAct().Revision == before.Revision, "%s fails after a change: %+v", line, c.lastAct())
}

func (c *console) lastAct() (last fsm.Act) {
	c.state().Acts(0, func(a *fsm.Act) bool {
		last = *a
		return false
	})
	return last
}

// decode runs a command with -o json.
func (c *console) decode(line string, into any) {
	c.t.Helper()
	err := json.Unmarshal([]byte(c.do(line+" -o json").out), into)
	c.check(err == nil, "%s: %v", line, err)
}

func (c *console) check(ok bool, format string, args ...any) {
	c.t.Helper()
	if !ok {
		c.failf(format, args...)
	}
}

// until waits for less than the default repair_delay.
func (c *console) until(what string, ok func() bool) {
	c.t.Helper()
	for began := time.Now(); !ok(); c.Advance(20 * time.Millisecond) {
		c.check(time.Since(began) < 45*time.Second, "never: %s", what)
	}
}

// fillQuota leaves the state far above its quota.
func (c *console) fillQuota() {
	c.do(fmt.Sprint("config set state_quota=", max(c.state().Size().Bytes/4, 1024)))
}
