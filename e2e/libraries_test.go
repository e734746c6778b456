//go:build e2e && linux

package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/e2e/internal/procs"
)

// libraryLease leaves room for an election.
const libraryLease = 5 * time.Second

// libraryScenes need healthy servers. Each has a pool for each library, and all run at once.
var libraryScenes = map[string]func(*trial){
	"handover":  (*trial).handOver,
	"paused":    (*trial).pause,
	"blocked":   (*trial).blockLoop,
	"readiness": (*trial).readinessAndLoad,
	"on-demand": (*trial).idleAndFail,
	"refused":   (*trial).beRefused,
	"manual":    (*trial).followManual,
}

// laterScenes run after those, so that a small machine need not start all their processes at once.
var laterScenes = map[string]func(*trial){
	"new-ca":    (*trial).followAuthority,
	"untrusted": (*trial).loseTrust,
	"continue":  (*trial).continueWithoutTrust,
	"revoked":   (*trial).loseToken,
	"gateway":   (*trial).outlastGateway,
	"tls-first": (*trial).tryTLSFirst,
	"busy":      (*trial).keepInterpreterBusy,
}

// TestLibraries: workers in Go, Python and Node.js behave alike under the same faults. The packages are installed
// outside the checkout. The cluster has TLS and tokens, and no worker may print its token or use the HTTP proxy
// that its environment names.
func TestLibraries(t *testing.T) {
	needPython(t)
	t.Parallel()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	python := []string{"./python", "-S"} // it sees no other package
	libraries := []library{
		{
			name: "go", runtime: []string{self}, puppet: []string{puppetArg},
			omits: []string{"blocked", "manual", "busy"},
		},
		{
			name: "threads", runtime: python, puppet: []string{"puppet_test.py", "threads"},
			omits: []string{"blocked", "manual", "refused", "new-ca", "untrusted"},
		},
		{name: "asyncio", runtime: python, puppet: []string{"puppet_test.py", "asyncio"}, manual: "run_async"},
		{
			name: "node", runtime: []string{"node"}, puppet: []string{"puppet.mjs"}, manual: "new Worker",
			omits: []string{"busy"},
		},
	}
	project := installLibraries(t)
	checkSettings(t, project)
	env := proxyTrap(t)
	m, _ := prepareSecure(t)
	scenes, later := map[*trial]func(*trial){}, map[*trial]func(*trial){}
	var survivors []*trial // of the faults of the servers
	for _, l := range libraries {
		for name, scene := range libraryScenes {
			if !slices.Contains(l.omits, name) {
				scenes[newTrial(m, l, name, project, env)] = scene
			}
		}
		for name, scene := range laterScenes {
			if !slices.Contains(l.omits, name) {
				later[newTrial(m, l, name, project, env)] = scene
			}
		}
		survivors = append(survivors, newTrial(m, l, "servers", project, env))
	}
	commands := library{name: "commands", runtime: []string{binary(t)}}
	later[newTrial(m, commands, "credentials", project, env)] = (*trial).changeCredentialsOfCommands
	later[newTrial(m, commands, "untrusted", project, env)] = (*trial).routeWithoutTrust
	m.startAll()
	admin := m.any()
	m.eventually(time.Minute, "the lease is set", func() error {
		_, err := admin.PatchConfig(t.Context(), map[string]any{"lease_ttl": api.Duration(libraryLease)})
		return err
	})

	play(t, scenes)
	play(t, later)
	t.Run("servers", func(t *testing.T) {
		cluster := *m
		cluster.t = t
		var puppets []*puppet
		for _, r := range survivors {
			r.begin(t)
			// It learns of the other servers from the answers.
			puppets = append(puppets, r.launch("ann", "HOLDFAST_ADDR=https://"+m.http(cluster.leader())))
		}
		loseLeader(&cluster, puppets)
		loseAllServers(&cluster, puppets)
	})
}

// play runs scenes at once. They mostly wait, so the number of processors must not limit them.
func play(t *testing.T, scenes map[*trial]func(*trial)) {
	var all sync.WaitGroup
	for r, scene := range scenes {
		all.Go(func() {
			t.Run(r.pool, func(t *testing.T) {
				r.begin(t)
				scene(r)
			})
		})
	}
	all.Wait()
}

