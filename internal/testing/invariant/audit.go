package invariant

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// An Audit checks the entries that the nodes of one test apply. It is safe for concurrent use.
//
// The nodes of a cluster must apply the same log, and a [Checker] gets each entry once. A node that
// replays entries is compared with the node that applied them first. A node that installs a snapshot
// leaves nothing unchecked, because some node applied each entry before a snapshot could contain it.
//
// A restore and a recovery replace the state without an entry. The audit notices them by the new
// lineage, and checks that lineage separately, because other nodes may still continue the old one.
type Audit struct {
	fail func(error)

	mu       sync.Mutex
	logs     map[string]*clusterLog      // by the id of the cluster, which a recovery changes
	lineages map[string]*lineage         // by name
	last     map[string]*lineage         // by node: the lineage of its last entry
	views    map[string]func() *fsm.View // by node: the state of the process that applied it
	states   map[stateAt]applied         // the encoded states
	allowed  []string
	broken   bool
}

// clusterLog is what the nodes of one cluster have applied.
type clusterLog struct {
	seen    map[uint64]applied
	last    uint64   // the highest index
	lineage *lineage // of that entry
}

// lineage is the history that follows a founding, a restore or a recovery.
type lineage struct {
	check *Checker
	base  placement.Revision // where it begins
}

// stateAt identifies a state. A restore replaces the state of an index, with a new lineage.
type stateAt struct {
	index   uint64
	lineage string
}

// applied is an entry, or the state after it, of the first node that had it.
type applied struct {
	node string
	term uint64
	sum  [sha256.Size]byte
}

// NewAudit returns an audit that calls fail with the first violation only, because others follow from it.
func NewAudit(fail func(error)) *Audit {
	return &Audit{
		fail: fail, logs: map[string]*clusterLog{}, lineages: map[string]*lineage{}, last: map[string]*lineage{},
		views: map[string]func() *fsm.View{}, states: map[stateAt]applied{},
	}
}

// AuditTest returns an audit whose violations fail t. It calls [Audit.CheckStates] when t ends.
func AuditTest(t testing.TB) *Audit {
	a := NewAudit(func(err error) { t.Errorf("invariant violated: %v", err) })
	t.Cleanup(a.CheckStates)
	return a
}

// AuditClusters is [AuditTest] for a benchmark, which founds several clusters and has no hooks of its own.
// It returns the function that makes the hook for each node.
func AuditClusters(t testing.TB) func(node string, view func() *fsm.View) OnApply {
	a := AuditTest(t)
	a.Allow("one-cluster")
	return func(node string, view func() *fsm.View) OnApply { return a.Observer(node, view, nil) }
}

// Allow names an invariant that the test violates on purpose. All others are still checked.
// A test that founds several clusters allows one-cluster.
func (a *Audit) Allow(invariant string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.allowed = append(a.allowed, invariant)
}

// OnApply is the hook that a node calls before it applies an entry.
type OnApply = func(index, term uint64, data []byte)

// Observer returns the hook for one process of a node. view returns the state of that process, and is
// not called before its first entry. The hook calls next, unless that is nil, after it has checked the entry.
func (a *Audit) Observer(node string, view func() *fsm.View, next OnApply) OnApply {
	var compared placement.Revision
	return func(index, term uint64, data []byte) {
		a.mu.Lock()
		a.views[node] = view
		a.mu.Unlock()
		v := view()
		a.Report(a.entry(node, v, index, term, data))
		if v.Revision != compared && a.due(v) {
			compared = v.Revision
			a.Report(a.state(node, v))
		}
		if next != nil {
			next(index, term, data)
		}
	}
}

// CheckStates compares the present state of each node, running or not, with that of the others after
// the same entry. It also checks that the totals in the state match its chains.
func (a *Audit) CheckStates() {
	a.mu.Lock()
	views := maps.Clone(a.views)
	a.mu.Unlock()
	for _, node := range slices.Sorted(maps.Keys(views)) {
		v := views[node]()
		a.Report(a.state(node, v))
		a.Report(Accounting(v))
	}
}

// Report fails the test with err, unless it is nil, allowed, or not the first violation.
func (a *Audit) Report(err error) {
	if err == nil {
		return
	}
	a.mu.Lock()
	first := !a.broken && !a.allows(err)
	a.broken = a.broken || first
	a.mu.Unlock()
	if first {
		a.fail(err)
	}
}

// allows reports whether err is the violation of an allowed invariant.
// The name starts err, or an error that it wraps.
func (a *Audit) allows(err error) bool {
	for ; err != nil; err = errors.Unwrap(err) {
		name, _, _ := strings.Cut(err.Error(), ":")
		if slices.Contains(a.allowed, name) {
			return true
		}
	}
	return false
}

// stateEvery limits the cost of encoding large states: with this many chains and revisions, states
// are compared only at every second index, then at every third, and so on.
const stateEvery = 500

