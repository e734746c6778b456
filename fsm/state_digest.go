package fsm

import (
	"crypto/sha256"

	"github.com/holdfast-cluster/holdfast/placement"
)

// DigestFormat changes when an existing state gets another digest. Digests of different formats
// cannot be compared.
const DigestFormat = 1

// Digest returns a checksum of the state that is the same on every server that has applied the
// same entries, whichever builds applied them (docs/internals/rules.md#s28). It is the checksum of a
// snapshot without explanations, so it covers whatever a snapshot has, and costs as much.
func (v *View) Digest() ([sha256.Size]byte, error) {
	var end tailWriter
	_, err := v.withoutExplanations().WriteTo(&end)
	return end, err
}

// withoutExplanations returns the state without the human-readable texts that Apply composes. No rule reads
// these texts, so a build may reword them without a new feature level. Two correct servers with different
// builds may therefore have different texts.
func (v *View) withoutExplanations() *View {
	bare := *v
	bare.Chains = chainsWithoutErrors{v.Chains}
	bare.decisions = editedCopy(&v.decisions, func(r *placement.Record) { r.Decision.Reason.Detail = "" })
	bare.auditLog = editedCopy(&v.auditLog, func(a *Act) { a.Before, a.After = "", "" })
	bare.requests = forkTree(v.requests)
	v.requests.Scan(func(key string, r *cachedAnswer) bool {
		if a := &r.answer; a.Detail != "" || a.Chain != nil && a.Chain.Quarantine != nil {
			bare.requests.Set(key, requestWithoutTexts(*r))
		}
		return true
	})
	return &bare
}

// chainsWithoutErrors wraps a table of chains, and blanks the error text of each quarantine.
type chainsWithoutErrors struct {
	placement.Table[placement.ChainID, *placement.Chain]
}

// Ascend implements placement.Table.
func (t chainsWithoutErrors) Ascend(from placement.ChainID, visit func(placement.ChainID, *placement.Chain) bool) {
	t.Table.Ascend(from, func(id placement.ChainID, c *placement.Chain) bool {
		if c.Quarantine != nil {
			c = new(*c)
			c.Quarantine = new(*c.Quarantine)
			c.Quarantine.Error = ""
		}
		return visit(id, c)
	})
}

func requestWithoutTexts(r cachedAnswer) *cachedAnswer {
	r.answer.Detail = ""
	if c := r.answer.Chain; c != nil && c.Quarantine != nil {
		c = new(*c)
		c.Quarantine = new(*c.Quarantine)
		c.Quarantine.Error = ""
		r.answer.Chain = c
	}
	return &r
}

// editedCopy returns a copy of a ring in which edit has changed each value.
func editedCopy[T any](r *ring[T], edit func(*T)) (out ring[T]) {
	for i := range r.len() {
		out.push(r.at(i).revision, r.at(i).value)
		edit(&out.at(i).value)
	}
	return out
}

// tailWriter keeps the last bytes that are written to it. The last bytes of a snapshot are its checksum.
type tailWriter [sha256.Size]byte

// Write implements io.Writer.
func (t *tailWriter) Write(p []byte) (int, error) {
	last := p[max(0, len(p)-len(t)):]
	kept := copy(t[:], t[len(last):])
	copy(t[kept:], last)
	return len(p), nil
}
