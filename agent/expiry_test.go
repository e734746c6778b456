package agent

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/sys/secure"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
	"github.com/holdfast-cluster/holdfast/placement"
)

// startExpiring starts three nodes with certificates that are valid for some days, of which only left
// remains. It may renew them first, and keep the old one of n3. It returns the directory and the end.
func (w *world) startExpiring(days int, left time.Duration, renewed bool) (dir string, end time.Time) {
	w.t.Helper()
	dir, end = filepath.Join(w.root, "tls"), time.Now().Add(time.Duration(days)*24*time.Hour)
	of := keyed(w.t, dir, days, "n1", "n2", "n3")
	w.pass(time.Until(end) - left)
	if renewed {
		if err := os.Link(filepath.Join(dir, "n3.pem"), filepath.Join(dir, "n3.old")); err != nil {
			w.t.Fatal(err)
		}
		w.renew(secure.Renewal{Dir: dir})
	}
	w.startAll(func(c *Config) {
		of(c.Node)(c)
		c.Own = func(ctx context.Context, o holder.Ownership) error {
			select {
			case <-ctx.Done():
			case <-o.Yield:
			}
			return nil
		}
	})
	w.leadBy("n3")
	return dir, end
}

func (w *world) renew(r secure.Renewal) {
	w.t.Helper()
	r.Days = 365
	if _, err := secure.Renew(r); err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) leadBy(name string) {
	w.t.Helper()
	w.until(name+" leads", func() bool {
		leader := w.leader()
		_ = leader.Node().Transfer(w.t.Context(), placement.NodeID(name), "test") // or in the next round
		return leader.name == name
	})
}

// commit reports whether any of the named nodes commits a chain with an owner.
func (w *world) commit(id string, names ...string) bool {
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Second)
	defer cancel()
	spec := placement.Spec{Desired: 3, Weight: 1e6, Policy: placement.PolicyEager, Owned: true}
	return slices.ContainsFunc(names, func(name string) bool {
		results, err := w.agents[name].Node().Propose(ctx, fsm.Op{Actor: "test", Reason: "test", Body: fsm.NewPutChain(placement.ChainID(id), spec)})
		return err == nil && results[0].OK()
	})
}

// longestGap asks ten times a second until end, and returns the longest time without a yes.
func (w *world) longestGap(end time.Time, works func() bool) (gap time.Duration) {
	for last := time.Now(); time.Now().Before(end); w.pass(100 * time.Millisecond) {
		ok := works()
		if gap = max(gap, time.Since(last)); ok {
			last = time.Now()
		}
	}
	return gap
}

// recorded returns the cause of a condition of a node, as n1 has it in its state.
func (w *world) recorded(name string, kind placement.ConditionKind) string {
	if c := w.agents["n1"].Node().View().Node(placement.NodeID(name)).Condition(kind); c != nil {
		return c.Why
	}
	return ""
}

// own returns what a node says about itself.
func (w *world) own(name string) string { return fmt.Sprint(w.agents[name].Node().OwnConditions()) }

// well reports whether there is a leader, and all nodes are alive and have no condition.
func (w *world) well() bool {
	for name := range w.agents {
		n := w.agents["n1"].Node().View().Node(placement.NodeID(name))
		if n == nil || n.State != placement.NodeAlive || len(n.Conditions) > 0 || w.own(name) != "[]" {
			return false
		}
	}
	return w.commit("well", "n1", "n2", "n3")
}

