package agentcmd

import (
	"fmt"
	"io"
	"slices"

	"github.com/holdfast-cluster/holdfast/api"
)

// A TourStep is a sentence of the tour, with the indented shell commands that follow it.
type TourStep struct {
	text     string
	Commands []string
}

// tour returns the tour of the README for this cluster. leader is the pid of the leader.
//
// The chain has one copy, which moves to the node that joins. That node does not lead, so the kill causes
// no repair. The cooldown and the scores last long enough for a reader who takes breaks.
func (d *dev) tour(program string, leader int, members []api.Node) []TourStep {
	command := func(args string) string { return "  " + program + " " + args }
	// A join, a move and an election take a moment, and the reader may paste the whole tour at once.
	afterPause := func(args string) string { return "  sleep 5 && " + program + " " + args }
	joiner := fmt.Sprintf("n%d", d.nextNode(members))
	steps := []TourStep{
		{"Create a chain, and join " + joiner + " through seeds:", []string{
			command("chain create orders --desired 1 --cooldown 1h"),
			d.joinCommand(program, members),
			afterPause("status"),
		}},
		{"Push scores that evict the chain to " + joiner + ":", []string{
			pushCommand(program, members, "0.2", joiner, "1"),
			afterPause("chain show orders"),
		}},
	}
	last := []string{
		pushCommand(program, members, "1", joiner, "0.2"),
		command("chain explain orders"),
		command("chain show orders"),
	}
	if d.expect() == 1 { // the only voter has no successor
		text := "Push the opposite scores. The chain waits for its cooldown (for a failover, use --nodes 3):"
		return append(steps, TourStep{text, last})
	}
	failover := []string{fmt.Sprintf("  kill -9 %d", leader), afterPause("status")}
	text := "Kill the leader, and push the opposite scores. The chain waits for the same cooldown:"
	return append(steps, TourStep{text, slices.Concat(failover, last)})
}

// pushCommand returns a command that pushes one score for all members, and another for the node that joins.
func pushCommand(program string, members []api.Node, memberScore, joiner, joinerScore string) string {
	parts := []string{`printf '%s\n' node,score`}
	for _, n := range members {
		if n.ID != joiner && n.State != "left" {
			parts = append(parts, n.ID+","+memberScore)
		}
	}
	parts = append(parts, joiner+","+joinerScore, "| "+program+" scores put - --ttl 24h")
	return wrapCommand(parts)
}

func printTour(w io.Writer, steps []TourStep) {
	for _, step := range steps {
		fmt.Fprintln(w, step.text)
		for _, command := range step.Commands {
			fmt.Fprintln(w, command)
		}
	}
}

// SampleTour returns the tour of a new cluster with so many nodes. Tests run its commands.
func SampleTour(nodes int) []TourStep {
	d := &dev{nodes: nodes, basePort: devBasePort, dir: "holdfast-dev-0123456789"}
	var members []api.Node
	for i := 1; i <= nodes; i++ {
		members = append(members, api.Node{ID: fmt.Sprint("n", i)})
	}
	return d.tour("holdfast", 1234, members)
}