// begin creates the pool of a trial, and fails t in the end if a worker has printed its token.
func (r *trial) begin(t *testing.T) {
	r.t = t
	put := api.PoolPut{Slots: new(1)}
	if strings.HasSuffix(r.pool, "on-demand") {
		put = api.PoolPut{OnDemand: true}
	}
	if strings.HasSuffix(r.pool, "continue") || strings.HasSuffix(r.pool, "gateway") {
		put.OnSilence = api.OnSilenceContinue
	}
	admin := r.any()
	r.eventually(time.Minute, "the pool is created", func() error {
		_, err := admin.PutPool(t.Context(), r.pool, put)
		return err
	})
	t.Cleanup(func() {
		if strings.Contains(r.printed(), r.secret) {
			t.Errorf("a worker of %s has printed its token", r.pool)
		}
	})
}

// At a hand-over and at SIGTERM, the next owner starts only after the last has yielded.
func (r *trial) handOver() {
	ann := r.launch("ann")
	first := ann.owns()
	bob := r.launch("bob")
	to := r.awaitWorker("bob", "has joined", func(api.Worker) bool { return true })
	admin := r.any()
	r.eventually(time.Minute, "the hand-over is accepted", func() error {
		_, err := admin.HandOver(r.t.Context(), r.chain(), to.Node, "a test")
		return err
	})
	second := bob.did("started", first+1)
	if token := ann.check(); token != 0 {
		r.t.Errorf("after the hand-over, ann still serves with token %d", token)
	}
	bob.Stop(syscall.SIGTERM)
	ann.did("started", second+1)
	got := r.await(`(\w+ (?:started|yielded|cancelled)) `, 5)
	want := []string{"ann started", "ann yielded", "bob started", "bob yielded", "ann started"}
	if !slices.Equal(got[:len(want)], want) {
		r.t.Errorf("got %q, want %q", got, want)
	}
}

func (r *trial) pause() {
	r.fallSilent(func(p *puppet) { p.Signal(syscall.SIGSTOP) })
}

func (r *trial) blockLoop() {
	r.fallSilent(func(*puppet) {})
}

// A worker is silent until its chain has another owner. The first check after that must fail, though no timer has
// had its turn. The worker must then cancel its work, and join again.
func (r *trial) fallSilent(fault func(*puppet)) {
	ann := r.launch("ann")
	first := ann.owns()
	checks := strings.Count(r.printed(), "ann checked ")
	ann.tell("block")
	ann.did("blocks", 0)
	fault(ann)
	bob := r.launch("bob")
	second := bob.did("started", first+1)
	if err := os.WriteFile(ann.unblock, nil, 0o600); err != nil {
		r.t.Fatal(err)
	}
	ann.Signal(syscall.SIGCONT)
	if token := ann.nth("checked", checks+1); token != 0 {
		r.t.Errorf("ann serves with token %d, although bob has %d", token, second)
	}
	ann.did("cancelled", first)
	bob.Stop(syscall.SIGTERM)
	ann.did("started", second+1)
}

// A worker that is not ready gets no chain, but keeps one. The servers learn its settings and its load.
func (r *trial) readinessAndLoad() {
	notReady := func(why string) func(api.Worker) bool {
		return func(w api.Worker) bool {
			return slices.ContainsFunc(w.Conditions, func(c api.Condition) bool {
				return c.Kind == "not-ready" && strings.Contains(c.Why, why)
			})
		}
	}
	cold := r.launch("cold")
	w := r.awaitWorker("cold", "is not ready", notReady("cold"))
	described := w.Address == "127.0.0.1:1" && w.Zone == "east" && w.Labels["disk"] == "ssd"
	sized := w.Weight == 2 && w.ChainsMax != nil && *w.ChainsMax == 7
	if !described || !sized || w.Chains != 0 || cold.check() != 0 {
		r.t.Errorf("the servers list %+v", w)
	}
	cold.tell("ready")
	cold.owns()
	r.awaitWorker("cold", "has a load", func(w api.Worker) bool {
		cold.tell("load")
		return w.Load != nil && *w.Load == 42
	})
	cold.tell("not-ready")
	r.awaitWorker("cold", "is not ready again", notReady("busy"))
	if cold.check() == 0 {
		r.t.Error("it has lost its chain")
	}
}

