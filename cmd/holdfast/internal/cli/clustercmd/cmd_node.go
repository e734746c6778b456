package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
	"github.com/holdfast-cluster/holdfast/placement"
)

// NodeCommand returns the command `holdfast node`.
func NodeCommand(a *kit.Access) *cobra.Command {
	cmd := kit.Group("node", "List, show, weight, stop, drain and remove nodes",
		"  holdfast node show n2\n  holdfast node cordon n2 --reason \"new disk\"")
	cmd.AddCommand(
		NodeListCommand(a, "list"), nodeShowCommand(a), nodeExplainCommand(a),
		nodeCordonCommand(a), nodeUncordonCommand(a), nodeWeightCommand(a),
		nodeCanStopCommand(a), nodeMaintenanceCommand(a), nodeDrainCommand(a),
		nodeRemoveCommand(a), nodeOrphansCommand(a),
	)
	return cmd
}

// NodeListCommand returns the command that lists the nodes, under the name use.
func NodeListCommand(a *kit.Access, use string) *cobra.Command {
	cmd := &cobra.Command{
		Use:     use,
		Short:   "List the nodes",
		Example: "  holdfast nodes\n  holdfast node list -o json",
	}
	at := kit.ConsistencyFlag(cmd)
	cmd.RunE = a.Show(func(s *kit.Session, cmd *cobra.Command, _ []string) error {
		nodes, err := s.Nodes(cmd.Context(), at(), client.Within(kit.LeaderPatience))
		var missing error
		if kit.IsNoLeader(err) {
			missing = err
			nodes, err = s.Nodes(cmd.Context(), client.At(api.Stale))
			s.HintNoLeader()
		}
		if err != nil {
			return err
		}
		now := api.ClusterTime(0)
		if !s.JSON && slices.ContainsFunc(nodes, func(n api.Node) bool { return n.Maintenance != nil }) {
			now = s.Now(cmd.Context())
		}
		var table strings.Builder
		writeNodes(&table, nodes, s.Stale(), now, s.Wide)
		text, omitted := table.String(), []string(nil)
		if !s.Wide {
			text, omitted = kit.Narrow(text, cmp.Or(kit.Columns(s.Program.Stdout), kit.WidthPiped),
				"STATE", "API", "ROLE", "CAPACITY", "USED", "OWNS")
		}
		if len(omitted) > 0 {
			defer s.Hint("No room for %s; to see all columns: -o wide", kit.List(omitted))
		}
		return cmp.Or(s.Print(func(w io.Writer) {
			fmt.Fprint(w, text)
			writeCauses(w, nodes)
		}), missing)
	})
	return cmd
}

// writeNodes writes a table of nodes. now is the cluster time, 0 if it is not known.
func writeNodes(w io.Writer, nodes []api.Node, stale string, now api.ClusterTime, wide bool) {
	owners := slices.ContainsFunc(nodes, func(n api.Node) bool { return n.Owners > 0 })
	racks := slices.ContainsFunc(nodes, func(n api.Node) bool { return n.Rack != "" })
	named := slices.ContainsFunc(nodes, func(n api.Node) bool { return len(n.Resources) > 0 })
	head := "NODE\tSTATE\tROLE\tZONE"
	if racks {
		head += "\tRACK"
	}
	head += "\tCOPIES"
	if owners {
		head += "\tOWNS"
	}
	head += "\tUSED\tCAPACITY"
	if named {
		head += "\tFULLEST"
	}
	head += "\tWEIGHT\tAPI"
	if wide {
		head += "\tNODE PORT\tPULLING\tDROPPING\tVERSION"
	}
	fmt.Fprintln(w, head)
	for i := range nodes {
		n := &nodes[i]
		row := fmt.Sprintf("%s\t%s\t%s\t%s", n.ID, nodeState(n)+timeLeft(n, now), kit.NodeRole(n), kit.Dash(n.Zone))
		if racks {
			row += "\t" + kit.Dash(n.Rack)
		}
		row += "\t" + strconv.Itoa(n.Holders.Ready)
		if owners && stale != "" {
			row += "\t?"
		} else if owners {
			row += "\t" + strconv.Itoa(n.Owners)
		}
		row += fmt.Sprintf("\t%s\t%s", kit.FormatBytes(n.UsedBytes), capacity(n))
		if named {
			row += "\t" + fullestResource(n)
		}
		row += fmt.Sprintf("\t%g\t%s", n.Weight, kit.Dash(n.Addresses.HTTP))
		if wide {
			row += fmt.Sprintf("\t%s\t%d\t%d\t%s",
				kit.Dash(n.Addresses.Node), n.Holders.Pulling, n.Holders.Dropping, kit.Dash(n.Version))
		}
		fmt.Fprintln(w, row)
	}
}

