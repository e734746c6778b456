//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// nemesis causes faults in a cluster, one after the other, and ends each of them.
type nemesis struct {
	m       *machines
	kinds   []string // kill, stop, netns
	claimed sync.Map // has the nodes with a fault

	mu     sync.Mutex
	faults map[string]int
}

// run causes faults until ctx ends, and has ended all of them when it returns. Concurrent
// runs use different nodes.
func (n *nemesis) run(ctx context.Context, rng *rand.Rand) {
	for wait(ctx, rng, 300, 2000) {
		switch n.kinds[rng.IntN(len(n.kinds))] {
		case "kill":
			n.kill(ctx, rng)
		case "stop":
			n.stop(ctx, rng)
		case "netns":
			n.partition(ctx, rng)
		}
	}
}

// wait waits for a random number of milliseconds. It returns false if ctx ends first.
func wait(ctx context.Context, rng *rand.Rand, least, most int) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(time.Duration(least+rng.IntN(most-least)) * time.Millisecond):
		return true
	}
}

// did counts a fault.
func (n *nemesis) did(what string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.faults[what]++
}

// String lists the faults with their numbers.
func (n *nemesis) String() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	var list []string
	for what, count := range n.faults {
		list = append(list, fmt.Sprintf("%s %d", what, count))
	}
	slices.Sort(list)
	return strings.Join(list, ", ")
}

// victims claims up to count nodes, in two of three cases including the leader.
func (n *nemesis) victims(ctx context.Context, rng *rand.Rand, count int) (list []int, leader bool) {
	order := rng.Perm(n.m.count)
	for i := range order {
		order[i]++
	}
	first := 0
	if rng.IntN(3) > 0 {
		first = n.m.leads(ctx)
		if first != 0 {
			order = append([]int{first}, order...)
		}
	}
	for _, i := range order {
		if len(list) < count && n.claim(i) {
			list = append(list, i)
			leader = leader || i == first
		}
	}
	return list, leader
}

// claim reserves a node for one run. It returns false if another one has it.
func (n *nemesis) claim(i int) bool {
	_, taken := n.claimed.LoadOrStore(i, true)
	return !taken
}

func (n *nemesis) release(list []int) {
	for _, i := range list {
		n.claimed.Delete(i)
	}
}

// kill kills one or two nodes, sometimes all, or ends one with SIGTERM, and restarts them.
func (n *nemesis) kill(ctx context.Context, rng *rand.Rand) {
	count := 1
	switch {
	case rng.IntN(8) == 0:
		count = n.m.count
	case n.m.count > 3 && rng.IntN(3) == 0:
		count = 2
	}
	what := "kill"
	endProcess := n.m.kill
	if count == 1 && rng.IntN(4) == 0 {
		what = "end"
		endProcess = n.m.terminate
	}
	list, leader := n.victims(ctx, rng, count)
	defer n.release(list)
	if len(list) == 0 {
		return
	}
	for _, i := range list {
		endProcess(i)
	}
	n.did(name(what, len(list), n.m.count, leader))
	wait(ctx, rng, 100, 2500)
	for _, i := range list {
		n.m.start(i)
	}
}

// stop suspends a node with SIGSTOP, mostly for longer than a leader's lease, and resumes
// it.
func (n *nemesis) stop(ctx context.Context, rng *rand.Rand) {
	list, leader := n.victims(ctx, rng, 1)
	defer n.release(list)
	if len(list) == 0 {
		return
	}
	for _, i := range list {
		n.m.process(i).Signal(syscall.SIGSTOP)
	}
	n.did(name("stop", len(list), n.m.count, leader))
	wait(ctx, rng, 300, 5000)
	for _, i := range list {
		n.m.process(i).Signal(syscall.SIGCONT)
	}
}

func name(what string, hit, count int, leader bool) string {
	switch {
	case hit == count:
		return what + " all"
	case leader:
		return what + " leader"
	}
	return what + " other"
}

// partition cuts the network between nodes, in one or both directions, or takes a node's
// link down.
func (n *nemesis) partition(ctx context.Context, rng *rand.Rand) {
	list, leader := n.victims(ctx, rng, 1)
	defer n.release(list)
	if len(list) == 0 {
		return
	}
	w, victim := n.m.network, list[0]
	in, out := true, true
	what := "isolate"
	side := []int{victim}
	switch rng.IntN(6) {
	case 0:
		in, what = false, "mute"
	case 1:
		out, what = false, "deafen"
	case 2:
		what = "unplug"
	case 3:
		what = "split"
		if other := 1 + rng.IntN(n.m.count); n.m.count > 3 && other != victim {
			side = append(side, other)
		}
	}
	if what == "unplug" {
		w.unplug(victim)
	} else {
		for i := 1; i <= n.m.count; i++ {
			for _, v := range side {
				if slices.Contains(side, i) {
					continue
				}
				if out {
					w.cut(v, i)
				}
				if in {
					w.cut(i, v)
				}
			}
		}
	}
	n.did(name(what, 1, n.m.count, leader))
	wait(ctx, rng, 500, 5000)
	w.heal()
}