// An idle chain on demand is deleted, and a failure is logged and reported.
func (r *trial) idleAndFail() {
	ann := r.launch("ann")
	admin := r.any()
	use := func(key string) (chain string) {
		r.eventually(time.Minute, key+" is used", func() error {
			found, err := admin.Use(r.t.Context(), r.pool, key)
			if err == nil {
				chain = found.Chain
			}
			return err
		})
		return chain
	}
	use("idle")
	ann.did("started", 1)
	r.eventually(time.Minute, "the chain is deleted", func() error {
		p, err := admin.Pool(r.t.Context(), r.pool)
		if err == nil && p.Chains != 0 {
			err = fmt.Errorf("the pool has %d chains", p.Chains)
		}
		return err
	})
	failing := use("fail")
	r.await(".*(the disk is on fire)", 1)
	r.eventually(time.Minute, "the history has the failure", func() error {
		list, err := admin.Decisions(r.t.Context(), client.DecisionFilter{Chain: failing})
		text, _ := json.Marshal(list)
		if err == nil && !strings.Contains(string(text), "gave-up") {
			err = fmt.Errorf("it has %s", text)
		}
		return err
	})
}

// A worker that can never join ends, and says why.
func (r *trial) beRefused() {
	// It has no TLS, so it also shows that HTTP_PROXY is not used.
	echo := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		w.WriteHeader(http.StatusUnauthorized)
		fmt.Fprintf(w, `{"code": "unauthorized", "detail": "no entry for %s"}`, req.Header.Get("Authorization"))
	}))
	defer echo.Close()
	for _, test := range []struct {
		env []string
		why string
	}{
		{[]string{"HOLDFAST_TOKEN=" + r.secret + "x"}, "unauthorized"},
		{[]string{"HOLDFAST_TOKEN=" + r.secret + "\nx"}, "several lines"},
		{[]string{"HOLDFAST_CACERT=", "SSL_CERT_FILE="}, "certificate"},
		{[]string{"HOLDFAST_ADDR=" + echo.URL}, "no entry for Bearer"},
	} {
		p := r.launch("ann", test.env...)
		if code := p.ExitCode(); code != 1 || !strings.Contains(p.Output(), test.why) {
			r.t.Errorf("want status 1 and %q, got %d and:\n%s", test.why, code, p.Output())
		}
	}
}

// The program of the manual has at most 15 lines, owns a chain, and gives it back at SIGTERM.
func (r *trial) followManual() {
	text := source{"docs/build/libraries.md", r.library.manual}.read(r.t)
	if lines := strings.Count(text, "\n"); lines > 15 {
		r.t.Errorf("the program has %d lines", lines)
	}
	file := filepath.Join(r.project, "main"+filepath.Ext(r.library.puppet[0]))
	if err := os.WriteFile(file, []byte(strings.ReplaceAll(text, "jobs", r.pool)), 0o600); err != nil {
		r.t.Fatal(err)
	}
	p := procs.Start(r.t, procs.Spec{Cmd: r.program([]string{file}), Log: r.out})
	r.await("(started) "+r.chain(), 1)
	p.Stop(syscall.SIGTERM)
	r.await("(stopped) "+r.chain(), 1)
	r.awaitWorkers(0)
}

// loseLeader kills the leader, and the workers must keep their tokens for a whole lease. On a busy machine an
// election may outlast the lease, so there are several attempts. In each, they must find another server.
func loseLeader(m *machines, puppets []*puppet) {
	kept := map[*puppet]bool{}
	for attempt := 0; attempt < 4 && len(kept) < len(puppets); attempt++ {
		tokens := map[*puppet]uint64{}
		for _, p := range puppets {
			tokens[p] = p.owns()
		}
		leader := m.leader()
		m.kill(leader)
		<-time.After(libraryLease)
		for _, p := range puppets {
			if p.owns() == tokens[p] {
				kept[p] = true
			}
		}
		m.start(leader)
		m.awaitReady()
	}
	for _, p := range puppets {
		if !kept[p] {
			m.t.Errorf("%s has lost its chain with each leader", p.trial.pool)
		}
	}
}

// loseAllServers kills all servers for more than a lease. The workers must stop, and go on with new tokens.
func loseAllServers(m *machines, puppets []*puppet) {
	tokens := map[*puppet]uint64{}
	for _, p := range puppets {
		tokens[p] = p.owns()
	}
	for _, i := range m.all() {
		m.kill(i)
	}
	<-time.After(libraryLease)
	for _, p := range puppets {
		if token := p.check(); token != 0 {
			m.t.Errorf("%s serves with token %d after its lease", p.trial.pool, token)
		}
		p.did("cancelled", tokens[p])
	}
	m.startAll()
	for _, p := range puppets {
		if token := p.owns(); token <= tokens[p] {
			m.t.Errorf("%s has token %d after %d", p.trial.pool, token, tokens[p])
		}
	}
}
