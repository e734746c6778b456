package invariant

import (
	"bytes"
	"errors"
	"fmt"
	"maps"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Checker checks the invariants of one history.
type Checker struct {
	shadow          *fsm.Machine
	twin            *twin // nil = none
	index           uint64
	epochs          placement.Epoch // the highest epoch assigned so far
	lastMoves       map[placement.ChainID]placement.Time
	departures      map[placement.ChainID]departures
	operatorChanged map[placement.NodeID]placement.Time // when an operator last changed the node
	opened          map[placement.MoveID]placement.Decision
	firstAnswers    map[string]answered
	constraintMoves map[placement.ChainID]placement.Time  // when a constraint last moved the chain
	purged          map[fsm.PurgeOrphan]bool              // copies that an operator has purged
	tokens          map[placement.ChainID]placement.Token // the largest token of each chain, also of deleted ones
	sessions        placement.Incarnation                 // the newest session of a worker

	// Decisions counts the accepted decisions by cause and kind.
	Decisions map[string]int

	restored bool // no entry has followed a restore, which may bring back what has expired
}

// departures says when balance moved the copies of a chain off other nodes, by the node
// that a copy is on now.
type departures map[placement.NodeID]map[placement.NodeID]placement.Time

// answered is the first answer to a request. It is remembered until that time.
type answered struct {
	fsm.Result
	until placement.Time
}

// New returns a checker for a history, which must start with its first entry.
func New() *Checker {
	return &Checker{
		shadow: fsm.New(), lastMoves: map[placement.ChainID]placement.Time{},
		departures: map[placement.ChainID]departures{}, operatorChanged: map[placement.NodeID]placement.Time{},
		opened: map[placement.MoveID]placement.Decision{}, firstAnswers: map[string]answered{},
		constraintMoves: map[placement.ChainID]placement.Time{}, purged: map[fsm.PurgeOrphan]bool{},
		tokens: map[placement.ChainID]placement.Token{}, Decisions: map[string]int{},
	}
}

// View returns the state after the last checked entry.
func (k *Checker) View() *fsm.View { return k.shadow.View() }

// Entry checks one committed log entry. Entries that were already checked are skipped.
func (k *Checker) Entry(index, term uint64, data []byte) error {
	if index <= k.index {
		return nil
	}
	k.index = index
	batch, err := fsm.DecodeBatch(data)
	if err != nil {
		return fmt.Errorf("readable: entry %d: %w", index, err)
	}
	ops := batch.Ops
	batch.Ops = nil // first apply what only time causes, so that no operation is blamed for it
	if v := k.shadow.View(); batch.Now > v.Now || v.Index == 0 || k.restored {
		k.restored = false
		if err := k.one(term, batch); err != nil {
			return fmt.Errorf("entry %d: %w", index, err)
		}
	}
	for i := range ops {
		batch.Ops = ops[i : i+1]
		if err := k.one(term, batch); err != nil {
			return fmt.Errorf("entry %d, operation %d: %w", index, i, err)
		}
	}
	return nil
}

// Restored tells the checker that the state was replaced by a restored snapshot
// (docs/internals/rules.md#s5): moves, remembered answers and return bans are gone, and every
// cooldown restarts.
func (k *Checker) Restored(snapshot []byte) error {
	if err := k.shadow.Restore(bytes.NewReader(snapshot)); err != nil {
		return err
	}
	k.restored = true
	if k.twin != nil {
		k.twin.machine = nil
	}
	v := k.shadow.View()
	k.opened, k.firstAnswers = map[placement.MoveID]placement.Decision{}, map[string]answered{}
	k.lastMoves, k.departures = map[placement.ChainID]placement.Time{}, map[placement.ChainID]departures{}
	k.constraintMoves = map[placement.ChainID]placement.Time{} // the snapshot knows only earlier moves
	v.Chains.Ascend("", func(id placement.ChainID, _ *placement.Chain) bool {
		k.lastMoves[id] = v.Now
		return true
	})
	return nil
}

// inherit copies what [Checker.Restored] keeps from the checker of the history before, which may go on.
func (k *Checker) inherit(from *Checker) {
	k.epochs = from.epochs
	k.sessions = from.sessions
	maps.Copy(k.tokens, from.tokens)
	maps.Copy(k.purged, from.purged)
	maps.Copy(k.operatorChanged, from.operatorChanged)
}

// one applies a batch of at most one operation and checks it.
func (k *Checker) one(term uint64, batch fsm.Batch) error {
	before := k.shadow.View()
	data, err := fsm.EncodeBatch(batch)
	if err != nil {
		return err
	}
	results, err := k.shadow.Apply(before.Index+1, term, data)
	if err != nil {
		return err
	}
	after := k.shadow.View()
	if after.Revision < before.Revision || after.Now < before.Now {
		return fmt.Errorf("same-state: revision or cluster time decreased: %d→%d, %d→%d", before.Revision, after.Revision, before.Now, after.Now)
	}
	if k.twin != nil {
		// A change of a node's role lasts only until its next inventory, so it gets a snapshot of its own.
		if err := k.twin.follow(data, results, after, changesRole(before, after, batch.Ops)); err != nil {
			return err
		}
	}
	if len(results) == 0 {
		return nil
	}
	s := step{k: k, before: before, after: after, term: term, batch: &batch, op: batch.Ops[0], result: results[0], epochs: k.epochs}
	if b, ok := s.op.Body.(*fsm.ReplaceContent); ok {
		s.op.Body = (*fsm.CommitContent)(b) // the same rules apply
	}
	return s.check()
}

// step is one operation with the states before and after it.
type step struct {
	k             *Checker
	before, after *fsm.View
	term          uint64
	batch         *fsm.Batch
	op            fsm.Op
	result        fsm.Result
	epochs        placement.Epoch // the highest epoch assigned before
}

func (s *step) check() error {
	for _, check := range []func() error{s.answers, s.stale, s.unconfirmed, s.existing, s.planned, s.fencedContent} {
		if err := check(); err != nil {
			return err
		}
	}
	s.operatorChanges()
	var failed error
	s.after.ChangedSince(s.before.Revision, func(c fsm.Change) bool {
		switch {
		case c.Kind == fsm.ChangeDecision:
			failed = s.decision(s.after.Decision(c.Revision))
		case c.Kind == fsm.ChangeWorker:
			failed = s.session(placement.NodeID(c.ID))
		case c.Kind == fsm.ChangeChain && c.Deleted:
			failed = s.owner(placement.ChainID(c.ID))
			delete(s.k.lastMoves, placement.ChainID(c.ID)) // a new chain with this id has not been moved
			delete(s.k.departures, placement.ChainID(c.ID))
			delete(s.k.constraintMoves, placement.ChainID(c.ID))
		case c.Kind == fsm.ChangeChain && !c.Deleted:
			failed = errors.Join(s.chain(placement.ChainID(c.ID)), s.owner(placement.ChainID(c.ID)))
		}
		return failed == nil
	})
	return failed
}

// operatorChanges records which node an operator has changed.
func (s *step) operatorChanges() {
	bodies := []fsm.Body{s.op.Body}
	if plan, ok := s.op.Body.(*fsm.ApplyPlan); ok {
		bodies = plan.Parts(&s.before.View)
	}
	for _, body := range bodies {
		var id placement.NodeID
		switch b := body.(type) {
		case *fsm.SetWeight:
			id = b.Node
		case *fsm.SetEligibility:
			id = b.Node
		}
		if b, a := s.before.Node(id), s.after.Node(id); a != nil && b != nil && a.Revision != b.Revision {
			s.k.operatorChanged[id] = s.after.Now
		}
	}
}

// answers checks fenced and exactly-once.
func (s *step) answers() error {
	if s.result.Code == placement.StaleEpoch && s.after.Revision != s.before.Revision {
		return fmt.Errorf("fenced: a refused report changed the state: %+v", s.op.Body)
	}
	key := s.op.Request.Key
	if key == "" || s.result.Code == placement.IdempotencyMismatch || s.result.Code == placement.Overloaded {
		return nil
	}
	first, known := s.k.firstAnswers[key]
	switch {
	case !s.result.Replayed && known && s.after.Now < first.until:
		return fmt.Errorf("exactly-once: request %s is applied again %v before its answer expires", key, first.until.Sub(s.after.Now))
	case !s.result.Replayed:
		ttl := min(s.before.Config.RequestTTL, s.after.Config.RequestTTL) // the request may have changed the TTL
		s.k.firstAnswers[key] = answered{s.result, s.after.Now.Add(ttl)}
	case first.Code != s.result.Code || first.Revision != s.result.Revision:
		return fmt.Errorf("exactly-once: request %s was answered %q at %d first and %q at %d now", key, first.Code, first.Revision, s.result.Code, s.result.Revision)
	case s.after.Revision != s.before.Revision:
		return fmt.Errorf("exactly-once: the repeated request %s changed the state", key)
	}
	return nil
}

// stale checks that a batch based on an outdated view is refused (docs/internals/rules.md#s11): one
// made in another term than the entry's, or with another configuration. Revisions of chains
// are checked with the decisions.
func (s *step) stale() error {
	_, decides := s.op.Body.(*fsm.Decide)
	accepted := !s.result.Replayed && (s.result.OK() || s.after.Revision != s.before.Revision)
	switch b := s.batch; {
	case accepted && b.Term != 0 && b.Term != s.term:
		return fmt.Errorf("stale-batch: an operation made in term %d was accepted in an entry of term %d", b.Term, s.term)
	case accepted && s.result.OK() && decides && b.ConfigAt != 0 && b.ConfigAt != s.before.ConfigGeneration:
		return fmt.Errorf("stale-batch: a decision made at configuration %d was accepted at %d", b.ConfigAt, s.before.ConfigGeneration)
	}
	return nil
}

// oneRebalance checks that a chain's moves and holders are consistent.
func (s *step) oneRebalance(a *placement.Chain) error {
	victims := 0
	for i := range a.Moves {
		m := &a.Moves[i]
		if m.From != "" {
			victims++
		}
		if h := a.Holder(m.To); m.ToEpoch != 0 && m.Phase == placement.MovePulling && (h == nil || h.Epoch != m.ToEpoch || h.Phase != placement.Pulling) {
			return fmt.Errorf("one-rebalance: move %d of chain %s pulls to %s, which is not pulling: %s", m.ID, a.ID, m.To, describe(s.after, a))
		}
	}
	if victims > 1 {
		return fmt.Errorf("one-rebalance: chain %s has %d open moves with a victim", a.ID, victims)
	}
	for i := range a.Holders {
		h := &a.Holders[i]
		if h.Phase != placement.Pulling {
			continue
		}
		n := 0
		for j := range a.Moves {
			if a.Moves[j].To == h.Node && a.Moves[j].ToEpoch == h.Epoch {
				n++
			}
		}
		if n != 1 {
			return fmt.Errorf("one-rebalance: chain %s pulls to %s under %d moves: %s", a.ID, h.Node, n, describe(s.after, a))
		}
	}
	return nil
}

func describe(v *fsm.View, c *placement.Chain) string {
	text := fmt.Sprintf("desired %d, live %d, missing %d, ever-ready %t;", c.Spec.Desired, v.LiveCount(c), v.Missing(c), c.EverReady)
	for _, h := range c.Holders {
		n := v.Node(h.Node)
		state := placement.NodeState("unknown")
		if n != nil {
			state = n.State
		}
		text += fmt.Sprintf(" %s(%s) %s@%d lost=%t unconfirmed=%t;", h.Node, state, h.Phase, h.Epoch, h.Lost, h.Unconfirmed)
	}
	for _, m := range c.Moves {
		text += fmt.Sprintf(" move %d %s %s %s %s→%s@%d;", m.ID, m.Cause, m.Mode, m.Phase, m.From, m.To, m.ToEpoch)
	}
	return text
}
