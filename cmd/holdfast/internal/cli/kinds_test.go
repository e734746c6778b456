package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/agentcmd"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/clustercmd"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/testing/memrunner"
	"github.com/holdfast-cluster/holdfast/internal/testing/memstore"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/testcluster"
	"github.com/holdfast-cluster/holdfast/worker"
)

// kinds is a set of kinds of chain, the rows of the table.
type kinds int

const (
	isStored kinds = 1 << iota
	isExternal
	isOwned
	isSlot
	isOnDemand
	isAcked

	withContent = isStored | isOwned
	withCopies  = withContent | isExternal | isAcked
	inPool      = isSlot | isOnDemand
	withOwner   = isOwned | isAcked | inPool
	anyKind     = withCopies | inPool
)

var kindNames = map[kinds]string{
	isStored: "stored", isExternal: "external", isOwned: "owned",
	isSlot: "slot", isOnDemand: "on demand", isAcked: "acks",
}

// column is a command, or "spec" and a field, with a cell for each kind. Words after those name a variant.
type column struct {
	name  string
	cells cells
}

type cells map[kinds]func(*cell)

func allColumns() []column { return slices.Concat(fieldColumns(), chainColumns(), clusterColumns()) }

// Commands and routes that have no column.
var (
	commandsWithoutCells = []string{
		// They ask no cluster.
		"backup list", "backup prune", "backup verify", "snapshot inspect",
		"bench", "completion", "help", "sim", "tls", "token", "version",
		// They run until they are stopped.
		"adapter", "agent", "dev", "events", "proxy", "run", "top",
		// It concerns the consensus. A recovery treats chains as a snapshot restore does.
		"raft",
	}
	routesWithoutCells = []string{
		// Programs call them, not operators.
		"get-assignments", "post-reports", "post-ownership", "get-owns", "post-steps", "sync-worker",
		"commit-content", "supply-contents", "livez", "readyz", "metrics", "report-unreachable", "withdraw-unreachable",
		// They serve the commands above, and the page.
		"events", "get-activity", "get-overview", "get-raft", "transfer-leadership",
		// It commits the same operation as patch-config.
		"put-config",
		// It carries requests to put-chain and delete-chain, whose handlers serve them.
		"write-chains",
	}
)

// Every command and every field of a spec must have a column, and every column one cell for each kind.
func TestKindsTableIsComplete(t *testing.T) {
	var wanted []string
	for i := range reflect.TypeFor[api.Spec]().NumField() {
		key, _ := clustercmd.SpecKey(i)
		wanted = append(wanted, "spec "+key)
	}
	if fields := reflect.TypeFor[placement.Spec]().NumField(); fields != len(wanted) {
		t.Errorf("a spec has %d fields in the state, and %d in the API", fields, len(wanted))
	}
	var walk func(*cobra.Command)
	walk = func(parent *cobra.Command) {
		for _, cmd := range parent.Commands() {
			name := strings.TrimPrefix(cmd.CommandPath(), "holdfast ")
			if !cmd.Hidden && !slices.Contains(commandsWithoutCells, name) {
				wanted = append(wanted, name)
				walk(cmd)
			}
		}
	}
	walk(rootCommand(&kit.Program{}))
	all := allColumns()
	for _, name := range wanted {
		if !slices.ContainsFunc(all, func(c column) bool { return strings.HasPrefix(c.name+" ", name+" ") }) {
			t.Errorf("%s has no column: say what it does to each kind of chain", name)
		}
	}
	for _, c := range all {
		var covered, sum kinds
		for k := range c.cells {
			covered |= k
			sum += k
		}
		if covered != anyKind || sum != anyKind {
			t.Errorf("%s does not have exactly one cell for each kind", c.name)
		}
	}
}

