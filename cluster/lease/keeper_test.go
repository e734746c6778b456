package lease

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// A keeper that a Config describes must renew, own, promise and give back.
func TestConfig(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		view := *fsm.New().View()
		view.Config = placement.DefaultConfig()
		view.Nodes = placement.TableOf(map[placement.NodeID]*placement.Node{"a": {ID: "a", Incarnation: 3}})
		view.Owners = placement.TableOf(map[placement.ChainID]*placement.Owner{
			"c": {Chain: "c", Node: "a", Incarnation: 3, Token: 7},
		})
		view.OwnedBy = placement.TableOf(map[placement.NodeID]placement.ChainSet{
			"a": placement.TableOf(map[placement.ChainID]struct{}{"c": {}}),
		})
		var asked atomic.Pointer[rpc.LeaseRequest]
		var released atomic.Pointer[fsm.Release]
		began := time.Now()
		k := New(Config{
			Node: "a", View: func() *fsm.View { return &view }, Incarnation: func() placement.Incarnation { return 3 },
			Check: func(context.Context) error { return nil }, Awake: func() time.Duration { return time.Since(began) },
			Renew: func(_ context.Context, r rpc.LeaseRequest) (rpc.LeaseAnswer, error) {
				asked.Store(&r)
				return rpc.LeaseAnswer{TTL: 5 * time.Second}, nil
			},
			Release: func(_ context.Context, items []fsm.Release) error { released.Store(&items[0]); return nil },
			Own:     func(_ context.Context, o holder.Ownership) error { <-o.Yield; return nil },
			Down:    func() bool { return true }, ServiceCheck: "tcp", Logger: hclog.NewNullLogger(),
		})
		go k.Run(t.Context())
		synctest.Wait()
		if token, _ := k.Owned("c"); token != 7 || k.Promise("c", 7, time.Second) != time.Second {
			t.Errorf("it owns the chain with token %d, or promises nothing", token)
		}
		k.Stop(t.Context())
		if got := *asked.Load(); got != (rpc.LeaseRequest{Node: "a", Incarnation: 3, Stopping: true, Down: true, Check: "tcp"}) {
			t.Errorf("it asked %+v", got)
		}
		if got := released.Load(); got == nil || *got != (fsm.Release{Chain: "c", Token: 7}) {
			t.Errorf("it gave back %+v", got)
		}
	})
}
