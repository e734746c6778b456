package sim

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// command commits a random operation of an operator. It carries a key and may be sent
// twice, as by a client that got no answer.
func (w *World) command() {
	body := w.drawOperation()
	if body == nil {
		return
	}
	w.note("operator %T %+v", body, body)
	w.keys++
	sum := sha256.Sum256(fmt.Append(nil, w.keys))
	op := fsm.Op{Actor: "operator", Reason: "because", Body: body, Request: fsm.Request{Key: fmt.Sprint("k", w.keys), Hash: sum[:]}}
	w.keepError(w.apply(op))
	if n := w.stopping; n != nil {
		w.stopping = nil
		n.crash()
	}
	if w.chance("command repeated", 4) {
		w.late = append(w.late, fsm.Batch{Now: w.Clock, Ops: []fsm.Op{op}})
	}
}

// drawOperation returns a random operation, or nil.
func (w *World) drawOperation() fsm.Body {
	n := w.nodes[w.rng.IntN(len(w.nodes))]
	switch kind := w.rng.IntN(16); {
	case kind == 0 && w.chance("chain created", 1):
		return w.newChain().Body
	case kind == 1 && w.chance("node weight changed", 1):
		return &fsm.SetWeight{Node: n.id, Weight: placement.Score(w.rng.IntN(11)) * placement.ScoreOne / 10}
	case kind < 3 && w.chance("node drained or cordoned", 1):
		list := []placement.Eligibility{placement.Cordoned, placement.Draining, placement.Maintenance, placement.Eligible, placement.Eligible}
		return &fsm.SetEligibility{Node: n.id, Eligibility: list[w.rng.IntN(len(list))], Deadline: time.Duration(w.rng.IntN(2)) * time.Minute}
	case kind == 3 && w.Machine.View().FeatureLevel >= feature.Maintenance && w.chance("maintenance", 1):
		return w.maintain(n)
	case kind == 4 && w.chance("freeze", 1):
		return &fsm.SetFreeze{For: time.Duration(1+w.rng.IntN(60)) * time.Second}
	case kind == 5:
		return []fsm.Body{&fsm.ResumeRepair{}, &fsm.ReleaseGuard{}, &fsm.Thaw{}}[w.rng.IntN(3)]
	case kind == 6 && w.chance("configuration changed", 1):
		return w.reconfigure()
	case kind == 7 && w.chance("node left", 1):
		return w.leave(n)
	case kind == 8 && w.chance("node removed", 1):
		return &fsm.RemoveNode{Node: n.id, AllowDataLoss: w.chance("data loss allowed", 4)}
	case kind == 9 && w.chance("orphan purged", 1):
		return w.purge(n.id)
	case kind > 9:
		return w.drawChainOperation(n.id)
	}
	return nil
}

// maintain begins or ends a planned absence. If the node may stop, it usually does.
func (w *World) maintain(n *node) fsm.Body {
	if w.Machine.View().Node(n.id).Absent() && w.chance("maintenance ended", 2) {
		return &fsm.EndMaintenance{Node: n.id}
	}
	body := &fsm.StartMaintenance{Node: n.id, For: time.Duration(1+w.rng.IntN(900)) * time.Second}
	for _, voter := range w.nodes[:min(len(w.nodes), 3)] {
		body.Voters = append(body.Voters, voter.id)
	}
	if check := w.Machine.View().CanStop(n.id, body.Voters); check.OK() && n.up && w.chance("planned stop", 1) {
		w.stopping = n
	}
	return body
}

// purge gives up a copy of a chain that the state does not know.
func (w *World) purge(n placement.NodeID) fsm.Body {
	body := &fsm.PurgeOrphan{Node: n, Chain: "c001"}
	w.Machine.View().UnlistedCopies(n, func(s fsm.UnlistedCopy) bool {
		body.Chain = s.Chain
		return !s.Unadopted()
	})
	return body
}

// drawChainOperation returns a random operation on a chain, or nil.
func (w *World) drawChainOperation(n placement.NodeID) fsm.Body {
	chains := w.chains()
	if len(chains) == 0 {
		return nil
	}
	c := chains[w.rng.IntN(len(chains))]
	switch w.rng.IntN(7) {
	case 0:
		if len(chains) > 1 && w.chance("chain deleted", 2) {
			return &fsm.DeleteChain{Chain: c.ID}
		}
	case 1:
		if w.chance("chain changed", 1) {
			return fsm.NewPutChain(c.ID, w.spec(nth(c.ID)))
		}
	case 2:
		if w.chance("chain created again", 1) { // if it was deleted
			nth := 1 + w.rng.IntN(w.made)
			body := fsm.NewPutChain(chainID(nth), w.spec(nth))
			if w.Machine.View().FeatureLevel >= feature.Adoption && w.chance("copy chosen", 2) { // of several that differ
				body.From = n
			}
			return body
		}
	case 3:
		if len(c.Holders) > 0 && w.chance("forced move", 1) {
			return &fsm.Force{Chain: c.ID, From: c.Holders[w.rng.IntN(len(c.Holders))].Node}
		}
	case 4:
		if w.chance("forced move", 1) {
			return &fsm.Force{Chain: c.ID, To: n}
		}
	case 5:
		if w.Machine.View().FeatureLevel >= feature.Control && w.chance("move cancelled, chain retried or pinned", 1) {
			return []fsm.Body{
				&fsm.CancelMove{Chain: c.ID}, &fsm.RetryChain{Chain: c.ID},
				&fsm.PinChain{Chain: c.ID, For: time.Duration(w.rng.IntN(120)) * time.Second},
			}[w.rng.IntN(3)]
		}
	case 6:
		if w.serves && w.chance("hand-over", 1) {
			return &fsm.HandOver{Chain: c.ID, To: []placement.NodeID{"", n}[w.rng.IntN(2)], Cause: placement.YieldOperator}
		}
	}
	return nil
}

