//go:build e2e

package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

const scoresPage = "docs/concepts/scorers.md"

// scoresOperator returns an operator at a new cluster of three.
func scoresOperator(t *testing.T) operator {
	m := boot(t, 3)
	o := operator{tour{m, m.plainEnv()}, m.dir}
	// A node gets copies only after it has confirmed those that it has.
	o.until("holdfast nodes -o json", regexp.MustCompile(`(?s)("confirmed":true.*){3}`))
	return o
}

// The first commands of the page on pushed scores print what it shows.
func TestScoresTour(t *testing.T) {
	t.Parallel()
	o := scoresOperator(t)
	blocks := codeBlocks(t, scoresPage, "Push scores")
	countdown := regexp.MustCompile(`in \d+m\d+s`)
	o.typeIn([]string{blocks[0], countdown.ReplaceAllString(blocks[1], "in …")})
}

// The manual's recipe, with a real Prometheus, moves a chain off a machine that runs hot. After the leader
// is killed, its successor has the same scores and the same cooldown.
func TestScoresFromPrometheus(t *testing.T) {
	t.Parallel()
	o := scoresOperator(t)
	o.succeeds("holdfast config set repair_delay=1h") // the leader may have the copy
	var celsius [3]atomic.Int64
	config := source{scoresPage, "scrape_configs"}.read(t)
	for i, degrees := range []int64{85, 85, 60} {
		celsius[i].Store(degrees)
		exporter := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "text/plain; version=0.0.4")
			fmt.Fprintf(w, "node_hwmon_temp_celsius{sensor=\"temp1\"} %d\n", celsius[i].Load())
			fmt.Fprint(w, "node_hwmon_temp_celsius{sensor=\"temp2\"} 40\n")
		}))
		t.Cleanup(exporter.Close)
		config = o.replaced(config, fmt.Sprintf(`10\.0\.0\.%d:9100`, i+1), exporter.Listener.Addr().String())
	}
	o.write("prometheus.yaml", "global: {scrape_interval: 1s}\n"+config)
	address := freeAddress()
	o.serve("prometheus --config.file prometheus.yaml --storage.tsdb.path data --web.listen-address " + address)
	recipe := shownCommands(o.replaced(source{scoresPage, "curl"}.read(t), "localhost:9090", address))[0]

	// push repeats the recipe, as cron would, until the cluster has these scores of n1, n2 and n3.
	push := func(want ...float64) {
		o.eventually(time.Minute, fmt.Sprint("the scores are ", want), func() error {
			o.until("sleep 0.3; "+recipe.line, shownPattern(strings.Replace(recipe.output, "rows", "rows…", 1)))
			if got := scoresIn(o.pushed()); !slices.Equal(got, want) {
				return fmt.Errorf("they are %v", got)
			}
			return nil
		})
	}
	push(0.25, 0.25, 1)
	o.succeeds("holdfast chain create orders --desired 1")
	o.settledOn("orders", "n3")
	celsius[1].Store(72)
	celsius[2].Store(88)
	push(0.25, 0.9, 0.1)
	before, table := o.settledOn("orders", "n2"), o.pushed()

	o.kill(o.leader())
	o.leader()
	after, kept := o.settledOn("orders", "n2"), o.pushed()
	if !slices.Equal(kept.Rows, table.Rows) || kept.Expires != table.Expires || kept.Expired {
		t.Errorf("the table was %+v, and is %+v", table, kept)
	}
	if before.LastRebalance == 0 || after.LastRebalance != before.LastRebalance || after.CooldownRemaining <= 0 {
		t.Errorf("the chain was %+v, and is %+v: want the same cooldown", before, after)
	}
}

// pushed returns the only table of scores, as the leader has it.
func (o operator) pushed() (table api.ScoreTable) {
	o.eventually(time.Minute, "there is one table of scores", func() error {
		all, err := o.any().Scores(o.t.Context())
		if err != nil {
			return err
		}
		if len(all.Tables) != 1 {
			return fmt.Errorf("there are %+v", all.Tables)
		}
		table = all.Tables[0]
		return nil
	})
	return table
}

func scoresIn(table api.ScoreTable) (scores []float64) {
	for _, row := range table.Rows {
		scores = append(scores, row.Score)
	}
	return scores
}

// settledOn waits until a chain has no open move, and its only copy on that node.
func (o operator) settledOn(id, node string) (chain *api.Chain) {
	o.eventually(time.Minute, id+" is on "+node, func() (err error) {
		chain, err = o.any().Chain(o.t.Context(), id)
		if err == nil && (len(chain.Moves) > 0 || len(chain.Holders) != 1 || chain.Holders[0].Node != node) {
			err = fmt.Errorf("it has the copies %+v", chain.Holders)
		}
		return err
	})
	return chain
}
