//go:build e2e && linux

package e2e

import (
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/e2e/internal/procs"
)

// installLibraries installs the packages of make libraries in a new directory, beside the puppets.
func installLibraries(t *testing.T) (dir string) {
	t.Helper()
	built, _ := filepath.Abs("../bin/libraries")
	wheels, _ := filepath.Glob(built + "/*.whl")
	archives, _ := filepath.Glob(built + "/*.tgz")
	if len(wheels) != 1 || len(archives) != 1 {
		t.Fatalf("%s lacks the packages: run `make libraries`", built)
	}
	dir = t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("testdata/puppets")); err != nil {
		t.Fatal(err)
	}
	// The link spares each start the wrapper of a version manager.
	const script = `python3 -m pip install --quiet --no-index --disable-pip-version-check --target site "$0"
		ln -s "$(python3 -c 'import sys; print(sys.executable)')" python
		npm install --prefix . --offline --no-audit --no-fund --no-update-notifier "$1"`
	cmd := exec.Command("sh", "-ec", script, wheels[0], archives[0])
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("install the packages: %v\n%s", err, out)
	}
	return dir
}

// proxyTrap returns variables that name an HTTP proxy. The test fails if anything connects to it.
func proxyTrap(t *testing.T) []string {
	t.Helper()
	trap, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if conn, err := trap.Accept(); err == nil {
			t.Error("a worker has connected to the proxy of its environment")
			conn.Close()
		}
	}()
	t.Cleanup(func() {
		trap.Close()
		<-ended
	})
	env := []string{"NODE_USE_ENV_PROXY=1"}
	for _, name := range []string{"http_proxy", "https_proxy", "all_proxy"} {
		url := "=http://" + trap.Addr().String()
		env = append(env, name+url, strings.ToUpper(name)+url)
	}
	return env
}

// library is one way to write a worker.
type library struct {
	name    string
	runtime []string // the command that runs a program, in the directory of the packages
	puppet  []string // its arguments for the puppet
	manual  string   // words of its program in the manual
	omits   []string // scenes: only a loop can be blocked, only Python has a lock, and its two kinds connect alike
}

// trial is a stage for one library, in a cluster with TLS and tokens.
type trial struct {
	stage
	library library
	project string   // the directory of the packages
	env     []string // of its workers
	secret  string   // the access token, which is only for its pool
}

// newTrial adds a token to the file of the servers, so these must not run yet.
func newTrial(m *machines, l library, scene, project string, env []string) *trial {
	m.t.Helper()
	r := &trial{library: l, project: project, secret: rand.Text()}
	r.machines = *m
	r.pool = l.name + "-" + scene
	r.out = filepath.Join(m.dir, r.pool+".log")
	file, err := os.OpenFile(filepath.Join(m.tls.dir, "tokens.yaml"), os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		m.t.Fatal(err)
	}
	defer file.Close()
	const entry = "- {name: %s, role: worker, pool: %[1]s, sha256: \"%x\"}\n"
	fmt.Fprintf(file, entry, r.pool, sha256.Sum256([]byte(r.secret)))

	r.env = slices.Concat(env, []string{
		"PYTHONPATH=site", "HOLDFAST_CACERT=" + m.tls.file(1, "ca.pem"),
		fmt.Sprintf("HOLDFAST_ADDR=https://%s,https://%s,https://%s", m.http(1), m.http(2), m.http(3)),
		"HOLDFAST_TOKEN=" + r.secret + "\n", // as it comes from a file
	})
	return r
}

func (r *trial) chain() string { return r.pool + "-0" }

// program returns a command that runs beside the packages, with no variables but those of the trial and env.
func (r *trial) program(args []string, env ...string) *exec.Cmd {
	cmd := procs.Command("", slices.Concat(r.library.runtime, args)...)
	cmd.Dir = r.project
	cmd.Env = slices.Concat(r.env, env)
	return cmd
}