func (w *World) newChain() fsm.Op {
	w.made++
	return fsm.Op{Actor: "sim", Reason: "create", Body: fsm.NewPutChain(chainID(w.made), w.spec(w.made))}
}

func chainID(nth int) placement.ChainID { return placement.ChainID(fmt.Sprintf("c%03d", nth)) }

// nth is the inverse of chainID.
func nth(id placement.ChainID) int {
	n, _ := strconv.Atoi(string(id[1:]))
	return n
}

// reconfigure changes one key of the configuration.
func (w *World) reconfigure() fsm.Body {
	c := w.Machine.View().Config
	switch w.rng.IntN(7) {
	case 0:
		c.Cooldown = time.Duration(w.rng.IntN(300)) * time.Second
	case 1:
		c.SwapMode = []placement.SwapMode{placement.PlaceFirst, placement.EvictFirst}[w.rng.IntN(2)]
	case 2:
		c.WriteCopies = w.rng.IntN(4)
	case 3:
		c.RepairDelay = time.Duration(1+w.rng.IntN(60)) * time.Second
	case 4:
		c.MovesMax = 1 + w.rng.IntN(8)
		c.BalanceMovesMax, c.DrainMovesMax = w.rng.IntN(c.MovesMax+1), w.rng.IntN(c.MovesMax+1)
	case 5:
		c.MoveDeadline = time.Duration(10+w.rng.IntN(300)) * time.Second
	case 6:
		if w.serves {
			c.LeaseTTL = time.Duration(1+w.rng.IntN(60)) * time.Second
		}
	}
	return fsm.NewPutConfig(c)
}

// leave lets a running node leave the cluster. Its process ends, its disk stays.
func (w *World) leave(n *node) fsm.Body {
	m := w.Machine.View().Node(n.id)
	if !n.reachable() || m == nil || m.Process != n.name() {
		return nil
	}
	n.crash()
	return &fsm.Leave{Node: n.id, Instance: m.Instance, Incarnation: m.Incarnation}
}

// saveOrRestore saves a snapshot now and then, and restores the saved one later, as
// a new lineage (rule S5). What was acknowledged between the two is lost, as
// restoring says.
func (w *World) saveOrRestore() error {
	switch {
	case w.saved == nil && w.chance("", 100):
		return w.save()
	case w.saved == nil || !w.chance("snapshot restored", 80):
		return nil
	}
	return w.restore()
}

// save keeps a snapshot of the state.
func (w *World) save() error {
	w.note("snapshot saved")
	var err error
	w.saved, err = encoded(w.Machine)
	return err
}

// restore makes the saved snapshot the state, as a new lineage.
func (w *World) restore() error { return w.restoreOver(w.Machine.View()) }

// restoreOver is restore with the given present state.
func (w *World) restoreOver(present *fsm.View) error {
	w.lineages++
	w.ended = append(w.ended, w.Machine.View())
	w.note("snapshot restored as lineage %d", w.lineages)
	var out bytes.Buffer
	if err := fsm.Rewrite(bytes.NewReader(w.saved), present, fmt.Sprint("r", w.lineages), &out); err != nil {
		return err
	}
	w.saved, w.base, w.tail = nil, nil, nil
	w.late = slices.DeleteFunc(w.late, func(b fsm.Batch) bool { // at level 1 it does not say which lineage it belongs to
		c, ok := b.Ops[0].Body.(*fsm.CommitContent)
		return ok && c.Lineage == ""
	})
	if err := w.check.Restored(out.Bytes()); err != nil {
		return err
	}
	if err := w.Machine.Restore(&out); err != nil {
		return err
	}
	w.told = w.Machine.View().Revision
	w.restoredContents = map[placement.ChainID]placement.Revision{}
	for _, c := range w.chains() {
		if w.gone(c) {
			w.restoredContents[c.ID] = version(c)
		}
	}
	return w.elect() // the leader's loop starts as if newly elected
}

// deletedIn reports whether a copy belonged to a deleted chain when a restore ended that lineage.
func (w *World) deletedIn(lineage string, c holder.Copy) bool {
	return slices.ContainsFunc(w.ended, func(v *fsm.View) bool {
		tomb, deleted := v.Tombstone(c.Chain)
		return v.Lineage == lineage && deleted && c.Epoch <= tomb.Epoch
	})
}
