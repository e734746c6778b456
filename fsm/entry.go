package fsm

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Kinds of history records that are not decisions of the scheduler. Their Decision.To names the node
// concerned.
const (
	KindNode   placement.Kind = "node"   // the state of a node has changed
	KindLeader placement.Kind = "leader" // a leader was elected
)

// Entry describes what one log entry has changed. Entries feed the history on disk, which reaches further
// back than the history in the replicated state, and can reconstruct earlier placements. An Entry is
// immutable.
type Entry struct {
	After    uint64             // index of the state before the entry
	Base     placement.Revision // revision of the state before the entry
	Index    uint64
	Term     uint64
	Revision placement.Revision
	At       placement.Time
	Wall     time.Time // by the leader's clock
	Lineage  string

	Records []placement.Record // decisions, and changes of nodes and of the leader
	Acts    []Act
	Chains  []Earlier[placement.ChainID, placement.Chain]
	Nodes   []Earlier[placement.NodeID, placement.Node]
	Outage  *Outage // set if Records has a KindNoLeader record

	actor string // of the operation being applied
}

// Earlier is a chain or node as it was before a change.
type Earlier[K ~string, V any] struct {
	ID  K
	Was *V // nil = it did not exist
}

// Empty reports whether the entry has changed nothing that is worth remembering.
func (e *Entry) Empty() bool { return e.Changes() == 0 }

// Changes returns how many changes the entry has.
func (e *Entry) Changes() int {
	return len(e.Records) + len(e.Acts) + len(e.Chains) + len(e.Nodes)
}

// Follow makes the machine call follow with every entry that it applies, before the new
// state is visible. It must be called before the first Apply.
func (m *Machine) Follow(follow func(*Entry)) { m.onEntry = follow }

// beginEntry starts to collect the changes of an entry.
func (s *state) beginEntry(followed bool, index, term uint64, wall time.Time) {
	if followed {
		s.entry = &Entry{After: s.index, Base: s.rev, Index: index, Term: term, Wall: wall}
	}
}

// endEntry returns the changes of the entry that has been applied.
func (s *state) endEntry() *Entry {
	e := s.entry
	s.entry, e.Revision, e.At, e.Lineage = nil, s.rev, s.now, s.lineage
	for i := range e.Records {
		e.Records[i].At = s.now
	}
	return e
}

// noteChain records a change of a chain. It skips changes of progress and bookkeeping. It also skips
// changes of Holder.Unconfirmed, because every restart of a node sets that flag on all the node's copies. e
// may be nil.
func (e *Entry) noteChain(id placement.ChainID, before, after *placement.Chain) {
	if e == nil || before != nil && after != nil && samePlacement(before, after) {
		return
	}
	e.Chains = append(e.Chains, Earlier[placement.ChainID, placement.Chain]{id, before})
}

func samePlacement(a, b *placement.Chain) bool {
	return a.Generation == b.Generation && a.Content == b.Content && a.Quarantine == b.Quarantine &&
		slices.EqualFunc(a.Holders, b.Holders, func(x, y placement.Holder) bool {
			return x.Node == y.Node && x.Epoch == y.Epoch && x.Phase == y.Phase && x.Lost == y.Lost && x.SHA256 == y.SHA256
		}) &&
		slices.EqualFunc(a.Moves, b.Moves, func(x, y placement.Move) bool {
			return x.ID == y.ID && x.Phase == y.Phase && x.From == y.From
		})
}

// noteNode records a change of a node's state, eligibility or address. e may be nil.
func (e *Entry) noteNode(id placement.NodeID, old, cur *placement.Node, at placement.Revision) {
	if e == nil {
		return
	}
	var why placement.Reason
	switch {
	case old == nil:
		why.Name = "joined"
	case cur == nil:
		why.Name = "removed"
	case old.State != cur.State:
		why = placement.Reason{Name: placement.ReasonName(cur.State), Detail: "was " + string(old.State)}
		if c := cur.Condition(placement.ConditionFailing); c != nil {
			why.Detail += "; " + c.Why
		}
	case old.Eligibility != cur.Eligibility:
		why = placement.Reason{Name: placement.ReasonName(cur.Eligibility), Detail: "was " + string(old.Eligibility)}
	default:
		if why = conditionChange(old, cur); why.Name == "" && old.Addresses == cur.Addresses {
			return
		}
	}
	e.Nodes = append(e.Nodes, Earlier[placement.NodeID, placement.Node]{id, old})
	if why.Name != "" {
		e.addRecord(at, KindNode, id, why)
	}
}

