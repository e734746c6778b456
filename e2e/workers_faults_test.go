//go:build e2e && linux

package e2e

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/e2e/internal/procs"
)

const (
	workerLease = 2 * time.Second
	servers     = 3
	poolSlots   = 6
)

// crowd is three servers, and workers that record when they act. The pool "stop" has two workers of
// each kind, and the pool "continue" has one. Servers and workers are numbered together, from 1.
type crowd struct {
	*machines
	records string
	workers map[int]*crowdWorker

	mu      sync.Mutex
	busy    map[int]bool // has a fault
	resumed []resumption
	faults  map[string]int
}

type crowdWorker struct {
	name, pool, kind string
	process          *procs.Process
}

// TestWorkersUnderFaults: servers and workers of all three kinds are killed, paused, and cut off in one
// direction, several at a time. No chain of a pool that stops on silence may have two owners, no token
// may go back, and in the end all chains must be owned. HOLDFAST_FAULTS is the number of faults.
//
// As in [examine], a paused process cannot stop, so it has 106 ms after the pause. The processes of
// holdfast run get no such time, because they are not paused with it.
func TestWorkersUnderFaults(t *testing.T) {
	needPython(t)
	t.Parallel()
	count, _ := strconv.Atoi(os.Getenv("HOLDFAST_FAULTS"))
	seed, _ := strconv.ParseUint(os.Getenv("HOLDFAST_SEED"), 10, 64)
	seed = cmp.Or(seed, rand.Uint64())
	kinds := []string{"kill", "pause", "mute", "deafen"}
	var w *network
	if why := noNamespaces(); why == "" {
		w = newNetwork(t, servers+9)
	} else if kinds = kinds[:2]; count > 0 {
		t.Fatal(why)
	}
	c := gather(t, w)
	began := time.Now()
	c.torment(cmp.Or(count, 6), kinds, seed)
	c.eventually(time.Minute, "all chains are owned again", c.allOwned)
	for i := range c.workers {
		c.killWorker(i)
	}
	t.Logf("seed %d; faults in %v: %s", seed, time.Since(began).Round(time.Second), c.totals())
	all := readOwnerships(t, c.records)
	for _, pool := range []string{api.OnSilenceStop, api.OnSilenceContinue} {
		own := slices.DeleteFunc(slices.Clone(all), func(o ownership) bool { return !strings.HasPrefix(o.chain, pool) })
		twice, back, late := examine(own, c.resumed)
		wrong := slices.Concat(twice, back)
		if pool == api.OnSilenceContinue {
			_, back, _ = examine(withoutLateStarts(own, c.resumed), c.resumed)
			wrong = back
		}
		for _, what := range wrong {
			t.Error(what)
		}
		t.Logf("on_silence %s: %d ownerships; moments with two owners: %d; tokens that went back: %d; stopped within %v after a pause",
			pool, len(own), len(twice), len(back), late.Round(time.Millisecond))
	}
}

// gather starts the crowd, and waits until all chains are owned.
func gather(t *testing.T, w *network) *crowd {
	t.Helper()
	c := &crowd{
		machines: bootVoters(t, servers, w), records: t.TempDir(),
		workers: map[int]*crowdWorker{}, busy: map[int]bool{}, faults: map[string]int{},
	}
	admin := c.retrying(time.Minute, 1, 2, 3)
	createPool(c.machines, admin, api.OnSilenceStop, api.PoolPut{Slots: new(2 * poolSlots)})
	createPool(c.machines, admin, api.OnSilenceContinue, api.PoolPut{Slots: new(poolSlots), OnSilence: api.OnSilenceContinue})
	for _, pool := range []string{api.OnSilenceStop, api.OnSilenceStop, api.OnSilenceContinue} {
		for _, kind := range []string{"go", "python", "run"} {
			i := servers + 1 + len(c.workers)
			c.workers[i] = &crowdWorker{name: fmt.Sprint(kind, "-", i), pool: pool, kind: kind}
			c.startWorker(i)
		}
	}
	c.eventually(time.Minute, "all chains are owned", c.allOwned)
	return c
}

func (c *crowd) startWorker(i int) {
	w := c.workers[i]
	args := map[string][]string{
		"go":     {os.Args[0], recorderArg, w.pool},
		"python": {"python3", "testdata/recorded_test.py", pythonWorker, w.pool},
		"run":    {c.bin, "run", "--pool", w.pool, "--", os.Args[0], recorderArg, asCommand},
	}[w.kind]
	var urls []string
	for j := range servers {
		urls = append(urls, "http://"+c.http((i+j)%servers+1))
	}
	cmd := procs.Command(c.network.namespace(i), args...)
	cmd.Env = append(os.Environ(), "HOLDFAST_ADDR="+strings.Join(urls, ","), "WORKER_NAME="+w.name, "WORKER_RECORDS="+c.records,
		"no_proxy=*", "NO_PROXY=*")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	w.process = c.group.Start(procs.Spec{Cmd: cmd, Log: filepath.Join(c.dir, w.name+".log")})
}

// killWorker kills a worker, which must not have ended by itself.
func (c *crowd) killWorker(i int) {
	w := c.workers[i]
	w.process.Kill()
	if code := w.process.ExitCode(); code >= 0 {
		c.t.Errorf("%s has ended by itself, with exit code %d", w.name, code)
	}
}

