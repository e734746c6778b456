package cli

import (
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/clitest"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// Tables are put, shown and cleared by source. What show prints can be put again, and a bad file is
// refused with its line and changes nothing, whether the command or the cluster finds the fault.
func TestScoresCommands(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startConsole(t, testcluster.Options{Nodes: 3})
		c.do("scores show", "no scores are pushed")
		c.fails("scores clear", "source default has no scores")
		c.do("scores put - < node,score,note\nn1,0.9\nn9,1", "default has 2 rows, for 10m", `"note" is left out`, "n9")
		c.do("scores put - --source costs --ttl 1m < chain;zone;node;score\ntier=gold;;n2;25%", "1 row, for 1m")
		clitest.Fits(t, c.do("scores show", "costs tier=gold n2 - 0.25", "default * n1 - 0.9", "source default:").out)

		saved := c.do("scores show --source costs -o json").out
		c.do("scores put - --source costs --ttl 1m < "+saved, "1 row, as before")
		c.fails("scores put - < "+c.do("scores show -o json").out, "it has 2 tables")
		c.fails("scores put - < node,score\nn1,0\nn2,1.5", "standard input: line 3", "outside 0 to 1")
		c.fails("scores put - < chain,node,score\n*,n1,0\n\nno chain!,n2,1", "standard input: line 4", "no chain!")
		c.fails("scores put -", "it is empty")
		c.fails("scores put FILE", "no such file")
		c.fails("scores put - --ttl 0 < node,score", "--ttl")
		c.fails("scores put - --source= < node,score", "--source")
		c.fails("scores clear --source=", "--source")
		c.fails("scores put - --source a/b < node,score", "--source")
		c.do("scores show --source default", "n1 - 0.9")
		c.do("__complete scores clear --source c", "costs")

		c.Advance(2 * time.Minute)
		c.do("scores show --source costs", "expired 1m ago")
		c.do("scores clear", "cleared the scores of source default")
		c.fails("scores clear", "give --source one of costs")
		c.fails("scores show --source cost", "give --source one of costs")
		c.do("scores clear --source costs --reason done")
		c.do("scores show", "no scores are pushed")
	})
}

// Existing chains, deleted ones, and the last table of the source decide whether a column such as name has chains.
func TestScoresUncertainColumn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startConsole(t, testcluster.Options{Nodes: 3})
		c.do("chain create db --desired 1")
		c.do("chain create web --desired 1 --label tier=gold")
		for _, id := range []string{"left", "went"} {
			c.do("chain create " + id + " --desired 1")
			c.do("chain delete " + id + " --reason left")
		}
		c.do("scores put - --source old < chain,node,score\ngone,n1,1")
		for _, command := range []string{"plan --scores -", "scores put -"} {
			const header = " < name,node,score\n"
			c.do(command+header+"a,n1,1\ngone,n2,1\nwe,n3,1", "is left out")
			c.do(command+header+"tier=none,n1,1\nno id!,n2,1", "is left out")
			c.do(command+header+"a,n1,1\ne,n2,1\nweb,n3,1", "because it names one")
			c.do(command+header+"tier = gold,n1,1", "because it names one")
			c.do(command+" --source old"+header+"gone,n1,1", "because it repeats")
			c.do(command+header+"b,n1,1\nm,n2,1\nwent,n3,1", "because it names a deleted one")
			c.fails(command+header+"web,n1,1\nno id!,n2,0", "line 3", "no id!")
		}
	})
}

// A plan shows the move that a table would cause, and neither stores the table nor moves the chain.
func TestPlanScores(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startConsole(t, testcluster.Options{Nodes: 3})
		c.do("scores put - --source costs < node,score\nn1,1\nn2,0.1\nn3,0.1")
		c.do("chain create web --desired 1")
		c.Settle()
		if err := os.WriteFile(c.words["FILE"], []byte("node,score\nn1,0.1\nn2,1\nn9,1\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		c.do("plan --scores FILE --source costs", "moves 1,", "n9")
		c.do("plan --scores FILE", "moves none") // of two sources, the lower score counts
		c.fails("plan --scores - < chain,node,score\n*,n1,1\n?,n1,1", "line 3")
		c.fails("plan --source costs", "--scores")
		c.Settle()
		c.do("scores show --source costs", "n1 - 1")
		c.check(c.state().Chain("web").LastRebalance == 0, "the chain has moved")
	})
}

// A server without pushed scores is named as the cause, and a retry is not suggested.
func TestScoresOfOlderServer(t *testing.T) {
	c := newCluster(t, map[string]any{"POST /v1/plan": api.InvalidField("scores", "scores: unknown field")})
	for _, line := range []string{"scores put -", "scores show", "scores clear", "plan --scores -"} {
		r := execute(t, c.environ(), "node,score\nn1,1\n", strings.Fields(line)...)
		if r.code != kit.ExitRefused || !strings.Contains(r.err, "older version") {
			t.Errorf("%s: exit %d, %s", line, r.code, r.err)
		}
	}
}
