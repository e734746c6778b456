package agentcmd

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/text/shell"
)

const (
	devDatabaseNodes = 4 // three copies, and a node for a replacement
	devTenant        = "demo"
	devServesIn      = 2 * time.Minute
	devSavesIn       = 30 * time.Second // for the databases to stop gracefully
)

// devDatabase has the shell commands with which a user tries a database.
type devDatabase struct{ write, read string }

func devDatabases() map[string]devDatabase {
	return map[string]devDatabase{
		"postgres": {
			write: `psql postgres://app@$(primary)/postgres -c "CREATE TABLE t AS SELECT 'hello'"`,
			read:  `psql postgres://app@$(primary)/postgres -c "TABLE t"`,
		},
		"redis": {
			write: `printf 'SET greeting hello\nWAIT 1 1000\n' | redis-cli -u redis://$(primary)`,
			read:  `redis-cli -u redis://$(primary) GET greeting`,
		},
	}
}

// servers returns how many nodes have no adapter. They come first.
func (d *dev) servers() int {
	if d.database == "" {
		return d.nodes
	}
	return d.nodes - devDatabaseNodes
}

// adapterArgs returns the flags that make node i one for databases, if it is.
func (d *dev) adapterArgs(i int) []string {
	if d.database == "" || i <= d.servers() {
		return nil
	}
	copies := shell.Path(filepath.Join(d.nodeDir(i), "copies"))
	command := fmt.Sprintf("exec %s adapter %s %s 127.0.0.1", shell.Word(d.exe), d.database, copies)
	return []string{"--voter=false", "--adapter", command}
}

// awaitTenant creates a database, unless it exists, and waits until it serves. It returns the node of its
// primary.
func (d *dev) awaitTenant(ctx context.Context, c *client.Client, logged int) (primary string, err error) {
	ctx, cancel := context.WithTimeout(ctx, devServesIn)
	defer cancel()
	for {
		chain, err := c.Chain(ctx, devTenant)
		switch {
		case kit.IsCode(err, api.UnknownChain):
			_, err = c.PutChain(ctx, devTenant, api.Spec{Acks: new(1), OnSilence: api.OnSilenceContinue})
		case err != nil:
		case chain.Replication == nil:
			return "", fmt.Errorf("chain %s in %s is no database: choose another --data-dir", devTenant, d.dir)
		case chain.Owner != nil && chain.Replication.Serving != nil && *chain.Replication.Serving:
			return chain.Owner.Node, nil
		default:
			err = fmt.Errorf("%q says why", "holdfast chain show "+devTenant)
		}
		if why := adapterFailure(d.logFile(d.nodes), logged); why != "" {
			return "", fmt.Errorf("the adapter does not start: %s", why)
		}
		select {
		case <-ctx.Done():
			return "", fmt.Errorf("the database does not serve after %v (%w); the logs are %s", devServesIn, err, d.logFiles())
		case <-time.After(devPoll):
		}
	}
}

// adapterFailure returns the error with which an adapter has ended, from an agent's log after an offset.
func adapterFailure(log string, offset int) string {
	text, _ := os.ReadFile(log) // the agent's own end is reported elsewhere
	for line := range strings.Lines(string(text[min(offset, len(text)):])) {
		if why, found := strings.CutPrefix(line, "holdfast: "); found {
			return strings.TrimSpace(why)
		}
	}
	return ""
}

// databaseHints suggests a write, a failover and a read.
func (d *dev) databaseHints(w io.Writer, program, primary string) {
	commands := devDatabases()[d.database]
	fmt.Fprintf(w, "Write to the database %s, and see its primary and replicas:\n", devTenant)
	fmt.Fprintf(w, "  primary() { %s chain owner %s --wait 1m; }\n", program, devTenant)
	fmt.Fprintf(w, "  %s\n", commands.write)
	fmt.Fprintf(w, "  %s chain show %s\n", program, devTenant)
	if i := slices.IndexFunc(d.children, func(c *kit.Child) bool { return c.Name == primary }); i >= 0 {
		fmt.Fprintf(w, "Kill the node of the primary, and read from the next one, after about 6 s:\n")
		fmt.Fprintf(w, "  kill -9 %d\n", d.children[i].PID)
		fmt.Fprintf(w, "  %s\n", commands.read)
	}
	fmt.Fprintf(w, "Create another database:\n  %s chain create shop --acks 1 --on-silence continue\n", program)
}

// stopDatabases lets the databases save their positions, so that they serve again at the next start.
func (d *dev) stopDatabases() {
	nodes := d.children[min(d.servers(), len(d.children)):]
	for _, c := range nodes {
		c.Terminate()
	}
	late := time.After(devSavesIn)
	for _, c := range nodes {
		select {
		case <-c.Ended():
		case <-late:
			return
		}
	}
}
