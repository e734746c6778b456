package fsm

import (
	"fmt"
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// RecordCrash says that a worker's lease has expired without an orderly stop. It precedes the
// [ExpireLease], and needs [placement.PoolSettingsLevel] (docs/internals/rules.md#w17).
type RecordCrash struct {
	Session placement.Incarnation `cbor:"1,keyasint"`
	Alone   bool                  `cbor:"2,keyasint,omitempty"` // no other worker fell silent with it
	Mass    bool                  `cbor:"3,keyasint,omitempty"` // many fell silent, so this worker is not blamed
}

func (*RecordCrash) kind() opKind { return opRecordCrash }

// KindQuarantine is the kind of a decision that blames a chain for the crash of the worker From.
const KindQuarantine placement.Kind = "quarantine"

func (t *tx) recordCrash(b *RecordCrash) Result {
	w, refusal := t.cloneWorker(b.Session)
	if w == nil {
		return refusal
	}
	p := *t.pool(w.Pool)
	var crashes placement.Crashes
	if p.Crashes != nil {
		crashes = *p.Crashes
	}
	if crashes.Last == w.ID || p.Deleted { // already recorded, or no longer relevant
		return Result{}
	}
	explained := 0
	if b.Alone && !b.Mass && !p.Policy().NoQuarantine {
		crashes.Blamed, explained = t.blameChainsForCrash(&p, w)
	}
	crashes.Count++
	crashes.Last = w.ID
	crashes.Recent = slices.DeleteFunc(slices.Clone(crashes.Recent), func(c placement.Crash) bool {
		return t.now.Sub(c.At) >= placement.CrashMemory || c.Number > crashes.Count-explained
	})
	if explained == 0 && !b.Mass && w.Name != "" {
		crash := placement.Crash{Number: crashes.Count, Session: w.ID, Name: w.Name, At: t.now}
		crashes.Recent = append(crashes.Recent, crash)
		crashes.Recent = crashes.Recent[max(len(crashes.Recent)-placement.CrashesMax, 0):]
	}
	p.Crashes = &crashes
	t.storePool(&p)
	return Result{}
}

// blameChainsForCrash looks for chains that crash their owners. It counts the crash against each chain that
// the worker owns, and quarantines the chains whose owners have crashed too often for coincidence. It
// returns all blamed chains of the pool, and how many of the latest crashes they explain.
func (t *tx) blameChainsForCrash(p *placement.Pool, w *placement.Worker) (blamed []placement.ChainID, explained int) {
	v := t.liveView()
	for _, c := range v.Blamed(p) {
		blamed = append(blamed, c.ID)
		if o := t.owners.of(c.ID); o.Incarnation == w.ID {
			t.quarantine(c, o, c.Quarantine.Failures, "its owner crashed again")
			explained = 1
		}
	}
	if explained > 0 {
		return blamed, explained
	}
	members := t.pools.membersOf(p.ID)
	chains := members.chains.Len()
	owned := t.owners.ownedBy(w.Node(), w.ID)
	var convicted []*placement.Owner
	for _, old := range owned {
		o := *old
		o.Suspicion = o.Suspicion.After(p, len(owned), chains, members.workers.Len())
		t.owners.set(o.Chain, &o)
		if o.Suspicion.Convicts(chains) && o.Yielding != placement.YieldDeleted {
			convicted = append(convicted, &o)
		}
	}
	if len(blamed)+len(convicted) > placement.BlamedMax(chains) {
		return blamed, 0
	}
	for _, o := range convicted {
		crashes := o.Suspicion.Crashes
		why := fmt.Sprintf("the last %d workers that crashed all owned it", crashes)
		t.quarantine(t.chain(o.Chain), o, 0, why)
		blamed = append(blamed, o.Chain)
		explained = max(explained, crashes)
	}
	return blamed, explained
}

// quarantine withholds a chain from all workers for a while. earlier is the number of the chain's previous
// quarantines, which determines for how long.
func (t *tx) quarantine(old *placement.Chain, o *placement.Owner, earlier int, why string) {
	c := old.Clone()
	c.Quarantine = &placement.Quarantine{
		Since: t.now, Until: t.now.Add(placement.ProbationAfter(earlier)), Failures: earlier + 1, Error: why,
	}
	if old.Quarantine != nil {
		c.Quarantine.Since = old.Quarantine.Since
	}
	cleared := *o
	cleared.Suspicion = nil // count crashes from zero after the quarantine
	t.owners.set(c.ID, &cleared)
	t.recordOwnerChange(KindQuarantine, c.ID, o.Node, "", placement.Reason{Name: placement.ReasonCrashes, Detail: why})
	t.putChain(c)
}
