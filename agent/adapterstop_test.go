package agent

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// slowSealer is an adapter for one chain without writes, whose replica needs a second to seal.
type slowSealer struct {
	mu    sync.Mutex
	role  holder.Role
	token placement.Token
}

func (*slowSealer) Held(context.Context) ([]holder.Replica, error) { return nil, nil }

func (a *slowSealer) Do(ctx context.Context, s holder.Step) (holder.CopyState, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.role == holder.RoleReplica && s.Role == holder.RoleSealed && !wait.Sleep(ctx, time.Second) {
		return holder.CopyState{}, ctx.Err()
	}
	a.role, a.token = s.Role, max(a.token, s.Token)
	confirmed := map[placement.NodeID]uint64{}
	for _, node := range s.Attach {
		confirmed[node] = 0
	}
	return holder.CopyState{Role: a.role, Address: "db:1", Position: &placement.Position{Token: a.token}, Confirmed: confirmed}, nil
}

// An agent that is stopped must stay until its chain has another primary, who may need its seal.
func TestStopWaitsForThePrimary(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(func(c *Config) { c.Adapter = new(slowSealer) })
		if _, err := w.client().PutChain(t.Context(), "db", api.Spec{Desired: new(3), Acks: new(1)}); err != nil {
			t.Fatal(err)
		}
		w.pass(5 * time.Second)
		old := w.healthy("db").Owner.Node
		if got := w.checkOwns(http.MethodGet, old, "db"); !strings.HasPrefix(got, "HTTP/1.0 200") {
			t.Fatalf("the primary does not serve: %s", got)
		}
		m := w.agents[old]
		m.cancel()
		<-m.done
		if o := m.Node().View().Owner("db"); o.Vacant() || string(o.Node) == old {
			t.Errorf("when %s had stopped, the owner was %q", old, o.Node)
		}
	})
}

// An adapter's program needs a supervisor, and takes the place of a runner and a service.
func TestAdapterCommandIsChecked(t *testing.T) {
	for want, change := range map[string]func(*Config){
		"adapter: requires Supervisor":       func(c *Config) { c.Supervisor = nil },
		"adapter: cannot be combined with a": func(c *Config) { c.Service = "other" },
	} {
		c := Config{Node: "n1", DataDir: "data", AdapterCommand: "adapter", Supervisor: []string{"supervise"}}
		if change(&c); c.Validate() == nil || !strings.Contains(c.Validate().Error(), want) {
			t.Errorf("got %v, want %q", c.Validate(), want)
		}
	}
}
