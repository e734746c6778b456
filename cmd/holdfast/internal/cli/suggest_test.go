package cli

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// An unknown command or flag must stay an error of usage, and name what was probably meant.
func TestNearCommands(t *testing.T) {
	for line, want := range map[string]string{
		"shard list":                    `"chain"?`,
		"partition":                     `"chain"?`,
		"tenants":                       `"chain"?`,
		"chains":                        `"chain"?`,
		"members":                       `"holdfast node list"?`,
		"peers":                         `"holdfast node list"?`,
		"servers":                       `"holdfast node list"?`,
		"join 10.0.0.1:7400":            `"holdfast agent --join"?`,
		"node add n4":                   `"holdfast agent --join"?`,
		"drain n1":                      `"holdfast node drain" or "holdfast pool drain"?`,
		"chain ls":                      `"list"`,
		"chain rm web --reason x":       `"delete"?`,
		"chain describe web":            `"show"?`,
		"chain cancel web":              `"cancel-move"?`,
		"node rm n1":                    `"remove"?`,
		"node members":                  `"list"?`,
		"raft members":                  `"peers"?`,
		"config get cooldown":           `"show"?`,
		"config unset cooldown":         `"reset"?`,
		"database list":                 `"chain"?`,
		"chain evict web":               `"move"?`,
		"logs":                          `"history"?`,
		"status --json":                 `"--output"?`,
		"status --address x":            `"--addr"?`,
		"help shard":                    `"chain"?`,
		"chain create web --replicas 2": `"--desired"?`,
		"pool update rooms --cooldwn 1": `"--cooldown"?`,
	} {
		r := execute(t, nil, "", strings.Fields(line)...)
		if r.code != kit.ExitUsage || !strings.Contains(strings.Join(strings.Fields(r.err), " "), "did you mean "+want) {
			t.Errorf("holdfast %s: exit %d, %q; want %s", line, r.code, r.err, want)
		}
	}
}

// Wherever a setting is named, an unknown one must be refused with the near ones, and change nothing.
func TestNearSettings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startConsole(t, testcluster.Options{Nodes: 1})
		c.do("chain create web --desired 1")
		c.do("pool create rooms")
		const floors = `"lazy_floor" or "score_floor"?`
		for line, want := range map[string]string{
			"config set floor=0.3":                   floors,
			"config reset floor":                     floors,
			"plan --set floor=0.3":                   floors,
			"plan --set-pool rooms/cooldwn=1m":       `"cooldown"?`,
			"chain update web --reset cooldwn":       `"cooldown"?`,
			"pool update rooms --reset cooldwn":      `"cooldown"?`,
			"chain create --file - < id,desird\na,2": `"desired"?`,
			"sim --scenario - < nodse: []":           `"nodes"?`,
		} {
			c.fails(line, "did you mean "+want)
		}
	})
}