// due reports whether the nodes compare the state v. It counts the revisions of v's lineage only,
// because a restore skips very many.
func (a *Audit) due(v *fsm.View) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	l := a.lineages[v.Lineage]
	if l == nil {
		return false
	}
	size := max(uint64(v.Revision-l.base), uint64(v.Chains.Len())) //nolint:gosec // a length is not negative
	return v.Index%(1+size/stateEvery) == 0
}

// state checks that the encoded state of a node equals that of all other nodes after the
// same entry.
func (a *Audit) state(node string, v *fsm.View) error {
	if v.Index == 0 {
		return nil
	}
	var sum lastBytes // a snapshot ends with its SHA-256
	if _, err := v.WriteTo(&sum); err != nil {
		return fmt.Errorf("same-state: encode the state of node %s: %w", node, err)
	}
	now := applied{node: node, term: v.Term, sum: sum}
	a.mu.Lock()
	defer a.mu.Unlock()
	at := stateAt{v.Index, v.Lineage}
	first, ok := a.states[at]
	if !ok {
		a.states[at] = now
	} else if first.sum != now.sum {
		return fmt.Errorf("same-state: the states of nodes %s and %s differ after index %d, revision %d",
			first.node, node, v.Index, v.Revision)
	}
	return nil
}

// lastBytes keeps the end of what is written to it.
type lastBytes [sha256.Size]byte

// Write implements io.Writer.
func (b *lastBytes) Write(p []byte) (int, error) {
	end := p[max(len(p)-len(b), 0):]
	kept := copy(b[:], b[len(end):])
	copy(b[kept:], end)
	return len(p), nil
}

// entry checks an entry that a node is about to apply to the state v.
func (a *Audit) entry(node string, v *fsm.View, index, term uint64, data []byte) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.broken {
		return nil
	}
	cluster, name := identify(v, data)
	log := a.logs[cluster]
	if log == nil {
		if v.Lineage == "" && len(a.logs) > 0 {
			err := fmt.Errorf("one-cluster: node %s applies the founding of another cluster, %s", node, cluster)
			if !a.allows(err) {
				return err
			}
		}
		// A recovered cluster descends from the lineage that its survivor was in.
		log = &clusterLog{seen: map[uint64]applied{}, lineage: a.last[node]}
		a.logs[cluster] = log
	}
	l := a.lineages[name]
	if l == nil {
		var err error
		if l, err = beginLineage(log.lineage, v); err != nil {
			return fmt.Errorf("the state from which node %s continues at index %d: %w", node, index, err)
		}
		a.lineages[name] = l
	}
	a.last[node] = l
	if err := log.add(applied{node, term, sha256.Sum256(data)}, index, l); err != nil {
		return err
	}
	return l.check.Entry(index, term, data)
}

// identify returns the cluster and the lineage of an entry that is applied to v. The empty state has
// neither, so they are taken from the entry that founds the cluster.
func identify(v *fsm.View, data []byte) (cluster, lineage string) {
	if v.Lineage != "" {
		return v.ClusterID, v.Lineage
	}
	batch, err := fsm.DecodeBatch(data)
	if err != nil {
		return "", "" // the checker reports it
	}
	for _, op := range batch.Ops {
		if genesis, ok := op.Body.(*fsm.Genesis); ok {
			return genesis.ClusterID, genesis.Lineage
		}
	}
	return "", ""
}

// beginLineage returns the lineage that begins with the state v. parent is the lineage that v replaces,
// or nil if the audit has seen none.
func beginLineage(parent *lineage, v *fsm.View) (*lineage, error) {
	l := &lineage{check: New(), base: v.Revision}
	if v.Lineage == "" {
		return l, nil
	}
	if err := Accounting(v); err != nil {
		return nil, err
	}
	if parent != nil {
		l.check.inherit(parent.check)
	}
	var state bytes.Buffer
	if _, err := v.WriteTo(&state); err != nil {
		return nil, err
	}
	return l, l.check.Restored(state.Bytes())
}

// add records an entry of lineage l, or compares it with the one that is recorded at its index.
func (c *clusterLog) add(now applied, index uint64, l *lineage) error {
	first, known := c.seen[index]
	switch newest := c.seen[c.last]; {
	case known && first.term != now.term:
		return fmt.Errorf("one-leader: node %s applies index %d of term %d, node %s applied it as of term %d",
			now.node, index, now.term, first.node, first.term)
	case known && first.sum != now.sum:
		return fmt.Errorf("same-state: node %s applies other bytes at index %d, term %d, than node %s",
			now.node, index, now.term, first.node)
	case known:
		return nil
	case index < c.last:
		return fmt.Errorf("same-state: node %s applies index %d, which no node had applied before index %d: "+
			"it was not committed", now.node, index, c.last)
	case now.term < newest.term:
		return fmt.Errorf("one-leader: node %s applies index %d of term %d after index %d of term %d",
			now.node, index, now.term, c.last, newest.term)
	}
	c.seen[index] = now
	c.last = index
	c.lineage = l
	return nil
}