// For each kind of chain, each operation and each field of a spec must show its effect, be refused by
// name, or warn that it has none. Together the cells must use every route.
func TestKinds(t *testing.T) {
	var routes routeUse
	rows := 0
	for kind, name := range kindNames {
		t.Run(name, func(t *testing.T) {
			if kind != isSlot {
				sweep.Long(t)
			}
			rows++
			synctest.Test(t, func(t *testing.T) {
				x := startRow(t, kind)
				routes.watch(x.console)
				for i, c := range allColumns() {
					x.run(i, c)
				}
			})
		})
	}
	for _, id := range routes.unused {
		if rows == len(kindNames) && !slices.Contains(routesWithoutCells, id) {
			t.Errorf("no cell uses the route %s: say what it does to each kind of chain", id)
		}
	}
}

// routeUse finds the routes of the OpenAPI document that no command asks for.
type routeUse struct {
	mu     sync.Mutex
	mux    http.ServeMux
	unused map[string]string // ids by pattern
}

func (u *routeUse) watch(c *console) {
	if u.unused == nil {
		u.load(c)
	}
	c.request = func(r *http.Request) error {
		u.mu.Lock()
		defer u.mu.Unlock()
		_, pattern := u.mux.Handler(r)
		delete(u.unused, pattern)
		return nil
	}
}

func (u *routeUse) load(c *console) {
	tr := &http.Transport{DisableKeepAlives: true}
	c.connect(tr)
	resp, err := (&http.Client{Transport: tr}).Get("http://" + c.Node(1).HTTPAddr() + "/openapi.json")
	if err != nil {
		c.t.Fatal(err)
	}
	defer resp.Body.Close()
	var document struct {
		Paths map[string]map[string]struct{ OperationID string }
	}
	err = json.NewDecoder(resp.Body).Decode(&document)
	c.check(err == nil && len(document.Paths) > 0, "the OpenAPI document: %v", err)
	u.unused = map[string]string{}
	for path, methods := range document.Paths {
		for method, operation := range methods {
			pattern := strings.ToUpper(method) + " " + path
			u.mux.Handle(pattern, http.NotFoundHandler())
			u.unused[pattern] = operation.OperationID
		}
	}
}

// cell is a new chain of one kind in the cluster of its row. There, n1 has the only vote and the built-in
// store, and is cordoned. n2 and n4 are in zone b, n3 and n5 in zone a.
//
// In a command line, CHAIN is the chain, and NEW an id that is free. A chain with copies has three:
// SPARE is the node without one, and HOLDER the other node of that zone.
type cell struct {
	*console
	kind  kinds
	fleet *memstore.Fleet
}

func startRow(t *testing.T, kind kinds) *cell {
	x := &cell{kind: kind, fleet: memstore.New(func(err error) { t.Error(err) })}
	x.fleet.Announce(holder.Features{Stop: true, SetAside: true})
	x.console = startConsole(t, testcluster.Options{
		Nodes: 5, NonVoters: 4, Zones: []string{"a", "b"},
		Replicated: func(cfg *placement.Config) { cfg.DropGrace = 0 },
		Config: func(i int, cfg *agent.Config) {
			cfg.CapacityBytes = 1 << 30
			cfg.ServiceAddr = cfg.Node + ":80"
			cfg.Labels = map[string]string{"name": cfg.Node}
			cfg.Resources = map[string]float64{"of_" + cfg.Node: 1}
			cfg.ExternalRunner = i > 1 && kind == isExternal
			if i > 1 && kind == isAcked {
				cfg.Own = nil
				cfg.Adapter = x.fleet.Adapter(placement.NodeID(cfg.Node))
			}
		},
	})
	x.do("node cordon n1")
	switch kind {
	case isExternal:
		var runners sync.WaitGroup
		t.Cleanup(runners.Wait)
		for i := 2; i <= x.Len(); i++ {
			node := x.Client(i)
			runners.Go(func() { new(memrunner.Runner).Serve(t.Context(), node, string(x.ID(i))) })
		}
	case isSlot:
		x.do(fmt.Sprint("pool create p --slots ", len(allColumns())))
	case isOnDemand:
		x.do("pool create p --on-demand")
	}
	if kind&inPool != 0 {
		for _, address := range []string{"w1:80", "w2:80"} {
			x.StartWorker(worker.Config{
				Pool: "p", Own: agentcmd.OwnUntilAsked, Name: address[:2], Address: address, Servers: []string{x.URL(1)},
			})
		}
	}
	x.Settle()
	return x
}

