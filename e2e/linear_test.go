//go:build e2e

package e2e

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/e2e/internal/lincheck"
)

// linearClients is the number of concurrent clients.
const linearClients = 10

// TestLinear: ten clients write, compare-and-set, delete and read a few chains through all
// nodes, at every consistency level and with retries, while nodes are killed, suspended or
// cut off. Eight more share a Go client, which must join some of their writes. No answer may
// contradict docs/internals/rules.md#s20 or #s21. At the end, all nodes have the same state and all
// acknowledged content.
//
// `make linear` sets these variables: HOLDFAST_LINEAR is the duration of a run, and
// HOLDFAST_LINEAR_RUNS, _NEMESIS, _NODES and _SEED are the number of runs, the kinds of
// nemesis (or none), the number of nodes, and the first seed.
func TestLinear(t *testing.T) {
	span, err := time.ParseDuration(cmp.Or(os.Getenv("HOLDFAST_LINEAR"), "10s"))
	if err != nil {
		t.Fatalf("HOLDFAST_LINEAR: %v", err)
	}
	runs, err := strconv.Atoi(cmp.Or(os.Getenv("HOLDFAST_LINEAR_RUNS"), "1"))
	if err != nil {
		t.Fatalf("HOLDFAST_LINEAR_RUNS: %v", err)
	}
	nodes := []int{3, 5}
	if given := os.Getenv("HOLDFAST_LINEAR_NODES"); given != "" {
		n, err := strconv.Atoi(given)
		if err != nil {
			t.Fatalf("HOLDFAST_LINEAR_NODES: %v", err)
		}
		nodes = []int{n}
	}
	seed := uint64(time.Now().UnixNano()) //nolint:gosec // any seed will do
	if given := os.Getenv("HOLDFAST_LINEAR_SEED"); given != "" {
		if seed, err = strconv.ParseUint(given, 10, 64); err != nil {
			t.Fatalf("HOLDFAST_LINEAR_SEED: %v", err)
		}
	}
	why := noNamespaces()
	for _, kind := range strings.Fields(cmp.Or(os.Getenv("HOLDFAST_LINEAR_NEMESIS"), "kill stop netns mixed")) {
		t.Run(kind, func(t *testing.T) {
			if kind == "netns" && why != "" {
				t.Skipf("no partitions: %s", why)
			}
			fmt.Fprintln(t.Output(), "| run | nemesis | nodes | seed | put/delete/content/linearizable/leader/stale "+
				"| ok/refused/failed/unknown | joined | faults | porcupine |")
			for run := range runs {
				linear{kind: kind, nodes: nodes[run%len(nodes)], seed: seed + uint64(run), span: span, netns: why == ""}.run(t, run+1)
			}
			if why != "" {
				t.Logf("without partitions: %s", why)
			}
		})
	}
}

// linear is one run.
type linear struct {
	kind  string
	nodes int
	seed  uint64
	span  time.Duration
	netns bool
}

// nemeses returns the kinds of faults, and how many nemeses run at once.
func (l linear) nemeses() (kinds []string, atOnce int) {
	switch {
	case l.kind == "none":
		return nil, 0
	case l.kind != "mixed":
		return []string{l.kind}, 1
	case l.netns:
		return []string{"kill", "stop", "netns"}, 2
	}
	return []string{"kill", "stop"}, 2
}

