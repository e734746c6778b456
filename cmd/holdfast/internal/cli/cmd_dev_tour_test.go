package cli

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/cluster"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/agentcmd"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
	"github.com/holdfast-cluster/holdfast/testcluster"
	"github.com/holdfast-cluster/holdfast/transport"
)

// The tour must stay true if the reader waits five minutes after every command, whichever node leads. The
// chain moves once, waits for the same cooldown under the next leader, and moves again when the hour is over.
func TestDevTourWithBreaks(t *testing.T) {
	sweep.Only(t)
	leaders := []int{2}
	if sweep.All() {
		leaders = []int{1, 2, 3}
	}
	t.Chdir(t.TempDir())
	steps := agentcmd.SampleTour(3)
	for _, leader := range leaders {
		t.Run(fmt.Sprint("n", leader), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { tourWithBreaks(t, steps, leader) })
		})
	}
}

func tourWithBreaks(t *testing.T, steps []agentcmd.TourStep, leader int) {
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
		for _, command := range step.Commands {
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