// cellFailure ends a cell, but not its row: a bubble has no subtests.
type cellFailure string

func (x *cell) run(i int, c column) {
	defer x.reset()
	defer func() {
		x.failf = x.t.Fatalf
		switch failure := recover().(type) {
		case nil:
		case cellFailure:
			x.t.Errorf("cell %q: %s\n%s", c.name, failure, x.try(x.t.Context(), "chain show CHAIN").out)
		default:
			panic(failure)
		}
	}()
	x.failf = func(format string, args ...any) { panic(cellFailure(fmt.Sprintf(format, args...))) }
	x.prepare(i)
	for k, test := range c.cells {
		if k&x.kind != 0 {
			test(x)
		}
	}
}

func (x *cell) prepare(i int) {
	x.newFiles()
	x.words["CHAIN"] = fmt.Sprint("c", i)
	x.words["NEW"] = fmt.Sprint("new", i)
	x.words["KEY"] = fmt.Sprint("key", i)
	x.words["FLAGS"] = map[kinds]string{
		isOwned: "--owned", isAcked: "--acks 1", isSlot: "--pool p", isOnDemand: "--pool p",
	}[x.kind]
	switch x.kind {
	case isSlot:
		x.words["CHAIN"] = fmt.Sprint("p-", i)
	case isOnDemand:
		var found api.Lookup
		x.decode("pool lookup p KEY --create", &found)
		x.words["CHAIN"] = found.Chain
	default:
		x.do("chain create CHAIN FLAGS")
	}
	x.serves()
	if x.kind&withContent != 0 {
		x.write("first")
		x.serves()
	}
	for _, pair := range [][2]string{{"n2", "n4"}, {"n4", "n2"}, {"n3", "n5"}, {"n5", "n3"}} {
		if !x.on(pair[0]) {
			x.words["SPARE"] = pair[0]
			x.words["HOLDER"] = pair[1]
		}
	}
}

// reset undoes what a cell may have done to the cluster.
func (x *cell) reset() {
	if x.state().Freeze != nil {
		x.do("thaw")
	}
	for i := 2; i <= x.Len(); i++ {
		id := x.ID(i)
		if !x.Running(i) {
			x.fleet.Set(id, 0)
			x.Restart(i)
			<-x.Node(i).Ready()
		}
		x.until("the node is back", func() bool { return x.state().Node(id).Inventoried })
		if n := x.state().Node(id); !n.Open() || n.Weight != placement.ScoreOne {
			x.do("node uncordon " + string(id))
			x.do("node weight " + string(id) + " 1")
		}
	}
	if x.kind != isSlot {
		x.state().Chains.Ascend("", func(id placement.ChainID, _ *placement.Chain) bool {
			x.do("chain delete --purge --reason test " + string(id))
			return true
		})
	}
}

func (x *cell) id() placement.ChainID { return placement.ChainID(x.words["CHAIN"]) }

func (x *cell) chain() *placement.Chain { return x.state().Chain(x.id()) }

func (x *cell) owner() *placement.Owner { return x.state().Owner(x.id()) }

func (x *cell) node(word string) placement.NodeID { return placement.NodeID(x.expand(word)) }

func (x *cell) on(node string) bool { return x.chain().Holder(x.node(node)) != nil }