func (l linear) run(t *testing.T, number int) {
	t.Run(strconv.Itoa(number), func(t *testing.T) {
		t.Logf("seed %d", l.seed)
		var wires *network
		if l.netns {
			wires = newNetwork(t, l.nodes)
		}
		m := bootVoters(t, l.nodes, wires)
		w := &workload{m: m, history: new(lincheck.History), began: time.Now(), last: map[string]lincheck.Answer{}}
		t.Cleanup(func() { l.keep(t, w) })
		rng := func(i uint64) *rand.Rand { return rand.New(rand.NewPCG(l.seed, i)) }
		first := &user{workload: w, id: linearClients, rng: rng(linearClients)}
		first.fill()

		ctx, cancel := context.WithTimeout(t.Context(), l.span)
		defer cancel()
		kinds, atOnce := l.nemeses()
		n := &nemesis{m: m, kinds: kinds, faults: map[string]int{}}
		var all sync.WaitGroup
		for i := range atOnce {
			all.Go(func() { n.run(ctx, rng(uint64(100+i))) })
		}
		for i := range linearClients {
			u := &user{workload: w, id: i, rng: rng(uint64(i))}
			all.Go(func() { u.run(ctx) })
		}
		var joiners []*user
		for i := range linearJoiners {
			id := linearClients + 1 + i
			joiners = append(joiners, &user{workload: w, id: id, rng: rng(uint64(id))})
		}
		all.Go(func() { w.joined = w.join(ctx, joiners) })
		watching, stop := context.WithCancel(t.Context())
		defer stop()
		sees, states := w.watch(watching), w.compare(watching)
		all.Wait()

		m.awaitReady()
		first.rest()
		w.agree()
		sees.all()
		stop()
		<-states
		l.check(t, w, n, number)
	})
}

// check checks the history and prints a line of the table.
func (l linear) check(t *testing.T, w *workload, n *nemesis, number int) {
	ops := w.history.Ops()
	v := lincheck.Check(ops, lincheck.Options{Undisturbed: l.kind == "none" || l.kind == "kill", Timeout: time.Minute})
	kinds, outcomes := lincheck.Counts(ops)
	fmt.Fprintf(t.Output(), "| %d | %s | %d | %d | %s | %s | %d | %v | %s, %d in %v |\n", number, l.kind, l.nodes,
		l.seed, kinds, outcomes, w.joined, n, v.Porcupine, v.Ordered, v.Took.Round(time.Millisecond))
	if w.joined == 0 {
		t.Error("no joined write was answered")
	}
	for _, text := range w.violations[:min(5, len(w.violations))] {
		t.Error(text)
	}
	for _, one := range v.Violations[:min(5, len(v.Violations))] {
		t.Error(one)
	}
}

// keep saves the history, a picture of it, and the files of all nodes after a failure, in a
// directory that outlives the test.
func (l linear) keep(t *testing.T, w *workload) {
	if !t.Failed() {
		return
	}
	dir, err := os.MkdirTemp("", "holdfast-linear-") //nolint:usetesting // it must outlive the test
	if err != nil {
		t.Error(err)
		return
	}
	t.Logf("the history, a picture of it, and the files of the nodes are in %s", dir)
	for i := 1; i <= l.nodes; i++ {
		w.m.kill(i)
	}
	ops := w.history.Ops()
	v := lincheck.Check(ops, lincheck.Options{Timeout: time.Minute})
	for _, err := range []error{
		lincheck.Save(filepath.Join(dir, "history.json"), ops),
		v.Draw(filepath.Join(dir, "history.html")),
		os.CopyFS(filepath.Join(dir, "nodes"), os.DirFS(w.m.dir)),
	} {
		if err != nil {
			t.Error(err)
		}
	}
}

// fill creates the blobs with their first content.
func (u *user) fill() {
	u.m.t.Helper()
	m := u.m
	c := m.retrying(time.Minute, m.all()...)
	for _, id := range u.blobs() {
		op := lincheck.Op{Client: u.id, Kind: lincheck.Put, Chain: id, Key: client.NewKey(), Call: u.now(), Node: "any"}
		r := u.request(op)
		r.op.Value = "" // without labels
		three := 3
		chain, err := c.PutChain(m.t.Context(), id, api.Spec{Desired: &three}, client.Key(op.Key))
		if err != nil {
			m.t.Fatal(err)
		}
		r.op.Return, r.op.Result = u.now(), lincheck.OK
		r.op.Answer = lincheck.Answer{Exists: true, Created: true, Generation: chain.Generation, Revision: chain.Generation}
		u.history.Add(r.op)

		u.sent++
		r = u.request(lincheck.Op{Client: u.id, Kind: lincheck.PutContent, Chain: id, Key: client.NewKey(), Call: u.now()})
		r.op.Return = lincheck.Never
		m.eventually(time.Minute, "the first content is accepted", func() error {
			if u.attempt(r, 1+u.rng.IntN(m.count), 30*time.Second); r.op.Result != lincheck.OK {
				return fmt.Errorf("%v", &r.op)
			}
			return nil
		})
		r.op.Return = u.now()
		u.learn(&r.op)
		u.history.Add(r.op)
	}
}

