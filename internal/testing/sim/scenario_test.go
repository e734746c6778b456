package sim

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/simcluster"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// Each file of testdata/scenarios is a script for one safety rule. It has no random
// events. Every invariant is checked on every operation, and every plan is compared
// with the full Decide. A command prints what happened while it ran:
//
//	cluster nodes=3 [zones= capacity= services store] [cooldown=10s …]   found one, with this configuration
//	chain c1 desired=2 [min_ready=1 from=n1 …]            create it, or change its spec
//	existing c1 n1 n2             these nodes have data from before the cluster; only a store hashes it
//	put c1 [late]                 new content, stored on disks, then committed
//	advance 70s                   time passes, in steps of 0.5 s
//	pause 10m                     all processes are suspended for that long
//	crash | restart | cut | join n1, start n1 [new-disk]
//	pulls n1 take=6m | fail | well
//	reports n1 stuck | free       its reports are held back, or are not
//	plans stuck | free            the same for the leader's plans
//	fault proposal lost times=2   a fault of the random histories strikes at its next chances
//	arrive                        the oldest batch that is stuck reaches the log
//	leader-change [commits]       what the old one appended is committed first
//	scores n1=0.1 n2=0.9          what a scorer thinks of the nodes, for any chain
//	drain | cordon | uncordon | maintain | remove [allow-data-loss] | purge c1 n1 …
//	move c1 [from=n1] [to=n2], delete c1, freeze, thaw, config cooldown=10s …
//	save, restore, release-guard, resume-repair
//	replica                       a replica that was restored from a snapshot leads
//	show                          chains, nodes and disks
func TestScenarios(t *testing.T) {
	datadriven.Walk(t, "testdata/scenarios", func(t *testing.T, path string) {
		s := &script{}
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			t.Helper()
			if err := s.run(t, d); err != nil {
				t.Fatalf("%s: %s: %v\n%s", d.Pos, d.Cmd, err, s.news())
			}
			return s.news() + s.shown()
		})
	})
}

// script is a cluster in which only what a file says happens.
type script struct {
	*World
	read  int // how much of the log has been printed
	shows string
}

// news is what has happened since the last call.
func (s *script) news() string {
	lines := s.log[s.read:]
	s.read = len(s.log)
	if len(lines) == 0 {
		return ""
	}
	return strings.Join(lines, "\n") + "\n"
}

func (s *script) shown() string {
	text := s.shows
	s.shows = ""
	return text
}

func (s *script) run(t *testing.T, d *datadriven.TestData) error {
	t.Helper()
	if d.Cmd == "cluster" {
		return s.begin(t, d)
	}
	name := ""
	if len(d.CmdArgs) > 0 {
		name = d.CmdArgs[0].Key
	}
	switch d.Cmd {
	case "advance", "pause":
		span, err := time.ParseDuration(name)
		if err != nil {
			return err
		}
		if d.Cmd == "pause" {
			return s.step(span)
		}
		for end := s.now.Add(span); s.now < end; {
			if err := s.step(500 * time.Millisecond); err != nil {
				return err
			}
		}
		return s.contentKept()
	case "show":
		s.shows = s.picture()
		return nil
	case "fault":
		times := 0
		d.ScanArgs(t, "times", &times)
		var words []string
		for _, a := range d.CmdArgs[:len(d.CmdArgs)-1] {
			words = append(words, a.Key)
		}
		s.scripted[strings.Join(words, " ")] = times
		return nil
	case "scores":
		scores := map[placement.NodeID]float64{}
		for _, a := range d.CmdArgs {
			var f float64
			if _, err := fmt.Sscan(a.Vals[0], &f); err != nil {
				return err
			}
			scores[placement.NodeID(a.Key)] = f
		}
		s.scorers.Install(&scheduler.Custom{Score: func(_ *placement.Chain, n *placement.Node) (float64, bool) {
			score, ok := scores[n.ID]
			return score, ok
		}})
		return nil
	}
	if n := s.node(placement.NodeID(name)); n != nil {
		return s.toNode(d, n)
	}
	return s.toCluster(d, name)
}