// puppet is a process of the program that libraries_puppet_test.go describes.
type puppet struct {
	*procs.Process
	trial    *trial
	name     string
	commands io.Writer
	unblock  string // the file that the command block waits for
}

// launch starts a puppet.
func (r *trial) launch(name string, env ...string) *puppet {
	r.t.Helper()
	unblock := r.out + "." + name
	cmd := r.program(slices.Concat(r.library.puppet, []string{r.pool, name, unblock}), env...)
	commands, err := cmd.StdinPipe()
	if err != nil {
		r.t.Fatal(err)
	}
	return &puppet{procs.Start(r.t, procs.Spec{Cmd: cmd, Log: r.out}), r, name, commands, unblock}
}

func (p *puppet) tell(command string) { fmt.Fprintln(p.commands, command) }

// did waits until the puppet has printed an act with at least that token, and returns the token.
func (p *puppet) did(act string, least uint64) uint64 {
	p.trial.t.Helper()
	for count := 1; ; count++ {
		if token := p.nth(act, count); token >= least {
			return token
		}
	}
}

// nth waits until the puppet has printed an act that often, and returns the token of that line.
func (p *puppet) nth(act string, count int) uint64 {
	p.trial.t.Helper()
	token, _ := strconv.ParseUint(p.trial.await(p.name+" "+act+` (\d+)\n`, count)[count-1], 10, 64)
	return token
}

// check returns the token that the puppet would use for a request now, or 0.
func (p *puppet) check() uint64 {
	p.trial.t.Helper()
	before := strings.Count(p.trial.printed(), p.name+" checked ")
	p.tell("check")
	return p.nth("checked", before+1)
}

// owns waits until the puppet owns the chain, and returns its token.
func (p *puppet) owns() (token uint64) {
	p.trial.t.Helper()
	p.trial.eventually(time.Minute, p.name+" owns the chain", func() error {
		token = p.check()
		if token == 0 {
			return fmt.Errorf("it does not own %s", p.trial.chain())
		}
		return nil
	})
	return token
}

// awaitWorker waits until the servers list a worker of that name that passes a check, and returns it.
func (r *trial) awaitWorker(name, what string, passes func(api.Worker) bool) (found api.Worker) {
	r.t.Helper()
	c := r.any()
	r.eventually(time.Minute, name+" "+what, func() error {
		list, err := c.FindWorkers(r.t.Context(), r.pool, name)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(list.Workers, passes)
		if i < 0 {
			return fmt.Errorf("the servers list %+v", list.Workers)
		}
		found = list.Workers[i]
		return nil
	})
	return found
}

// checkSettings gives the packages settings of a wrong type. Each must be named at once.
func checkSettings(t *testing.T, project string) {
	const python = `from holdfast_worker import Worker
for wrong in {"not_ready": True}, {"address": 80}, {"logger": {}}, {"labels": {"a": 1}}:
    try: Worker("p", print, **wrong)
    except TypeError as error: print(str(error).split(":")[0])`
	const node = `import { Worker } from 'holdfast-worker';
for (const wrong of [{ notReady: true }, { address: 80 }, { logger: {} }, { labels: { a: 1 } }]) {
  try { new Worker('p', () => {}, wrong) } catch (error) { console.log(error.message.split(':')[0]) }
}`
	for want, cmd := range map[string]*exec.Cmd{
		"not_ready address logger labels['a']": exec.Command("./python", "-c", python),
		"notReady address logger labels":       exec.Command("node", "--input-type=module", "-e", node),
	} {
		cmd.Dir = project
		cmd.Env = append(os.Environ(), "PYTHONPATH=site")
		if out, err := cmd.CombinedOutput(); err != nil || strings.Join(strings.Fields(string(out)), " ") != want {
			t.Errorf("%s must refuse %s: %v\n%s", cmd.Args[0], want, err, out)
		}
	}
}