// nodeState returns the state of a node, and why it gets no new copies.
func nodeState(n *api.Node) string {
	state := n.State
	if n.Heard != nil {
		state = map[bool]string{true: "answers", false: "no answer"}[*n.Heard]
	}
	if n.Eligibility != "eligible" {
		state += ", " + n.Eligibility
	}
	if n.Maintenance != nil && n.Eligibility != "maintenance" {
		state += ", maintenance"
	}
	if n.NoSpace {
		state += ", disk full"
	}
	for _, c := range n.Conditions {
		if c.Kind != string(placement.ConditionFailing) {
			state += ", " + c.Kind
		}
	}
	return state
}

// timeLeft returns how long the maintenance of a node lasts, in brackets.
func timeLeft(n *api.Node, now api.ClusterTime) string {
	if n.Maintenance == nil || now == 0 || n.Maintenance.Until <= now {
		return ""
	}
	return " (" + kit.FormatCoarse(time.Duration(n.Maintenance.Until-now)) + " left)"
}

func capacity(n *api.Node) string {
	if n.CapacityBytes == 0 {
		return "unlimited"
	}
	return kit.FormatBytes(n.CapacityBytes)
}

func nodeShowCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "show NODE",
		Short:   "Show one node",
		Example: "  holdfast node show n1",
	}
	at := kit.ConsistencyFlag(cmd)
	cmd.RunE = a.Run(func(s *kit.Session, cmd *cobra.Command, args []string) error {
		n, err := s.Node(cmd.Context(), args[0], at())
		if err != nil {
			return err
		}
		return s.Print(func(w io.Writer) {
			writeNode(w, n, s.Stale())
			if n.Drain != nil {
				fmt.Fprintf(w, "drain\t%s\n%s", drainLine(n.Drain), stuckCauses(n.Drain))
			}
			if n.DrainDeadline != 0 {
				fmt.Fprintf(w, "drain deadline\t%s\n", kit.FormatUntil(n.DrainDeadline, s.Now(cmd.Context())))
			}
			if m := n.Maintenance; m != nil {
				fmt.Fprintf(w, "maintenance\tends %s at the latest; reason: %s\n",
					kit.FormatUntil(m.Until, s.Now(cmd.Context())), kit.Dash(m.Reason))
			}
		})
	})
	return cmd
}

func writeNode(w io.Writer, n *api.Node, stale string) {
	fmt.Fprintf(w, "node\t%s, %s\n", n.ID, nodeState(n))
	for _, t := range troubles(n) {
		fmt.Fprintf(w, "%s\t%s\n", t.State, t.Why)
	}
	fmt.Fprintf(w, "role\t%s%s\n", kit.NodeRole(n), voteNote(n))
	fmt.Fprintf(w, "zone\t%s\n", kit.Dash(n.Zone))
	if n.Rack != "" {
		fmt.Fprintf(w, "rack\t%s\n", n.Rack)
	}
	fmt.Fprintf(w, "labels\t%s\n", labels(n.Labels))
	fmt.Fprintf(w, "addresses\tAPI %s, node port %s, service %s\n",
		kit.Dash(n.Addresses.HTTP), kit.Dash(n.Addresses.Node), kit.Dash(n.Addresses.Service))
	fmt.Fprintf(w, "copies\t%d ready, %d pulling, %d dropping\n", n.Holders.Ready, n.Holders.Pulling, n.Holders.Dropping)
	if n.Owners > 0 {
		fmt.Fprintf(w, "owns\t%s; to list them: holdfast chain list --owner %s\n",
			lastKnown(stale, plural.Of(n.Owners, "chain")), n.ID)
	}
	fmt.Fprintf(w, "used\t%s of %s\n", kit.FormatBytes(n.UsedBytes), capacity(n))
	writeResources(w, n)
	fmt.Fprintf(w, "weight\t%g\n", n.Weight)
	writeCapabilities(w, n.Capabilities, n.Spellings)
	fmt.Fprintf(w, "now\t%s\n", strings.Join(nowWords(n), ", "))
	fmt.Fprintf(w, "instance\t%s, incarnation %d, version %s\n", kit.Dash(n.Instance), n.Incarnation, kit.Dash(n.Version))
}