// rest reads every chain at the end, so that the history contains the result of all writes,
// and every content through every node.
func (u *user) rest() {
	u.m.t.Helper()
	for _, id := range append(u.registers(), u.blobs()...) {
		r := &request{op: lincheck.Op{Client: u.id, Kind: lincheck.Read, Chain: id, Level: api.Linearizable}}
		u.m.eventually(time.Minute, "a linearizable read of "+id+" is answered", func() error {
			r.op.Call = u.now()
			u.attempt(r, 1+u.rng.IntN(u.m.count), 10*time.Second)
			if r.op.Return = u.now(); r.op.Result != lincheck.OK {
				return fmt.Errorf("%v", &r.op)
			}
			return nil
		})
		u.history.Add(r.op)
		if r.op.Answer.Content == "" {
			continue
		}
		for i := 1; i <= u.m.count; i++ {
			u.m.eventually(time.Minute, fmt.Sprintf("n%d serves the content of %s", i, id), func() error {
				return u.serves(i, id, r.op.Answer.Content)
			})
		}
	}
}

// serves checks that a node serves content with that hash.
func (u *user) serves(node int, id, sha string) error {
	content, err := u.m.retrying(0, node).Content(u.m.t.Context(), id, client.At(api.Linearizable))
	if err != nil {
		return err
	}
	defer content.Close()
	sum := sha256.New()
	if _, err := io.Copy(sum, content); err != nil {
		return err
	}
	if got := hex.EncodeToString(sum.Sum(nil)); got != sha {
		u.m.t.Errorf("acked-is-kept: n%d serves the content %s of %s, the state names %s", node, got, id, sha)
	}
	return nil
}

// agree waits until all nodes return the same chains and decisions, and checks the order of
// the decisions.
func (w *workload) agree() {
	w.m.t.Helper()
	// A countdown runs on between two requests. It follows from last_rebalance, which is compared.
	countdown := regexp.MustCompile(`"cooldown_remaining":[0-9.]+`)
	for _, path := range []string{"/v1/chains?consistency=stale&limit=1000", "/v1/decisions?consistency=stale&limit=1000"} {
		w.m.eventually(time.Minute, "all nodes return the same at "+path, func() error {
			var first []byte
			for i := 1; i <= w.m.count; i++ {
				body, err := w.get(i, path)
				body = countdown.ReplaceAll(body, nil)
				switch {
				case err != nil:
					return err
				case first == nil:
					first = body
				case !bytes.Equal(first, body):
					return fmt.Errorf("n%d returns\n%.3000s\nand n1\n%.3000s", i, body, first)
				}
			}
			return nil
		})
	}
	list, err := w.m.retrying(retryTimeout, w.m.all()...).Decisions(w.m.t.Context(), client.DecisionFilter{Limit: 1000})
	if err != nil {
		w.m.t.Fatal(err)
	}
	for i := 1; i < len(list.Decisions); i++ {
		newer, older := list.Decisions[i-1], list.Decisions[i]
		if newer.Index < older.Index || newer.Term < older.Term || newer.Revision < older.Revision {
			w.violation("history: the decision at revision %d, index %d, term %d follows the one at %d, %d, %d",
				newer.Revision, newer.Index, newer.Term, older.Revision, older.Index, older.Term)
		}
	}
}

// get returns the response of a node.
func (w *workload) get(node int, path string) ([]byte, error) {
	req, err := http.NewRequestWithContext(w.m.t.Context(), http.MethodGet, "http://"+w.m.http(node)+path, http.NoBody)
	if err != nil {
		return nil, err
	}
	resp, err := w.m.web.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("n%d returned %s: %s", node, resp.Status, body)
	}
	return body, err
}
