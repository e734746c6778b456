package fsm

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/holdfast-cluster/holdfast/placement"
)

// busy applies operations of many kinds and returns what the machine says they changed.
func busy(t *testing.T) (*rig, []*Entry) {
	r := newRig(t, "a", "b", "c")
	var entries []*Entry
	r.m.Follow(func(e *Entry) { entries = append(entries, e) })
	r.chain("web", placement.Spec{Desired: 2, Labels: placement.Labels{{Key: "k", Value: "v"}}}, "a", "b")
	r.chain("db", placement.Spec{Desired: 1}, "a")
	r.do(r.stored("db", 1, "a"))
	r.act("ann", "its disk is slow", &SetWeight{"b", 5})
	r.observe("b", placement.NodeDead)
	r.pass(time.Hour)
	r.do(&Elected{"c"})
	r.do(&DeleteChain{Chain: "db"})
	r.do(&RemoveNode{Node: "b"})
	return r, entries
}

// Undoing the changes of entries, newest first, must give every earlier placement.
func TestEntriesUndoChanges(t *testing.T) {
	r := newRig(t, "a", "b", "c")
	type state map[placement.ChainID]*placement.Chain
	present := func() state {
		all := state{}
		r.m.View().Chains.Ascend("", func(id placement.ChainID, c *placement.Chain) bool {
			all[id] = c
			return true
		})
		return all
	}
	var entries []*Entry
	var states []state // before each entry
	r.m.Follow(func(e *Entry) {
		entries, states = append(entries, e), append(states, present())
	})
	r.chain("web", placement.Spec{Desired: 2}, "a", "b")
	r.do(NewPutChain("web", placement.Spec{Desired: 1}))
	r.do(r.drop("web", "a"))
	r.dropped("web", "a")
	r.do(&DeleteChain{Chain: "web"})
	r.do(NewPutChain("web", placement.Spec{Desired: 1}))
	now := present()
	for i := len(entries) - 1; i >= 0; i-- {
		for j := len(entries[i].Chains) - 1; j >= 0; j-- {
			if c := entries[i].Chains[j]; c.Was == nil {
				delete(now, c.ID)
			} else {
				now[c.ID] = c.Was
			}
		}
		if diff := cmp.Diff(states[i], now); diff != "" {
			t.Errorf("before entry %d (-was +undone):\n%s", entries[i].Index, diff)
		}
	}
}

// Entries must be the same after they were written and read, except for parts of decisions
// that no reader needs. Damaged ones must be refused, without a panic.
func TestEntriesAreWrittenAndRead(t *testing.T) {
	_, entries := busy(t)
	data, err := EncodeEntries(entries)
	if err != nil {
		t.Fatal(err)
	}
	back, err := DecodeEntries(data)
	if err != nil {
		t.Fatal(err)
	}
	var kinds Changed
	for _, e := range entries {
		kinds |= e.Kinds()
	}
	if kinds != ChangedRecords|ChangedActs|ChangedChains|ChangedNodes {
		t.Errorf("the test lacks some kind of change: %b", kinds)
	}
	diff := cmp.Diff(entries, back, cmpopts.EquateEmpty(), cmpopts.IgnoreUnexported(Entry{}),
		cmpopts.IgnoreFields(placement.Decision{}, "ChainRevision", "Move", "Mode", "Forced"),
		cmpopts.IgnoreFields(placement.Chain{}, "Foreign", "LastResort"))
	if diff != "" {
		t.Errorf("entries (-written +read):\n%s", diff)
	}
	random := rand.New(rand.NewPCG(1, 2))
	for range 20_000 {
		bad := append([]byte{}, data...)
		for range 1 + random.IntN(3) {
			bad[random.IntN(len(bad))] = byte(random.Uint32())
		}
		_, _ = DecodeEntries(bad[:len(bad)-random.IntN(2)])
	}
}

func TestEntriesWithoutSourcesAreRead(t *testing.T) {
	_, entries := busy(t)
	data, err := EncodeEntries(entries)
	if err != nil {
		t.Fatal(err)
	}
	var earlier entriesRecord
	if err := cborModes.dec.Unmarshal(data, &earlier); err != nil {
		t.Fatal(err)
	}
	earlier.Sources = nil
	if data, err = cborModes.enc.Marshal(&earlier); err != nil {
		t.Fatal(err)
	}
	if back, err := DecodeEntries(data); err != nil || len(back) != len(entries) {
		t.Errorf("got %d entries and the error %v, want %d", len(back), err, len(entries))
	}
}
