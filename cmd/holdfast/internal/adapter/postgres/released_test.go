//go:build e2e && linux

package postgres

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/holdfast-cluster/holdfast/holder"
)

const (
	releasedCommit = "b1c0e2f8"         // the last with the adapter in Python
	python         = "/usr/bin/python3" // Debian's, which has psycopg2
)

// releasedDriver gives that adapter a step for each line, and stops its server at the end of the input.
const releasedDriver = `
import json, os, pathlib, sys, time
from steps import Copy
os.umask(0o077)
copy = Copy("shop", pathlib.Path(sys.argv[1]), sys.argv[2], sys.argv[3])
for number, line in enumerate(sys.stdin, 1):
    copy.offer({**json.loads(line), "step": number})
    while copy.state["step"] != number:
        time.sleep(0.005)
    print(json.dumps(copy.state), flush=True)
copy.server.kill()
`

var (
	released    map[string][]byte // its files by name
	releasedErr error
)

func readReleased() (map[string][]byte, error) {
	files := map[string][]byte{}
	for _, name := range []string{"history.py", "refill.py", "server.py", "steps.py", "setup.sql", "postgresql.conf"} {
		text, err := exec.Command("git", "show", releasedCommit+":examples/postgres/"+name).Output()
		if err != nil {
			return nil, fmt.Errorf("git show %s: %w", releasedCommit, err)
		}
		files[name] = text
	}
	return files, nil
}

// releasedServer is the adapter in Python, for one copy.
type releasedServer struct {
	cmd    *exec.Cmd
	steps  io.WriteCloser
	states *json.Decoder
}

// runReleased gives the node the adapter in Python.
func (n *node) runReleased() {
	n.t.Helper()
	if n.Server != nil {
		check(n.t, n.Stop(n.t.Context()))
	}
	dir, err := os.MkdirTemp(top, "released-")
	check(n.t, err)
	for name, text := range released {
		check(n.t, os.WriteFile(filepath.Join(dir, name), text, 0o600))
	}
	cmd := exec.Command(python, "-B", "-c", releasedDriver, n.home, string(n.id), n.host)
	cmd.Dir = dir
	cmd.Env = []string{"LC_ALL=C", "PATH=/usr/bin:/bin"}
	for name, value := range n.env {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	cmd.Stderr = n.t.Output()
	steps, err := cmd.StdinPipe()
	check(n.t, err)
	states, err := cmd.StdoutPipe()
	check(n.t, err)
	check(n.t, cmd.Start())
	n.Server = &releasedServer{cmd, steps, json.NewDecoder(states)}
}

func (r *releasedServer) Do(_ context.Context, s holder.Step) (holder.CopyState, error) {
	step := map[string]any{
		"chain": s.Chain, "id": s.ID, "role": s.Role, "acks": s.Acks, "labels": map[string]string{},
		"member": s.Member, "token": s.Token, "primary": s.Primary, "from": nil, "promote": s.Promote,
		"attach": s.Attach, "serve": s.Serve,
	}
	if s.From != nil {
		step["from"] = map[string]uint64{"token": s.From.Token, "offset": s.From.Offset}
	}
	var answer struct {
		holder.CopyState
		Error string
	}
	if err := errors.Join(json.NewEncoder(r.steps).Encode(step), r.states.Decode(&answer)); err != nil {
		return holder.CopyState{}, err
	}
	return answer.CopyState, unless(answer.Error == "", "%s", answer.Error)
}

func (r *releasedServer) Stop(context.Context) error {
	r.steps.Close()
	return r.cmd.Wait()
}

func (r *releasedServer) Kill() { r.Stop(context.Background()) }

// TestReleasedAdapter: this adapter opens the data of the one in Python, and the other way round. Each follows
// the other, and no copy is made anew for that.
func TestReleasedAdapter(t *testing.T) {
	t.Parallel()
	err := errors.Join(releasedErr, exec.Command(python, "-c", "import psycopg2").Run())
	if err != nil && os.Getenv("CI") == "" {
		t.Skip("this needs the repository's history and python3-psycopg2:", err)
	}
	check(t, err)
	nodes := newNodes(t, "ab")
	a, b := nodes[0], nodes[1]
	a.runReleased()
	b.runReleased()
	a.begin(b)
	a.client("ALTER ROLE app PASSWORD 'mine'")
	b.admin("ALTER SYSTEM SET synchronous_standby_names = ''")
	a.serve(b)
	check(t, os.WriteFile(b.file("data/same"), nil, 0o600)) // a base backup or a rewind would remove it

	before := b.seal()
	b.settings = string(released["postgresql.conf"])
	b.restart()
	if after := b.seal(); after != before || !warns("synchronous_standby_names")(b.state) {
		t.Fatalf("the copy was at %v, and now has %+v at %v", before, b.state, after)
	}
	a.serve(b)
	a.handOver(b)
	b.password = "mine"
	b.client("INSERT INTO kept VALUES (2)")
	shell(t, b.home, "pg_dump -U app -f dump.sql postgres; ! grep -q holdfast dump.sql",
		"PGHOST="+b.host, "PGPORT="+b.port(), "PGPASSWORD=mine")
	b.serve(a)
	if !exists(b.file("data/same")) {
		t.Fatal("the copy was made anew")
	}

	b.handOver(a)
	b.runReleased()
	a.serve(b)
	a.wantKept("1 2")
}
