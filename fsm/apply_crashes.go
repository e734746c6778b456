package fsm

import (
	"fmt"
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// RecordCrash says that the lease of a worker has run out although it did not stop. It precedes the
// [ExpireLease], and is of [placement.PoolSettingsLevel] (docs/internals/rules.md#w17).
type RecordCrash struct {
	Session placement.Incarnation `cbor:"1,keyasint"`
	Alone   bool                  `cbor:"2,keyasint,omitempty"` // no other worker fell silent with it
	Mass    bool                  `cbor:"3,keyasint,omitempty"` // so many did that its name is not to blame
}

func (*RecordCrash) kind() opKind { return opRecordCrash }

// KindQuarantine is the kind of a decision that blames a chain for the crash of the worker From.
const KindQuarantine placement.Kind = "quarantine"

func (t *tx) recordCrash(b *RecordCrash) Result {
	w, refusal := t.editWorker(b.Session)
	if w == nil {
		return refusal
	}
	p := *t.pool(w.Pool)
	var crashes placement.Crashes
	if p.Crashes != nil {
		crashes = *p.Crashes
	}
	if crashes.Last == w.ID || p.Deleted { // the expiry has failed, and is repeated
		return Result{}
	}
	explained := 0
	if b.Alone && !b.Mass && !p.Policy().NoQuarantine {
		crashes.Blamed, explained = t.blame(&p, w)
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

// blame raises the suspicion of the chains that a crashed worker owns, and quarantines those that chance
// cannot explain. It returns all blamed chains of the pool, and how many of the last crashes they explain.
func (t *tx) blame(p *placement.Pool, w *placement.Worker) (blamed []placement.ChainID, explained int) {
	v := t.live()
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

// quarantine keeps a chain from all workers for a while, after it has been in quarantine so often.
func (t *tx) quarantine(old *placement.Chain, o *placement.Owner, earlier int, why string) {
	c := old.Clone()
	c.Quarantine = &placement.Quarantine{
		Since: t.now, Until: t.now.Add(placement.ProbationAfter(earlier)), Failures: earlier + 1, Error: why,
	}
	if old.Quarantine != nil {
		c.Quarantine.Since = old.Quarantine.Since
	}
	cleared := *o
	cleared.Suspicion = nil // so that it starts anew when an operator releases it
	t.owners.set(c.ID, &cleared)
	t.recordOwner(KindQuarantine, c.ID, o.Node, "", placement.Reason{Name: placement.ReasonCrashes, Detail: why})
	t.putChain(c)
}
