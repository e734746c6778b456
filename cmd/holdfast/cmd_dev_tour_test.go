package main

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cluster"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
	"github.com/holdfast-cluster/holdfast/testcluster"
	"github.com/holdfast-cluster/holdfast/transport"
)

// tourOf returns the tour of a new cluster with so many nodes.
func tourOf(t *testing.T, nodes int) []tourStep {
	t.Chdir(t.TempDir())
	d := &dev{nodes: nodes, basePort: devBasePort, dir: "holdfast-dev-0123456789"}
	var members []api.Node
	for i := 1; i <= nodes; i++ {
		members = append(members, api.Node{ID: fmt.Sprint("n", i)})
	}
	return d.tour("holdfast", 1234, members)
}

// The tour must score every node, fit the terminal, and kill the leader only if it can have a successor.
func TestDevTourFitsTheCluster(t *testing.T) {
	for _, nodes := range []int{1, 2, 3, 5, 20} {
		var out strings.Builder
		printTour(&out, tourOf(t, nodes))
		text := out.String()
		fits(t, text)
		if kills := strings.Contains(text, "kill -9 1234\n"); kills != (nodes >= 3) {
			t.Errorf("with %d nodes, the tour kills the leader: %v", nodes, kills)
		}
		for i := 1; i <= nodes+1; i++ {
			first, second := fmt.Sprintf(" n%d,0.2 ", i), fmt.Sprintf(" n%d,1 ", i)
			if i > nodes {
				first, second = second, first
			}
			_, rest, _ := strings.Cut(text, first)
			if !strings.Contains(rest, second) {
				t.Errorf("want %q, and then %q, in:\n%s", first, second, text)
			}
		}
	}
}

// The tour must stay true if the reader waits five minutes after every command, whichever node leads. The
// chain moves once, waits for the same cooldown under the next leader, and moves again when the hour is over.
func TestDevTourWithBreaks(t *testing.T) {
	sweep.Only(t)
	leaders := []int{2}
	if sweep.All() {
		leaders = []int{1, 2, 3}
	}
	steps := tourOf(t, 3)
	for _, leader := range leaders {
		t.Run(fmt.Sprint("n", leader), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { tourWithBreaks(t, steps, leader) })
		})
	}
}

func tourWithBreaks(t *testing.T, steps []tourStep, leader int) {
	var newest transport.Network
	c := startConsole(t, testcluster.Options{Nodes: 3, Config: func(_ int, cfg *agent.Config) {
		cfg.Profile = cluster.ProfileWAN // an hour of fewer heartbeats takes less processor time
		newest = cfg.Testing.Network
	}})
	if c.WaitLeader() != leader {
		c.do(fmt.Sprint("raft transfer n", leader))
	}
	var said strings.Builder
	for _, step := range steps {
		for _, command := range step.commands {
			line := strings.TrimPrefix(strings.TrimSpace(command), "sleep 5 && ")
			line = strings.TrimPrefix(line, "holdfast ")
			switch words := strings.Fields(line); words[0] {
			case "agent":
				c.node = c.Add() // the console moves to the only node that is never killed
				c.network = newest
			case "kill":
				c.check(c.WaitLeader() == leader, "n%d no longer leads", leader)
				c.Kill(leader)
			case "printf":
				table, put, _ := strings.Cut(strings.Join(words[2:], " "), " | holdfast ")
				c.do(put + " < " + strings.ReplaceAll(table, " ", "\n"))
			default:
				said.WriteString(c.do(line).out)
			}
			c.Advance(5 * time.Minute)
		}
	}

	moved := regexp.MustCompile(`to n4 \(balance\)\n.* left \(last_rebalance (\S+)\)`)
	shown := moved.FindAllStringSubmatch(said.String(), -1)
	c.check(len(shown) == 2 && shown[0][1] == shown[1][1], "want the same last_rebalance twice in:\n%s", &said)
	waits := regexp.MustCompile(`(?s)was moved 2\dm\S* ago, and is in cooldown for another 3\dm.*n4: 0\.2,`)
	c.check(waits.MatchString(said.String()), "the chain does not wait for its cooldown:\n%s", &said)

	c.Advance(24 * time.Minute) // 59 minutes after the first push
	c.do("chain show orders", "to n4 (balance)")
	c.Advance(2 * time.Minute)
	c.do("chain show orders", "from n4 to", "(balance)", "healthy")
}

// dev must not be ready before its nodes can take copies, and must not hang for a node that never can.
func TestDevWaitsForInventories(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Nodes: 3})
		leader := c.WaitLeader()
		late := leader%3 + 1
		c.Kill(late)
		c.Advance(30 * time.Second)
		confirmed := func() bool {
			nodes, err := (&dev{nodes: 3}).wait(t.Context(), c.Client(leader))
			if err != nil {
				t.Fatal(err)
			}
			return nodes[late-1].Confirmed
		}
		if confirmed() {
			t.Fatal("a dead node has listed its copies")
		}
		c.Restart(late)
		if !confirmed() {
			t.Error("dev is ready before the restarted node has listed its copies")
		}
	})
}
