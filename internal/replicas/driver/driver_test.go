package driver_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/replicas/driver"
	"github.com/holdfast-cluster/holdfast/internal/testing/memstore"
	"github.com/holdfast-cluster/holdfast/placement"
)

// newNode is a node without chains whose state waits for its inventory. Package testcluster tests the driver in real ones.
type newNode struct {
	driver.Node
	view    *fsm.View
	reports atomic.Int32
}

func (n *newNode) State() (*fsm.View, placement.Incarnation) { return n.view, 1 }

func (n *newNode) Report(context.Context, placement.Report) (fsm.Result, error) {
	n.reports.Add(1)
	return fsm.Result{}, nil
}

// While the adapter does not list its copies, the node reports and owns nothing. It counts as down then, as it does while
// the adapter's program is, and as sick after a while.
func TestAdapterDoesNotAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		view := *fsm.New().View()
		view.Nodes = placement.TableOf(map[placement.NodeID]*placement.Node{"a": {ID: "a", Incarnation: 1}})
		node, fleet, began := &newNode{view: &view}, memstore.New(func(err error) { t.Error(err) }), time.Now()
		var programDown atomic.Bool
		fleet.Set("a", memstore.Broken)
		d := driver.New(driver.Config{
			ID: "a", Node: node, Adapter: fleet.Adapter("a"), Down: programDown.Load,
			Awake: func() time.Duration { return time.Since(began) }, Logger: hclog.NewNullLogger(),
		})
		go d.Run(t.Context())
		expect := func(after time.Duration, down bool, sick string) {
			t.Helper()
			time.Sleep(after)
			err := d.Check()
			if d.Down() != down || (err == nil) != (sick == "") || err != nil && !strings.Contains(err.Error(), sick) {
				t.Fatalf("down is %t, and the check says %v; want %t and %q", d.Down(), err, down, sick)
			}
		}
		expect(20*time.Second, true, "")
		expect(20*time.Second, true, "has not listed its copies for 40s: the machine is broken")
		if err := d.Own(t.Context(), holder.Ownership{Chain: "db", Token: 1}); err == nil || node.reports.Load() > 0 {
			t.Errorf("Own returns %v, after %d reports", err, node.reports.Load())
		}
		fleet.Set("a", 0)
		expect(time.Minute, false, "")
		if n := node.reports.Load(); n == 0 || n > 40 {
			t.Errorf("%d reports in a minute, which the state ignores", n)
		}
		programDown.Store(true)
		expect(20*time.Second, true, "")
		expect(20*time.Second, true, "has not answered")
		programDown.Store(false)
		expect(0, false, "")
	})
}
