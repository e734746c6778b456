package cluster

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// A process that gave up waiting to be admitted, and asks again, must not wait for other
// nodes that join. If the state machine refuses a process, its server must not stay in the
// raft configuration.
func TestJoinAgainAndRefused(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(4, 3)
		leader := w.settle(4).node
		join := func(a fsm.Announce) (rpc.JoinAnswer, error) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			return leader.member.AnswerJoin(ctx, transport.Identity{Node: string(a.Node), Instance: a.Instance, Process: a.Process}, rpc.JoinRequest{Announce: a})
		}
		n := leader.View().Node("n4")
		again := fsm.Announce{Node: n.ID, Instance: n.Instance, Process: n.Process, Role: n.Role, FeatureLevel: n.FeatureLevel, CapacityBytes: n.CapacityBytes}
		again.SetAddresses(n.Addresses)
		term := leader.consensus.Term()
		if err := term.Lock(t.Context()); err != nil {
			t.Fatal(err)
		}
		if answer, err := join(again); err != nil || answer.Incarnation != n.Incarnation {
			t.Errorf("asked again while another node joins: got %+v, %v", answer, err)
		}
		term.Unlock()

		old := fsm.Announce{Node: "n5", Instance: "i-5", Process: "p-5", Role: placement.RoleServer}
		old.SetAddresses(placement.Addresses{Node: "10.0.0.5:7400"})
		_, err := join(old)
		if refused, ok := errors.AsType[*rpc.RefusedError](err); !ok || refused.Code != placement.Unsupported {
			t.Errorf("a process without a feature level: got %v", err)
		}
		peer := transport.Identity{Node: string(old.Node), Instance: old.Instance, Process: old.Process}
		answer, err := leader.member.AnswerJoin(t.Context(), peer, rpc.JoinRequest{Announce: old, ReadsLevel: true})
		if err != nil || answer != (rpc.JoinAnswer{LevelNeeded: fsm.Level}) {
			t.Errorf("a process that reads the level: got %+v, %v", answer, err)
		}
		if servers := term.Servers(); len(servers) != 4 {
			t.Errorf("there are %d servers, want 4: %v", len(servers), servers)
		}
	})
}
