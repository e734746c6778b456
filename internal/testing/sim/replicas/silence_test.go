package replicas

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// calm returns a world without faults in which the chain a has served for a while.
func calm(t *testing.T, acks int, onSilence placement.Silence) *World {
	t.Helper()
	var w *World
	for seed := uint64(3); w == nil || len(w.nodes) < acks+2; seed += 3 {
		w = New(Options{Seed: seed})
	}
	w.healed = true
	w.begin()
	w.command(fsm.NewPutChain("a", placement.Spec{Desired: acks + 2, Acks: &acks, OnSilence: onSilence}))
	w.longestPause(t, 10*time.Second)
	if w.Machine.View().Owner("a").Vacant() {
		t.Fatal("the chain has no primary")
	}
	return w
}

// longestPause lets time pass, and returns for how long no server has let clients in to the chain a.
func (w *World) longestPause(t *testing.T, d time.Duration) (longest time.Duration) {
	t.Helper()
	served := w.now
	for range d / step {
		w.step()
		for _, s := range w.servers("a") {
			if s.serving() {
				served = w.now
			}
		}
		longest = max(longest, w.now-served)
	}
	if w.failed != nil {
		t.Fatal(w.failed)
	}
	return longest
}

// powerOff turns off a member of the chain a for good: its primary, or a replica.
func (w *World) powerOff(primary bool) {
	r := w.Machine.View().Replication("a")
	for _, m := range r.Members {
		if n := w.node(m.Node); (m.Node == r.Primary) == primary && !n.has(off) {
			n.stop()
			n.until[off] = time.Hour
			return
		}
	}
}

// R11: with all servers and one replica down for two minutes, a chain must serve without a pause, and keep its
// token when they return. It must stop with one replica less, or without the setting.
func TestSimServesThroughAnOutage(t *testing.T) {
	for _, c := range []struct {
		acks, down int
		onSilence  placement.Silence
		serves     bool
	}{
		{1, 1, placement.SilenceContinue, true},
		{2, 1, placement.SilenceContinue, true},
		{2, 2, placement.SilenceContinue, false},
		{1, 0, placement.SilenceStop, false},
	} {
		w := calm(t, c.acks, c.onSilence)
		token := w.Machine.View().Owner("a").Token
		writes := w.Counts["writes confirmed"]
		w.outageEnd = w.now + 2*time.Minute
		for range c.down {
			w.powerOff(false)
		}
		pause := w.longestPause(t, 2*time.Minute+20*time.Second)
		kept := w.Machine.View().Owner("a").Token == token
		writes = w.Counts["writes confirmed"] - writes
		served := pause == 0 && kept && writes > 500
		stopped := pause > 110*time.Second && !kept
		if served != c.serves || stopped == c.serves {
			t.Errorf("%+v: a pause of %v, %d writes, token kept: %v", c, pause, writes, kept)
		}
	}
}

// R11: the setting must not lengthen the failover after a crash.
func TestSimCrashCostsNoMore(t *testing.T) {
	pause := func(onSilence placement.Silence) time.Duration {
		w := calm(t, 1, onSilence)
		w.powerOff(true)
		return w.longestPause(t, 20*time.Second)
	}
	with := pause(placement.SilenceContinue)
	without := pause(placement.SilenceStop)
	if with > without {
		t.Errorf("the failover takes %v with the setting, and %v without", with, without)
	}
}

// R11: the checks must notice a leader that counts a seal before the member's last renewal has run out.
func TestSimNoticesEarlySeals(t *testing.T) {
	hasty := func(_ *placement.View, standings placement.Standings) placement.Standings {
		return func(chain placement.ChainID, node placement.NodeID) *placement.Standing {
			s := standings(chain, node)
			if s != nil {
				s = new(*s)
				s.Renewing = false
			}
			return s
		}
	}
	for seed := uint64(1); seed < 4*swept; seed += 4 {
		err := New(Options{Seed: seed, Tamper: hasty}).Run()
		if err != nil && strings.Contains(err.Error(), ": one-serves: ") {
			t.Log(err)
			return
		}
	}
	t.Error("no two primaries served at once")
}

// R11: a chain is deleted while its primary is cut off with its replicas, and goes on serving. A new chain without
// on_silence continue is reverted to that data. Its grant must still ask that those machines be turned off.
func TestSimRevertToDataThatIsServed(t *testing.T) {
	w := calm(t, 1, placement.SilenceContinue)
	r := w.Machine.View().Replication("a")
	spare := slices.IndexFunc(r.Members, func(m placement.Member) bool { return m.Node != r.Primary })
	for i, m := range r.Members {
		if i != spare {
			w.node(m.Node).until[cut] = time.Hour
		}
	}
	w.remove("a")
	w.longestPause(t, 10*time.Second)
	w.command(fsm.NewPutChain("a", placement.Spec{Desired: 1, Acks: new(0)}))
	w.revert("a")
	v := w.Machine.View()
	if r := v.Replication("a"); !r.Doubted || len(v.MayStillServe(v.Chain("a"), w.standing)) == 0 {
		t.Errorf("no machine is named that may still serve: %s", w.dump("a"))
	}
}