// A leader whose certificate is about to expire must hand over leadership and its chains in time.
// Afterwards it alone must be named, with the cause, and come back when the file is renewed.
func TestLeadersCertificateExpires(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		dir, end := w.startExpiring(1, 20*time.Second, true)
		chains := []placement.ChainID{"a", "b", "c"}
		owned := func(names ...string) (count int) {
			for _, id := range chains {
				if slices.ContainsFunc(names, func(name string) bool { _, ok := w.agents[name].Owned(id); return ok }) {
					count++
				}
			}
			return count
		}
		for _, id := range chains {
			w.commit(string(id), "n3")
		}
		w.until("n3 owns one of three chains", func() bool {
			if owned("n3") == 0 { // the first copies may all be elsewhere, and balance waits a minute
				handOver := &fsm.HandOver{Chain: "c", To: "n3", Cause: placement.YieldOperator}
				_, _ = w.agents["n3"].Node().Propose(t.Context(), fsm.Op{Actor: "test", Reason: "test", Body: handOver})
			}
			return owned("n3") > 0 && owned("n1", "n2", "n3") == 3
		})
		w.pass(time.Until(end) - 8*time.Second)
		corrupt(t, filepath.Join(dir, "n3.pem"), readFile(t, filepath.Join(dir, "n3.old")))
		if gap := w.longestGap(end.Add(4*time.Second), func() bool {
			return w.commit("a", "n1", "n2", "n3") && owned("n1", "n2", "n3") == 3
		}); gap > time.Second {
			t.Errorf("no leader or no owner for %v", gap)
		}
		if w.leader().name == "n3" || owned("n3") > 0 {
			t.Errorf("%s leads, and n3 owns %d chains", w.leader().name, owned("n3"))
		}
		if got := w.recorded("n3", placement.ConditionCertificate); !strings.Contains(got, "n3.pem is valid only until "+secure.Stamp(end)) {
			t.Errorf("the warning before the end was %q", got)
		}
		want := "expired at " + secure.Stamp(end)
		if got := w.recorded("n3", placement.ConditionFailing); !strings.Contains(got, want) || !strings.Contains(w.own("n3"), want) {
			t.Errorf("the leader says %q, and n3 %s", got, w.own("n3"))
		}
		if got := w.recorded("n1", placement.ConditionFailing) + w.recorded("n2", placement.ConditionFailing); got != "" {
			t.Errorf("a healthy node is blamed: %s", got)
		}
		w.renew(secure.Renewal{Dir: dir, Nodes: []string{"n3"}})
		w.until("all is well again", w.well)
	})
}

// If the others stop trusting the leader's authority, nothing has warned it. It must still give way.
func TestLeadersAuthorityIsDropped(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		old, next := filepath.Join(w.root, "old"), filepath.Join(w.root, "next")
		ofOld, ofNext := keyed(t, old, 300, "n3"), keyed(t, next, 300, "n1", "n2")
		oldCA, nextCA := filepath.Join(old, secure.CAFile), filepath.Join(next, secure.CAFile)
		both := readFile(t, nextCA) + readFile(t, oldCA)
		corrupt(t, oldCA, both)
		dropOld := corrupt(t, nextCA, both)
		w.startAll(func(c *Config) {
			if ofNext(c.Node)(c); c.Node == "n3" {
				ofOld(c.Node)(c)
			}
			c.GossipKeyFile = filepath.Join(old, secure.GossipFile)
		})
		w.leadBy("n3")
		dropOld()
		if gap := w.longestGap(time.Now().Add(16*time.Second), func() bool { return w.commit("a", "n1", "n2", "n3") }); gap > 3*time.Second {
			t.Errorf("no leader for %v", gap)
		}
		if got := w.own("n3"); w.leader().name == "n3" || !strings.Contains(got, "TLS with n1, n2 fails") || w.own("n1") != "[]" {
			t.Errorf("%s leads, n3 says %s, and n1 %s", w.leader().name, got, w.own("n1"))
		}
		if err := os.WriteFile(nextCA, []byte(both), 0o600); err != nil {
			t.Fatal(err)
		}
		w.until("all is well again", w.well)
	})
}

// If all certificates or their authority expire together, leadership must not wander, no node may be
// judged, and each must say what has happened. Renewed files must bring the cluster back.
func TestAllCertificatesExpire(t *testing.T) {
	sweep.Only(t)
	for want, days := range map[string]int{`the certificate "n1"`: 1, "the authority": 3650} {
		inBubble(t, func(t *testing.T, w *world) {
			dir, end := w.startExpiring(days, 10*time.Second, false)
			node := w.agents["n1"].Node()
			term := node.Status().Term
			w.pass(time.Until(end) + 15*time.Second)
			got := w.own("n1")
			if !strings.Contains(got, want) || !strings.Contains(got, "those of n2, n3 are not valid either") || node.Status().Term != term {
				t.Errorf("term %d after %d; n1 says %s", node.Status().Term, term, got)
			}
			for name := range w.agents {
				if n := node.View().Node(placement.NodeID(name)); n.State != placement.NodeAlive {
					t.Errorf("%s is %s", name, n.State)
				}
			}
			w.renew(secure.Renewal{Dir: dir, Authority: true})
			w.until("all is well again", w.well)
		})
	}
}
