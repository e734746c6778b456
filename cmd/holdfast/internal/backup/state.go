package backup

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/findings"
	"github.com/holdfast-cluster/holdfast/placement"
)

// presentState returns the state of the cluster now.
func presentState(ctx context.Context, cluster *client.Client) (*fsm.View, error) {
	snapshot, err := cluster.Snapshot(ctx, client.At(api.Linearizable))
	if err != nil {
		return nil, err
	}
	defer snapshot.Close()
	return fsm.ReadSnapshot(snapshot)
}

// markPrefix and the id of a backup are the id of the chain that marks an unfinished restore.
const markPrefix = findings.RestoreMark

// mark is the chain that tells a restore that it is continuing itself. It arrives with the restored
// state, gets no copy, and is deleted last. A file could not do this: the directory may be read-only,
// and the next attempt may run on another machine.
type mark struct {
	backup   string
	checksum string           // start of the manifest's
	settings map[string]int64 // values that replace those of the backup until the restore ends
}

const (
	checksumLabel = "manifest"
	checksumBytes = 32
)

// Settings that a restore may have to change for a while.
const (
	writeCopies    = "write_copies"
	contentSizeMax = "content_size_max"
)

func settingsOf(c *placement.Config) map[string]int64 {
	return map[string]int64{writeCopies: int64(c.WriteCopies), contentSizeMax: c.ContentSizeMax}
}

func (k *mark) chain() string { return markPrefix + k.backup }

// findMark returns the mark in a state, or nil.
func findMark(v *fsm.View) (k *mark) {
	v.Chains.Ascend(markPrefix, func(id placement.ChainID, c *placement.Chain) bool {
		backup, ok := strings.CutPrefix(string(id), markPrefix)
		checksum, labelled := c.Spec.Labels.Get(checksumLabel)
		if !ok || !labelled || !idForm.MatchString(backup) {
			return ok
		}
		k = &mark{backup, checksum, map[string]int64{}}
		for key, text := range c.Spec.Labels.Map() {
			if value, err := strconv.ParseInt(text, 10, 64); err == nil && key != checksumLabel {
				k.settings[key] = value
			}
		}
		return false
	})
	return k
}

// hasEnded reports whether a state without a mark has had that of the backup.
func hasEnded(v *fsm.View, m *manifest) (ended bool) {
	v.Acts(0, func(a *fsm.Act) bool {
		ended = a.Target == markPrefix+m.ID
		return !ended
	})
	return ended
}

func (k *mark) asChain(at placement.Revision) (*placement.Chain, error) {
	texts := map[string]string{checksumLabel: k.checksum}
	for key, value := range k.settings {
		texts[key] = strconv.FormatInt(value, 10)
	}
	labels, err := placement.LabelsOf(texts)
	if err != nil {
		return nil, err
	}
	spec, err := placement.Spec{Desired: 1, Labels: labels}.Normalize()
	return &placement.Chain{ID: placement.ChainID(k.chain()), Generation: placement.Generation(at), Spec: &spec, EverReady: true}, err
}

// stateToRestore returns the saved state as an empty cluster needs it. Each chain names the content
// that the backup has, and has no holders, even if the new nodes have the old names. So it is
// unavailable, and gets no owner, until exactly that content is uploaded (docs/internals/rules.md#s1).
func stateToRestore(saved *fsm.View, m *manifest, present *fsm.View) (*fsm.View, error) {
	out := saved.WithoutRequests()
	k := &mark{m.ID, m.Checksum[:checksumBytes], map[string]int64{}}
	chains := make(map[placement.ChainID]*placement.Chain, len(m.Chains)+1)
	nodes := len(targets(present, &placement.Chain{Spec: &placement.Spec{}}))
	for _, e := range m.Chains {
		old := saved.Chain(placement.ChainID(e.ID))
		if old == nil || e.SHA256 != "" && old.Content == nil {
			return nil, fmt.Errorf("the manifest of backup %s does not fit its snapshot at chain %s", m.ID, e.ID)
		}
		c := old.Clone()
		chains[c.ID] = c
		if e.External {
			continue // runners may come back with their data
		}
		c.Holders, c.Moves, c.Backoffs, c.Quarantine, c.Failures, c.EverReady = nil, nil, nil, nil, 0, c.Content != nil
		c.Revision = present.Revision + 1 // after its deletion in this cluster, whose content would otherwise come back
		if e.SHA256 == "" {
			continue
		}
		c.Content = &placement.Content{Version: old.Content.Version, SHA256: e.SHA256, Size: e.Size}
		if e.Size > out.Config.ContentSizeMax { // it was lowered after the upload
			out.Config.ContentSizeMax, k.settings[contentSizeMax] = e.Size, e.Size
		}
		if nodes > 0 && out.Config.WriteCopiesFor(c.Spec) > nodes {
			out.Config.WriteCopies, k.settings[writeCopies] = nodes, int64(nodes)
		}
	}
	c, err := k.asChain(saved.Revision)
	if err != nil {
		return nil, err
	}
	chains[c.ID] = c
	out.Chains, out.Loads, out.Forced = placement.TableOf(chains), placement.Loads{}, nil
	out.Averages = placement.Loads{}
	return out, nil
}

// targets returns the nodes that can store the content of c, now or when they have reported their
// copies. It does not check their capacity.
func targets(v *fsm.View, c *placement.Chain) (nodes []placement.NodeID) {
	v.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		reported := *n
		reported.Inventoried = true
		if _, ok := v.EligibleHolder(c, id); ok && reported.Open() && storesContent(v, n) {
			nodes = append(nodes, id)
		}
		return true
	})
	return nodes
}

// whyNowhere returns why the nodes of v cannot store the content of a chain, or "" if they can.
func whyNowhere(v *fsm.View, cfg *placement.Config, spec *placement.Spec) string {
	have, need := len(targets(v, &placement.Chain{Spec: spec})), cfg.WriteCopiesFor(spec)
	switch {
	case have >= need:
		empty, first := v.View, *spec
		empty.Uses, first.Desired = nil, need // an earlier attempt may already have placed the chain
		return empty.Shortfall(&placement.Chain{Spec: &first})
	case len(spec.Require) > 0:
		return fmt.Sprintf("it requires %s, which holds for %d of the %d nodes that must store it: label nodes, or use holdfast chain update", strings.Join(spec.Require, " and "), have, need)
	}
	return fmt.Sprintf("only %d of the %d nodes that must store it take copies: add or uncordon nodes", have, need)
}