// begin founds a cluster in which nothing happens by chance.
func (s *script) begin(t *testing.T, d *datadriven.TestData) error {
	t.Helper()
	nodes, zones, capacity := 3, 0, 1<<20
	d.MaybeScanArgs(t, "nodes", &nodes)
	d.MaybeScanArgs(t, "zones", &zones)
	d.MaybeScanArgs(t, "capacity", &capacity)
	s.World = New(Options{Nodes: nodes, Quiet: true, Trace: true})
	if d.HasArg("store") {
		s.Seed = 1 // see emptyReady
	}
	s.sampled = 1
	s.scripted = map[string]int{}
	s.scorers.Install(nil)
	s.read = 0
	for i, n := range s.nodes {
		n.hardware.capacity = int64(capacity)
		n.service.runs = d.HasArg("services")
		if zones > 0 {
			n.zone = fmt.Sprintf("z%d", i%zones+1)
		}
	}
	cfg, err := configured(slices.DeleteFunc(d.CmdArgs, func(a datadriven.CmdArg) bool {
		return a.Key == "nodes" || a.Key == "zones" || a.Key == "capacity" || a.Key == "services" || a.Key == "store"
	}), placement.DefaultConfig())
	if err != nil {
		return err
	}
	if err := s.found(cfg); err != nil {
		return err
	}
	return s.step(500 * time.Millisecond)
}

// configured changes the configuration as the arguments of a command say.
func configured(args []datadriven.CmdArg, cfg placement.Config) (placement.Config, error) {
	err := set(&cfg, args)
	cfg.BalanceMovesMax, cfg.DrainMovesMax = min(cfg.BalanceMovesMax, cfg.MovesMax), min(cfg.DrainMovesMax, cfg.MovesMax)
	return cfg, err
}

// set stores each key=value in the field of that name.
func set(target any, args []datadriven.CmdArg) error {
	for _, a := range args {
		if !simcluster.Set(simcluster.Field(target, a.Key), a.Vals[0]) {
			return fmt.Errorf("%s is no option here", a.Key)
		}
	}
	return nil
}

// toNode does the commands about one node.
func (s *script) toNode(d *datadriven.TestData, n *node) error {
	how := ""
	if len(d.CmdArgs) > 1 {
		how = d.CmdArgs[1].Key
	}
	switch d.Cmd {
	case "crash":
		n.crash()
	case "start", "restart":
		if n.up {
			n.crash()
		}
		if how == "new-disk" {
			n.wipe()
		}
		n.start()
	case "cut":
		n.cut = true
	case "join":
		n.cut = false
	case "reports":
		n.holds = how == "stuck"
	case "pulls":
		n.slow, n.fails = 0, how == "fail"
		if how == "take" {
			var err error
			n.slow, err = time.ParseDuration(d.CmdArgs[1].Vals[0])
			return err
		}
	case "drain", "cordon", "uncordon", "maintain":
		return s.order(&fsm.SetEligibility{Node: n.id, Eligibility: map[string]placement.Eligibility{
			"drain": placement.Draining, "cordon": placement.Cordoned, "uncordon": placement.Eligible, "maintain": placement.Maintenance,
		}[d.Cmd]})
	case "remove":
		return s.order(&fsm.RemoveNode{Node: n.id, AllowDataLoss: how == "allow-data-loss"})
	case "purge":
		return s.order(&fsm.PurgeOrphan{Node: n.id, Chain: placement.ChainID(how)})
	default:
		return fmt.Errorf("%s is no command about a node", d.Cmd)
	}
	return nil
}

// toCluster does the commands about chains and the cluster.
func (s *script) toCluster(d *datadriven.TestData, name string) error {
	id := placement.ChainID(name)
	switch d.Cmd {
	case "chain":
		return s.chain(d, id)
	case "existing":
		piece := s.newPiece(id, false)
		for _, a := range d.CmdArgs[1:] {
			s.node(placement.NodeID(a.Key)).find(piece)
		}
		return nil
	case "delete":
		return s.order(&fsm.DeleteChain{Chain: id})
	case "put":
		op := s.stage(s.Machine.View().Chain(id))
		if d.HasArg("late") {
			s.late = append(s.late, fsm.Batch{Now: s.Clock, Ops: []fsm.Op{op}})
			return nil
		}
		return s.apply(op)
	case "move":
		body := &fsm.Force{Chain: id}
		for _, a := range d.CmdArgs[1:] {
			if a.Key == "from" {
				body.From = placement.NodeID(a.Vals[0])
			} else {
				body.To = placement.NodeID(a.Vals[0])
			}
		}
		return s.order(body)
	case "config":
		cfg, err := configured(d.CmdArgs, s.Machine.View().Config)
		if err != nil {
			return err
		}
		return s.order(fsm.NewPutConfig(cfg))
	case "freeze":
		return s.order(&fsm.SetFreeze{})
	case "thaw":
		return s.order(&fsm.Thaw{})
	case "release-guard":
		return s.order(&fsm.ReleaseGuard{})
	case "resume-repair":
		return s.order(&fsm.ResumeRepair{})
	}
	return s.toLog(d, name)
}