// addRecord adds a history record that is not a scheduler decision, such as a change of a node or of the
// leader.
func (e *Entry) addRecord(at placement.Revision, kind placement.Kind, node placement.NodeID, why placement.Reason) {
	e.Records = append(e.Records, placement.Record{
		Revision: at, Index: e.Index, Term: e.Term, Wall: e.Wall, Actor: e.actor,
		Decision: placement.Decision{
			Kind: kind, To: node, Reason: why, ScoreFrom: placement.NoScore, ScoreTo: placement.NoScore,
		},
	})
}

// isLeaderTransferRequest reports whether the current operation is a client's request for another leader.
func (t *tx) isLeaderTransferRequest() bool {
	_, elected := t.op.Body.(*Elected)
	return elected && t.op.isAudited() && t.level >= feature.Told
}

// recordElection records that a node has become the leader, or that a client asks for another leader.
func (t *tx) recordElection(b *Elected) Result {
	if t.isLeaderTransferRequest() {
		t.nextRevision() // an audit record needs a revision of its own
		return Result{}
	}
	if _, err := placement.ParseNodeID(string(b.Node)); err != nil {
		return refuse(placement.Invalid, "%v", err)
	}
	t.suspectOutage(outageRecordedWithin)
	if at := t.nextRevision(); t.entry != nil {
		t.entry.addRecord(at, KindLeader, b.Node,
			placement.Reason{Name: "elected", Detail: fmt.Sprintf("in term %d", t.term)})
	}
	return Result{}
}

// recordFirstLeader adds the first leader of a new cluster to the history. A cluster starts at feature
// level 1, which has no [Elected] operation, so the leader is recorded when it raises the level. The record
// has the same revision as that [RaiseLevel].
func (t *tx) recordFirstLeader() {
	node, ok := strings.CutPrefix(t.op.Actor, NodeActor(""))
	if !ok || t.entry == nil {
		return
	}
	why := placement.Reason{Name: "founded", Detail: fmt.Sprintf("the first leader, in term %d", t.term)}
	t.entry.addRecord(placement.Revision(t.configGen), KindLeader, placement.NodeID(node), why)
}

// Walk is a query over the history of entries. Its callbacks get the entries and gaps, newest first.
type Walk struct {
	Since time.Time          // only newer entries; zero = all
	Until time.Time          // only entries up to then, roughly; zero = all
	Below placement.Revision // only entries that began below this revision; 0 = all
	Kind  Changed            // a coarse filter for entries with changes of this kind
	Words []string           // a coarse filter for entries that mention all these ids or words

	Entry func(*Entry) bool // returns false to stop; the entry may not match exactly
	Gap   func(Gap) bool    // entries are missing here; returns false to stop
}

// Changed is a set of kinds of changes.
type Changed uint64

// Kinds of changes of an [Entry].
const (
	ChangedRecords Changed = 1 << iota
	ChangedActs
	ChangedChains
	ChangedNodes
)

// Kinds returns the kinds of changes that the entry has.
func (e *Entry) Kinds() (all Changed) {
	for i, n := range []int{len(e.Records), len(e.Acts), len(e.Chains), len(e.Nodes)} {
		if n > 0 {
			all |= 1 << i
		}
	}
	if e.Outage != nil { // so that a search for node changes finds the outage
		all |= ChangedNodes
	}
	return all
}

// Gap is a part of the log whose entries a history does not have, or a change of lineage,
// which replaces the state without an entry.
type Gap struct {
	After, Until   uint64             // log indexes: the first missing entry follows After
	Base, Revision placement.Revision // before and after the gap
	Began, Ended   time.Time          // Began is zero if nothing older is kept
	LineageChanged bool
}