// serves waits until the chain has its copies, and an owner if it needs one.
func (x *cell) serves() {
	x.until("the chain is served", func() bool {
		c := x.chain()
		if c == nil || x.state().LiveCount(c) != c.Spec.Desired || len(c.Holders) != c.Spec.Desired {
			return false
		}
		if c.Spec.Acks != nil {
			return len(x.state().Replication(c.ID).Members) == c.Spec.Desired && x.fleet.Write(c.ID)
		}
		return !c.Spec.Owned || (!x.owner().Vacant() && x.owner().Yielding == "")
	})
}

// hasData waits until the chain is served with the data that it was given first.
func (x *cell) hasData() {
	x.serves()
	if x.kind&withContent != 0 {
		x.do("content get CHAIN", "first")
	}
	x.check(x.fleet.Counts(x.id()).Lost == 0, "confirmed writes are lost")
}

func (x *cell) write(text string) {
	var token placement.Token
	if !x.owner().Vacant() {
		token = x.owner().Token
	}
	x.do(fmt.Sprintf("content put CHAIN - --token %d < %s", token, text))
}

// leaves waits until the copy on HOLDER has been replaced.
func (x *cell) leaves() {
	x.until("the copy leaves", func() bool { return !x.on("HOLDER") })
	x.hasData()
}

// workers lets OWNER stand for the name of the worker that owns the chain, and OTHER for that of the other.
func (x *cell) workers() {
	x.serves()
	x.words["OWNER"] = x.state().WorkerAt(x.owner().Node).Name
	x.words["OTHER"] = map[string]string{"w1": "w2", "w2": "w1"}[x.words["OWNER"]]
}

// goesTo waits until the worker with that name owns the chain.
func (x *cell) goesTo(name string) {
	x.until("the chain goes to "+name, func() bool {
		return !x.owner().Vacant() && x.state().WorkerAt(x.owner().Node).Name == x.expand(name)
	})
}

// stays fails if the chain begins a move, or loses its owner, within three passes of the scheduler.
func (x *cell) stays() {
	before := x.chain().Revision
	x.Advance(1500 * time.Millisecond)
	x.check(x.chain().Revision == before, "the chain has changed: %+v", x.chain())
	x.check(x.kind&withOwner == 0 || !x.owner().Vacant(), "the chain has lost its owner")
}

// powerOff ends machines, and waits until the cluster has noticed.
func (x *cell) powerOff(nodes ...placement.NodeID) {
	for _, id := range nodes {
		x.fleet.Set(id, memstore.Off)
	}
	for _, id := range nodes {
		x.Kill(x.Number(id))
	}
	for _, id := range nodes {
		x.until("the node is dead", func() bool { return x.state().Node(id).State == placement.NodeDead })
	}
}

// another creates a chain of the same kind with these flags, and makes it the cell's chain.
func (x *cell) another(flags string, words ...string) {
	x.words["CHAIN"] += "x"
	if strings.Contains(flags, "--desired 1") && x.kind == isAcked {
		flags += " --acks 0"
	}
	x.do("chain create CHAIN FLAGS "+flags, words...)
}

// shows returns a cell in which a command succeeds with these words.
func shows(line string, words ...string) func(*cell) {
	return func(x *cell) { x.do(line, words...) }
}

// refuses returns a cell in which a command changes nothing, and fails with these words.
func refuses(line string, words ...string) func(*cell) {
	return func(x *cell) { x.fails(line, words...) }
}

// undisturbed returns a cell in which commands succeed, and leave the chain alone.
func undisturbed(lines ...string) func(*cell) {
	return func(x *cell) {
		for _, line := range lines {
			x.do(line)
		}
		x.stays()
	}
}

// holdsBack returns a cell in which balance leaves a copy on a poor node from one command until the other.
func holdsBack(hold, release string) func(*cell) {
	return func(x *cell) {
		x.do(hold)
		x.do("node weight HOLDER 0.4")
		x.stays()
		x.do(release)
		x.leaves()
	}
}
