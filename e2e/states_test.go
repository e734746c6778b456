//go:build e2e

package e2e

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// equalStates waits until all nodes have applied the same entries. Then their states must
// be identical.
func (m *machines) equalStates() {
	m.t.Helper()
	nodes := map[int]*client.Client{}
	for _, i := range m.alive() {
		nodes[i] = m.client(i)
	}
	m.eventually(time.Minute, "all nodes are at the same index", func() error {
		states := m.states(nodes)
		if len(states) < len(nodes) {
			return fmt.Errorf("%d of %d nodes returned their state", len(states), len(nodes))
		}
		var behind error
		first := slices.Min(slices.Collect(maps.Keys(states)))
		for i, state := range states {
			if bytes.Equal(state, states[first]) {
				continue
			}
			a, b := m.index(states[first]), m.index(state)
			if a == b {
				m.t.Fatalf("at index %s the states of n%d and n%d differ:\n%s", a, first, i, difference(states[first], state))
			}
			behind = fmt.Errorf("n%d is at index %s, n%d at %s", first, a, i, b)
		}
		return behind
	})
}

// index returns the index of the last entry in a state, with its lineage: a restore replaces the state
// and keeps the index.
func (m *machines) index(state []byte) string {
	m.t.Helper()
	view, err := fsm.ReadSnapshot(bytes.NewReader(state))
	if err != nil {
		m.t.Fatal(err)
	}
	return fmt.Sprintf("%d of lineage %s", view.Index, view.Lineage)
}

// states returns the current state of each node that responds.
func (m *machines) states(nodes map[int]*client.Client) map[int][]byte {
	m.t.Helper()
	var mu sync.Mutex
	var reading sync.WaitGroup
	states := map[int][]byte{}
	for i, c := range nodes {
		reading.Go(func() {
			saved, err := c.Snapshot(m.t.Context(), client.At(api.Stale))
			if err != nil {
				return
			}
			defer saved.Close()
			if state, err := io.ReadAll(saved); err == nil {
				mu.Lock()
				defer mu.Unlock()
				states[i] = state
			}
		})
	}
	reading.Wait()
	return states
}

// difference lists what only one of two states has. For each kind of record it shows the
// first three, which are the nearest to the cause.
func difference(a, b []byte) string {
	var text strings.Builder
	inA, inB := records(a), records(b)
	for _, side := range []struct {
		mark       string
		has, lacks []string
	}{{"-", inA, inB}, {"+", inB, inA}} {
		shown := map[string]int{}
		for _, line := range side.has {
			kind, _, _ := strings.Cut(line, " ")
			if shown[kind] < 3 && !slices.Contains(side.lacks, line) {
				fmt.Fprintf(&text, "%s %.1000s\n", side.mark, line)
				shown[kind]++
			}
		}
	}
	if text.Len() == 0 {
		return "the difference is in the tombstones or in the stored responses"
	}
	return text.String()
}

// records describes a state with one line per record, the oldest changes first.
func records(state []byte) []string {
	view, err := fsm.ReadSnapshot(bytes.NewReader(state))
	if err != nil {
		return []string{err.Error()}
	}
	var lines []string
	add := func(kind string, value any) bool {
		text, err := json.Marshal(value)
		if err != nil {
			text = fmt.Append(nil, err)
		}
		lines = append(lines, kind+" "+string(text))
		return true
	}
	add("level", view.FeatureLevel)
	add("revision", view.Revision)
	add("time", view.Now)
	add("config", view.Config)
	view.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		view.UnlistedCopies(id, func(s fsm.UnlistedCopy) bool { return add("unlisted", s) })
		return add("node", n)
	})
	var chains []*placement.Chain
	view.Chains.Ascend("", func(_ placement.ChainID, c *placement.Chain) bool {
		chains = append(chains, c)
		return true
	})
	slices.SortFunc(chains, func(a, b *placement.Chain) int { return cmp.Compare(a.Revision, b.Revision) })
	for _, c := range chains {
		add("chain", c)
	}
	var decisions []*placement.Record
	view.Decisions(0, func(r *placement.Record) bool {
		decisions = append(decisions, r)
		return true
	})
	for _, r := range slices.Backward(decisions) {
		add("decision", r)
	}
	return lines
}