// writeCapabilities writes one line per capability. Numbers of bytes are also written with
// a unit.
func writeCapabilities(w io.Writer, m map[string]any, spellings map[string]string) {
	title := "capabilities"
	if len(m) == 0 {
		fmt.Fprintf(w, "%s\t-\n", title)
	}
	for _, k := range slices.Sorted(maps.Keys(m)) {
		value := fmt.Sprint(m[k])
		if n, ok := m[k].(float64); ok {
			value = strconv.FormatFloat(n, 'f', -1, 64)
			if typed, ok := spellings[k]; ok {
				value = typed + " (" + value + ")"
			} else if strings.HasSuffix(k, "_bytes") && math.Abs(n) < math.MaxInt64 {
				value += " (" + kit.FormatBytes(int64(n)) + ")"
			}
		}
		fmt.Fprintf(w, "%s\t%s=%s\n", title, k, value)
		title = ""
	}
}

// nowWords lists the latest measurements of a node.
func nowWords(n *api.Node) []string {
	var words []string
	if n.Load != nil {
		words = append(words, fmt.Sprintf("load %.2f per core", *n.Load))
	}
	if n.FreeBytes != nil {
		words = append(words, kit.FormatBytes(*n.FreeBytes)+" of disk free")
	}
	if n.MemoryFreeBytes != nil {
		words = append(words, kit.FormatBytes(*n.MemoryFreeBytes)+" of memory free")
	}
	if words == nil {
		words = append(words, "no recent measurements")
	}
	return words
}

// labels lists labels in the order of their keys.
func labels(m map[string]string) string {
	parts := make([]string, 0, len(m))
	for _, k := range slices.Sorted(maps.Keys(m)) {
		parts = append(parts, kit.LabelWord(k, m[k]))
	}
	return kit.List(parts)
}

func nodeCordonCommand(a *kit.Access) *cobra.Command {
	return a.Act(&cobra.Command{
		Use:     "cordon NODE",
		Short:   "Stop placing new copies on a node",
		Example: "  holdfast node cordon n2 --reason \"disk errors\"",
	}, func(ctx context.Context, s *kit.Session, args []string, why string) (string, error) {
		_, err := s.Cordon(ctx, args[0], why)
		return fmt.Sprintf("node %s gets no new copies; those it has stay", args[0]), err
	})
}

func nodeUncordonCommand(a *kit.Access) *cobra.Command {
	return a.Act(&cobra.Command{
		Use:     "uncordon NODE",
		Short:   "Allow new copies on a node again",
		Example: "  holdfast node uncordon n2 --reason \"disk replaced\"",
	}, func(ctx context.Context, s *kit.Session, args []string, why string) (string, error) {
		_, err := s.Uncordon(ctx, args[0], why)
		return fmt.Sprintf("node %s can get new copies again", args[0]), err
	})
}

func nodeWeightCommand(a *kit.Access) *cobra.Command {
	return a.Act(&cobra.Command{
		Use:   "weight NODE WEIGHT",
		Short: "Make a node less attractive than others, from 1 down to 0",
		Long: `Lowers the score of a node for all chains. The weight is compared with that of the other nodes:

  0.5 to 1   the node has slightly fewer copies than the others
  below 0.5  its copies move away, and it gets new ones only if other nodes suit even less
  0          the same, and it gets no new copies at all

At any weight, a copy stays if moving it would put more copies of its chain into one zone or rack.
To empty a node, use "holdfast node drain".

The weight is not a share. Smaller nodes get fewer copies by themselves if all nodes have a capacity
(see "holdfast agent --help").`,
		Example: "  holdfast node weight n2 0.2 --reason \"slow disk\"",
	}, func(ctx context.Context, s *kit.Session, args []string, why string) (string, error) {
		weight, err := units.ParseFraction(args[1])
		if err != nil || !(weight >= 0 && weight <= 1) {
			return "", kit.Usage("WEIGHT: %q is not a number from 0 to 1", args[1])
		}
		_, err = s.SetWeight(ctx, args[0], weight, why)
		return fmt.Sprintf("node %s has weight %g; to see what follows: holdfast node explain %[1]s", args[0], weight), err
	})
}

