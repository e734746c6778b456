package sim

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/testing/invariant"
)

// examine checks what is too costly to check on every operation: a replica that was
// restored from an older snapshot and has applied the log since has the same state,
// byte for byte; the sums add up; and all committed content is on some disk.
// Sometimes that replica leads from then on.
func (w *World) examine() error {
	v := w.Machine.View()
	if err := invariant.Accounting(v); err != nil {
		return err
	}
	state, err := encoded(w.Machine)
	if err != nil {
		return err
	}
	base, tail := w.base, w.tail
	if base == nil || w.chance("", 2) {
		base, tail = state, nil
	}
	w.base, w.tail = state, nil
	replica := fsm.New()
	if err := replica.Restore(bytes.NewReader(base)); err != nil {
		return err
	}
	for _, e := range tail {
		if _, err := replica.Apply(e.index, e.term, e.data); err != nil {
			return err
		}
	}
	other, err := encoded(replica)
	if err != nil {
		return err
	}
	if !bytes.Equal(state, other) {
		return fmt.Errorf("same-state: a replica that was restored from a snapshot and applied %d entries differs after index %d, revision %d", len(tail), v.Index, v.Revision)
	}
	if w.chance("restored replica leads", 3) {
		w.Machine = replica
		if err := w.elect(); err != nil {
			return err
		}
	}
	return w.contentKept()
}

// Hash returns the SHA-256 of the encoded state, in hexadecimal.
func (w *World) Hash() (string, error) {
	state, err := encoded(w.Machine)
	sum := sha256.Sum256(state)
	return hex.EncodeToString(sum[:]), err
}

func encoded(m *fsm.Machine) ([]byte, error) {
	var out bytes.Buffer
	_, err := m.View().WriteTo(&out)
	return out.Bytes(), err
}

// contentKept checks the invariant acked-is-kept on the simulated disks.
func (w *World) contentKept() error {
	for _, c := range w.chains() {
		if c.Content != nil && !w.excused(c) && w.gone(c) && !w.countsOnUnreadCopy(c) {
			return fmt.Errorf("acked-is-kept: the content of chain %s, version %d, is on no disk: %.8s;%s",
				c.ID, c.Content.Version, c.SHA256(), w.onDisks(c.ID))
		}
	}
	return nil
}