// toLog does the commands about the leader and its log.
func (s *script) toLog(d *datadriven.TestData, how string) error {
	switch d.Cmd {
	case "plans":
		s.holds = how == "stuck"
		return nil
	case "arrive":
		return s.commitLate()
	case "leader-change":
		for how == "commits" && len(s.late) > 0 {
			if err := s.commitLate(); err != nil {
				return err
			}
		}
		return s.elect()
	case "save":
		return s.save()
	case "restore":
		return s.restore()
	case "replica":
		state, err := encoded(s.Machine)
		if err != nil {
			return err
		}
		replica := fsm.New()
		if err := replica.Restore(bytes.NewReader(state)); err != nil {
			return err
		}
		s.Machine = replica
		return s.elect()
	}
	return fmt.Errorf("%s is no command", d.Cmd)
}

// chain creates a chain or changes its spec.
func (s *script) chain(d *datadriven.TestData, id placement.ChainID) error {
	spec := placement.Spec{Desired: 2}
	args := d.CmdArgs[1:]
	from, chosen := d.Arg("from")
	if chosen {
		args = slices.DeleteFunc(args, func(a datadriven.CmdArg) bool { return a.Key == "from" })
	}
	if err := set(&spec, args); err != nil {
		return err
	}
	body := fsm.NewPutChain(id, spec)
	if chosen {
		body.From = placement.NodeID(from.Vals[0])
	}
	return s.order(body)
}

// order commits what an operator wants.
func (s *script) order(body fsm.Body) error {
	return s.apply(fsm.Op{Actor: "operator", Reason: "the operator wants it", Body: body})
}

// picture shows the state and the disks.
func (s *script) picture() string {
	var b strings.Builder
	v := s.Machine.View()
	for _, c := range s.chains() {
		fmt.Fprintf(&b, "%s desired %d, live %d, %s\n", c.ID, c.Spec.Desired, v.LiveCount(c), v.HealthOf(c))
		if o := v.Owner(c.ID); o != nil {
			fmt.Fprintf(&b, "  owner %q%s\n", o.Node, mark(o.Yielding != "", " yields: "+string(o.Yielding)))
		}
		for _, h := range c.Holders {
			fmt.Fprintf(&b, "  %s %s epoch %d%s%s\n", h.Node, h.Phase, h.Epoch, mark(h.Lost, " lost"), mark(h.Unconfirmed, " unconfirmed"))
		}
		for _, m := range c.Moves {
			fmt.Fprintf(&b, "  move %s%s%s, %s\n", m.Cause, mark(m.From != "", " from "+string(m.From)), " to "+string(m.To), m.Phase)
		}
	}
	for _, n := range s.nodes {
		m := v.Node(n.id)
		if m == nil {
			fmt.Fprintf(&b, "%s removed\n", n.id)
			continue
		}
		fmt.Fprintf(&b, "%s %s%s, on disk:", n.id, m.State, mark(m.Eligibility != placement.Eligible, " "+string(m.Eligibility)))
		for _, c := range n.disk {
			fmt.Fprintf(&b, " %s@%d%s", c.Chain, c.Epoch, mark(c.SHA256 != "", " "+c.SHA256[:min(4, len(c.SHA256))]))
		}
		b.WriteString("\n")
	}
	fmt.Fprintf(&b, "%s%s%s", mark(v.RestoreGuard != nil, fmt.Sprintf("restore guard: %v\n", v.RestoreGuard)),
		mark(v.RepairPause != nil, "repair pause\n"), mark(v.Freeze != nil, "frozen\n"))
	return b.String()
}

func mark(is bool, text string) string {
	if is {
		return text
	}
	return ""
}
