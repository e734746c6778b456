package clitest

import (
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

// FreePorts returns the first of two free ports for a node. They are below the range from
// which Linux takes the local ports of connections.
func FreePorts() int {
	free := func(port int) bool {
		ln, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
		if err == nil {
			ln.Close()
		}
		return err == nil
	}
	for {
		if base := 10_000 + 2*rand.IntN(10_000); free(base) && free(base+1) {
			return base
		}
	}
}

// ExamplePlanID is the id of [ExamplePlan].
const ExamplePlanID = "5c1e07a2b94d33f08e61"

// ExamplePlan returns the drain of the first of that many nodes.
func ExamplePlan(nodes int) api.Plan {
	usage := func(copies int) *api.PlanUsage {
		return &api.PlanUsage{State: api.NodeAlive, Eligibility: "eligible", Weight: 1, Copies: copies, Bytes: int64(copies) << 30, Load: float64(copies)}
	}
	p := api.Plan{
		ID: ExamplePlanID, Bandwidth: api.PlanBandwidthDefault, BandwidthFrom: "default", Time: api.Seconds(2 * time.Minute),
	}
	for i := range nodes {
		n := api.PlanNode{ID: fmt.Sprint("n", i+1), Zone: api.NullString("abc"[i%3 : i%3+1]), CapacityBytes: 4 << 40, Before: usage(400), After: *usage(400 + i%7)}
		p.Nodes, p.Moves = append(p.Nodes, n), p.Moves+i%7
	}
	p.Nodes[0].Before, p.Nodes[0].After, p.Bytes = usage(p.Moves), *usage(0), int64(p.Moves)<<30
	p.Nodes[0].After.Eligibility = "drained"
	p.Service = &api.PlanService{Voters: 3, VotersLeft: 3}
	p.Causes = []api.PlanCause{{Cause: "drain", Moves: p.Moves, Bytes: p.Bytes, Done: p.Time}}
	return p
}

// Deployed returns a file of the directory deploy. The working directory must be below cmd/holdfast.
func Deployed(t *testing.T, name string) string {
	t.Helper()
	dir, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	cmd := dir[:strings.LastIndex(dir, filepath.Join("cmd", "holdfast"))+len("cmd")]
	text, err := os.ReadFile(filepath.Join(filepath.Dir(cmd), "deploy", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// Fits checks that no line is longer than 100 columns.
func Fits(t *testing.T, text string) {
	t.Helper()
	for line := range strings.Lines(text) {
		if n := len([]rune(strings.TrimRight(line, "\n"))); n > 100 {
			t.Errorf("%d columns: %s", n, line)
		}
	}
}
