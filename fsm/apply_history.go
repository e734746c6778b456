package fsm

import "github.com/holdfast-cluster/holdfast/placement"

// recordDecision appends a decision and its verdict to the history, which keeps [HistoryMax]
// records, and links the chain to it. c must be a writable clone, or nil for a decision
// about an owner.
func (t *tx) recordDecision(c *placement.Chain, d placement.Decision, verdict placement.Code) {
	at := t.nextRevision()
	r := placement.Record{
		Revision: at, Decision: d, Verdict: verdict,
		Index: t.index, Term: t.term, Actor: t.op.Actor, At: t.now, Wall: t.batch.Wall,
	}
	t.decisions.push(at, r)
	if t.entry != nil {
		t.entry.Records = append(t.entry.Records, r)
	}
	if t.decisions.len() > HistoryMax {
		t.decisions.pop()
	}
	if c != nil {
		c.LastDecision = at
	}
	t.noteChange(Change{Revision: at, Kind: ChangeDecision, ID: string(d.Chain), Pool: d.Pool()})
}

// recordRefusal records a refusal, unless the chain's last record is the same one: a
// scheduler that repeats itself must not fill the history.
func (t *tx) recordRefusal(d placement.Decision, verdict placement.Code) {
	old := t.chain(d.Chain)
	if old == nil {
		return
	}
	if last := t.decisions.get(old.LastDecision); last != nil && last.Verdict == verdict &&
		last.Decision.Kind == d.Kind && last.Decision.Cause == d.Cause &&
		last.Decision.From == d.From && last.Decision.To == d.To {
		return
	}
	c := old.Clone()
	t.recordDecision(c, d, verdict)
	t.setChain(c)
}
