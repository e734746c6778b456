package testcluster_test

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
)

// withContinuing runs a test on three servers and three data machines, 4 to 6, on which db has on_silence continue.
func withContinuing(t *testing.T, test func(s *stores, primary int)) {
	skipShort(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := startStoresFrom(t, 4, 6, 1)
		spec := api.Spec{Acks: new(1), OnSilence: api.OnSilenceContinue}
		s.must(s.Client().PutChain(t.Context(), db, spec))
		test(s, s.whole(3))
	})
}

// keepsWriting checks for a while that every write is confirmed, by that primary.
func (s *stores) keepsWriting(primary int, d time.Duration) {
	s.t.Helper()
	for began := time.Now(); time.Since(began) < d; s.Advance(100 * time.Millisecond) {
		if s.Owner(db) != primary || !s.fleet.Write(db) {
			s.t.Fatalf("after %v, node %d does not confirm a write", time.Since(began), primary)
		}
	}
}

// owns returns the status with which a node answers a load balancer.
func (s *stores) owns(i int) int {
	s.t.Helper()
	request, err := http.NewRequestWithContext(s.t.Context(), http.MethodGet,
		s.URL(i)+"/v1/nodes/"+string(s.ID(i))+"/owns/"+db, nil)
	s.must(nil, err)
	answer, err := s.Transport().RoundTrip(request)
	s.must(nil, err)
	defer answer.Body.Close()
	return answer.StatusCode
}

// saysItContinues checks that a node without a leader does not call db unserved.
func (s *stores) saysItContinues(i int) {
	s.t.Helper()
	chain, err := s.Client(i).Chain(s.t.Context(), db, client.At(api.Stale))
	s.must(nil, err)
	o, err := s.Client(i).Overview(s.t.Context())
	s.must(nil, err)
	findings := fmt.Sprint(o.Status.Findings)
	said := strings.Contains(findings, "may still serve 1 chain") && !strings.Contains(findings, "not served")
	if chain.Stale != api.StaleContinuing || !said {
		s.t.Errorf("the chain is %q, and the findings are %s", chain.Stale, findings)
	}
}

// R11: with all servers and one replica down for two minutes, no write fails, and the servers keep the token when
// they return. Without any replica, the primary stops for good.
func TestR11ServesWithoutServers(t *testing.T) {
	withContinuing(t, func(s *stores, primary int) {
		token := s.owner().Token
		replicas := s.members(primary)
		for _, i := range []int{1, 2, 3, replicas[0]} {
			s.powerOff(i)
		}
		s.keepsWriting(primary, 2*time.Minute)
		if status := s.owns(primary); status != http.StatusOK {
			s.t.Errorf("the primary answers %d to a load balancer", status)
		}
		s.saysItContinues(primary)
		for _, i := range []int{1, 2, 3} {
			s.powerOn(i)
		}
		s.keepsWriting(primary, 5*storeLease)
		if s.Leader() == 0 || s.owner().Token != token {
			s.t.Fatalf("node %d leads, and the token is %d, not %d", s.Leader(), s.owner().Token, token)
		}

		s.Partition([]int{primary})
		s.Advance(storeLease)
		if status := s.owns(primary); status != http.StatusServiceUnavailable {
			s.t.Errorf("a primary that reaches nobody answers %d", status)
		}
	})
}

// R11: a primary that is cut off with a replica serves on, and operators are told so. It has a successor only
// once that replica has sealed, and its last renewal has run out. The cluster checks that no two nodes serve.
func TestR11CutOffWithAReplica(t *testing.T) {
	withContinuing(t, func(s *stores, primary int) {
		replicas := s.members(primary)
		s.Partition([]int{primary, replicas[0]}, []int{1, 2, 3, replicas[1]})
		s.keepsWriting(primary, 5*storeLease)
		if !s.owner().Vacant() {
			s.t.Fatal("the token has not ended")
		}
		_, err := s.Client(1).Grant(s.t.Context(), db, api.GrantRequest{AllowDataLoss: true, Reason: "test"})
		refusal, refused := errors.AsType[*api.Problem](err)
		for _, part := range []string{"--machines-off", string(s.ID(primary)), string(s.ID(replicas[0]))} {
			if !refused || !strings.Contains(refusal.Detail, part) {
				s.t.Fatalf("a forced grant ends with %v, which lacks %q", err, part)
			}
		}

		s.Heal()
		s.CutOneWay(primary, replicas[1])
		for i := 1; i <= 3; i++ {
			s.CutOneWay(primary, i)
			s.CutOneWay(i, primary)
		}
		s.next(primary)
	})
}

// R11: the crash of a primary costs no more than without the setting: the seals count at once.
func TestR11CrashCostsNoMore(t *testing.T) {
	withContinuing(t, func(s *stores, primary int) {
		s.Advance(storeLease) // since the nodes have started
		s.powerOff(primary)
		s.next(primary)
		if took, _ := s.vacancy(); took > 100*time.Millisecond {
			s.t.Errorf("the chain was vacant for %v", took)
		}
	})
}

// R11: a process that cannot write to its data directory neither asks for a renewal nor gives one.
func TestR11NeedsTheDataDirectory(t *testing.T) {
	for _, stalled := range []string{"primary", "replicas"} {
		t.Run(stalled, func(t *testing.T) {
			withContinuing(t, func(s *stores, primary int) {
				nodes := s.members(primary)
				if stalled == "primary" {
					nodes = []int{primary}
				}
				s.Partition([]int{1, 2, 3})
				for _, i := range nodes {
					s.StallDisk(i)
				}
				s.Advance(storeLease)
				if s.Owner(db) != 0 {
					s.t.Error("the primary still serves")
				}
			})
		})
	}
}