func nodeRemoveCommand(a *kit.Access) *cobra.Command {
	lossy := false
	cmd := a.Act(&cobra.Command{
		Use:   "remove NODE",
		Short: "Remove a node that is drained, is dead or has left",
		Long: `Removes a node from the cluster. A running node must be drained first. Do not stop it: it gives up
leadership and its vote, and then ends by itself. This is refused if the remaining voters would have
no live majority.

A dead node is refused while it has the last copy of a chain's current content, even a lost one. If
its disk can still be read, start the node again, also on another machine.

--allow-data-loss gives up such copies. Each of these chains goes back to its newest version on
another disk, or begins empty if there is none. "holdfast audit" says which did what.

A dead node is also refused while a database needs its seal. If you remove it all the same,
that database stays without a primary until "holdfast chain grant".`,
		Example: "  holdfast node remove n2 --reason \"machine scrapped\"",
	}, func(ctx context.Context, s *kit.Session, args []string, why string) (string, error) {
		if lossy && why == "" {
			return "", kit.Usage("--allow-data-loss needs --reason")
		}
		done := "removed node " + args[0]
		if n, err := s.Node(ctx, args[0]); err == nil && n.KeptChains > 0 { // the removal reports any error
			done += ", with its deleted or replaced data of " + plural.Of(n.KeptChains, "chain")
		}
		answer, err := s.RemoveNode(ctx, args[0], api.NodeRemoval{AllowDataLoss: lossy, Reason: api.NullString(why)})
		if err == nil {
			warnOfMachines(s, answer)
		}
		return done, adviseRemoval(ctx, s, err)
	})
	cmd.Flags().BoolVar(&lossy, "allow-data-loss", false, "give up the last copies that the node has; needs --reason")
	return cmd
}

// adviseRemoval says what to do if a cluster is too old to remove a node that runs.
func adviseRemoval(ctx context.Context, s *kit.Session, refusal error) error {
	if !kit.IsCode(refusal, api.NodeNotEmpty) {
		return refusal
	}
	status, err := s.Status(ctx)
	if err == nil && status.Cluster.FeatureLevel >= placement.ConditionsLevel {
		return refusal
	}
	const advice = `Stop its agent only if "holdfast node can-stop" allows it, and try again when it is dead`
	return fmt.Errorf("%w. %s", refusal, advice)
}

func nodeOrphansCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "orphans NODE",
		Short: "List or delete the copies on a node that no chain uses",
		Long: `Lists the copies on a node that no chain uses, because their chain does not exist, or because it did
not adopt them. They are kept until you delete them with --purge. "holdfast chain adopt" creates the
missing chains. The old copy of an owner that did not finish a hand-over is listed too, until
delete_grace has passed.`,
		Example: "  holdfast node orphans n1\n  holdfast node orphans n1 --purge old-chain --reason \"checked, not needed\"",
	}
	why := kit.ReasonFlag(cmd)
	purge := cmd.Flags().String("purge", "", "delete the unused copy of this `CHAIN`; needs --reason")
	at := kit.ConsistencyFlag(cmd)
	cmd.RunE = a.Run(func(s *kit.Session, cmd *cobra.Command, args []string) error {
		if *purge == "" {
			return listOrphans(s, cmd, args[0], at())
		}
		if *why == "" {
			return kit.Usage("--purge needs --reason")
		}
		if _, err := s.PurgeOrphan(cmd.Context(), args[0], *purge, *why); err != nil {
			return err
		}
		return s.Say("node %s is deleting its unused copy of %s", args[0], *purge)
	})
	return cmd
}

func listOrphans(s *kit.Session, cmd *cobra.Command, node string, at client.CallOption) error {
	l, err := s.Orphans(cmd.Context(), node, client.Page{Limit: api.LimitMax}, at)
	if err != nil {
		return err
	}
	return s.Print(func(w io.Writer) {
		fmt.Fprintln(w, "CHAIN\tCHAIN EXISTS\tMADE BY CLUSTER\tSIZE\tSHA256")
		for _, o := range l.Orphans {
			sum := o.SHA256
			if !s.Wide {
				sum = sum[:min(len(sum), 12)]
			}
			size := kit.FormatBytes(o.SizeBytes)
			if o.Data != "" {
				size = "database"
			}
			own := yes(!o.Foreign)
			if o.Doubted {
				own = "unknown"
			}
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", o.Chain, yes(o.ChainExists), own, size, kit.Dash(sum))
		}
	})
}