// allOwned checks that every chain has an owner that acts for it, and that nobody else does.
func (c *crowd) allOwned() error {
	since, acting := awake()-pausedFor, map[string][]uint64{}
	for _, o := range readOwnerships(c.t, c.records) {
		if o.periods[len(o.periods)-1].last > since {
			acting[o.chain] = append(acting[o.chain], o.token)
		}
	}
	if len(acting) != 3*poolSlots {
		return fmt.Errorf("workers act only for %v", acting)
	}
	admin := c.retrying(0, 1, 2, 3)
	for id, tokens := range acting {
		chain, err := admin.Chain(c.t.Context(), id)
		if err != nil {
			return err
		}
		if chain.Owner == nil || !slices.Equal(tokens, []uint64{chain.Owner.Token}) {
			return fmt.Errorf("%s has the owner %+v, but workers act with the tokens %v", id, chain.Owner, tokens)
		}
	}
	return nil
}

// torment causes faults, three at a time. Each round has all kinds in a new order, twice for workers and
// once for servers.
func (c *crowd) torment(count int, kinds []string, seed uint64) {
	var round []func(*rand.Rand)
	for _, kind := range kinds {
		for _, server := range []bool{false, false, true} {
			round = append(round, func(rng *rand.Rand) { c.fault(rng, kind, server) })
		}
	}
	next := make(chan func(*rand.Rand))
	var lanes sync.WaitGroup
	for lane := range uint64(3) {
		lanes.Go(func() {
			rng := rand.New(rand.NewPCG(seed, lane+1))
			for fault := range next {
				fault(rng)
			}
		})
	}
	rng := rand.New(rand.NewPCG(seed, 0))
	for n := range count {
		if n%len(round) == 0 {
			rng.Shuffle(len(round), func(i, j int) { round[i], round[j] = round[j], round[i] })
		}
		next <- round[n%len(round)]
	}
	close(next)
	lanes.Wait()
}

// choose returns a server or a worker without a fault, and what it is. The leader is chosen more often.
func (c *crowd) choose(rng *rand.Rand, server bool) (int, string) {
	leader := 0
	if server {
		leader = c.leads(c.t.Context())
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for {
		i := servers + 1 + rng.IntN(len(c.workers))
		what := c.workers[i].kind
		if server {
			if i, what = 1+rng.IntN(servers+1), "follower"; leader != 0 && (i > servers || i == leader) {
				i, what = leader, "leader"
			}
		}
		if !c.busy[i] && server == (i <= servers) {
			c.busy[i] = true
			return i, what
		}
	}
}

// fault causes a fault and ends it. Most last longer than the lease.
func (c *crowd) fault(rng *rand.Rand, kind string, server bool) {
	i, what := c.choose(rng, server)
	last := func() { wait(c.t.Context(), rng, 500, 5000) }
	switch {
	case kind == "kill" && server:
		c.kill(i)
		last()
		c.start(i)
	case kind == "kill":
		c.killWorker(i)
		last()
		c.startWorker(i)
	case kind == "pause" && server:
		c.process(i).Signal(syscall.SIGSTOP)
		last()
		c.process(i).Signal(syscall.SIGCONT)
	case kind == "pause":
		c.pauseWorker(c.workers[i], last)
	default:
		c.partition(i, kind == "mute", c.network.cut)
		last()
		c.partition(i, kind == "mute", c.network.mend)
	}
	wait(c.t.Context(), rng, 500, 2500) // so that it owns something again
	c.mu.Lock()
	defer c.mu.Unlock()
	c.busy[i] = false
	c.faults[kind+" "+what]++
}

// pauseWorker stops the process group of a worker for a while.
func (c *crowd) pauseWorker(w *crowdWorker, last func()) {
	_ = syscall.Kill(-w.process.Pid, syscall.SIGSTOP)
	last()
	c.mu.Lock()
	defer c.mu.Unlock()
	if w.kind != "run" || w.pool == api.OnSilenceContinue {
		c.resumed = append(c.resumed, resumption{w.name, awake()})
	}
	_ = syscall.Kill(-w.process.Pid, syscall.SIGCONT)
}

// partition changes the links from a server or worker to all its peers, or those from them.
func (c *crowd) partition(i int, outgoing bool, change func(from, to int)) {
	for j := 1; j <= servers+len(c.workers); j++ {
		switch {
		case j == i || min(i, j) > servers:
		case outgoing:
			change(i, j)
		default:
			change(j, i)
		}
	}
}

// totals returns a table of the faults.
func (c *crowd) totals() string {
	victims := []string{"leader", "follower", "go", "python", "run"}
	text, sum := fmt.Sprintf("\n%-6s", ""), 0
	for _, what := range victims {
		text += fmt.Sprintf(" %8s", what)
	}
	for _, kind := range []string{"kill", "pause", "mute", "deafen"} {
		text += fmt.Sprintf("\n%-6s", kind)
		for _, what := range victims {
			text += fmt.Sprintf(" %8d", c.faults[kind+" "+what])
			sum += c.faults[kind+" "+what]
		}
	}
	return strconv.Itoa(sum) + text
}
