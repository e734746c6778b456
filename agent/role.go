package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/holdfast-cluster/holdfast/cluster/datadir"
	"github.com/holdfast-cluster/holdfast/cluster/membership"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/holder/filestore"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/text/shell"
	"github.com/holdfast-cluster/holdfast/placement"
)

// role is what manages a node's copies. None sees the copies of another, so a node that holds data keeps
// its role (docs/internals/rules.md#s31).
type role string

// Roles, as the data directory records them.
const (
	roleStore    role = "filestore"
	roleExternal role = "external"
	roleEmbedded role = "embedded"
	roleAdapter  role = "adapter"
	roleRunner   role = "runner" // external or embedded: the state does not tell them apart
)

func (c Config) role() role {
	switch {
	case c.hasAdapter():
		return roleAdapter
	case c.ExternalRunner:
		return roleExternal
	case c.Runner != nil:
		return roleEmbedded
	}
	return roleStore
}

// words names the role in a message.
func (r role) words() string {
	switch r {
	case roleStore:
		return "the built-in store"
	case roleAdapter:
		return "--adapter"
	case roleExternal:
		return "--runner external"
	case roleEmbedded:
		return "an embedded Runner"
	default:
		return "--runner external or an embedded Runner"
	}
}

// announcedRole returns the role that a node's capabilities show.
func announcedRole(n *placement.Node) role {
	switch {
	case n.HasAdapter():
		return roleAdapter
	case n.EmptyReady():
		return roleStore
	}
	return roleRunner
}

// lastRun is what a data directory knows of the node's previous run.
type lastRun struct {
	data     *datadir.Dir
	recorded datadir.Role // zero after an older build
	// state returns the state after the whole log, or nil without a readable one. The first call is slow.
	state func() *fsm.View
}

func readLastRun(data *datadir.Dir) (*lastRun, error) {
	recorded, err := data.Role()
	if _, damaged := errors.AsType[*datadir.DamageError](err); err != nil && !damaged {
		return nil, err
	}
	return &lastRun{data: data, recorded: recorded, state: sync.OnceValue(func() *fsm.View {
		v, _ := membership.StoredState(data) // the node reports damage when it opens the log
		return v
	})}, nil
}

// self returns the node as the stored state has it, or nil.
func (l *lastRun) self() *placement.Node {
	if l.state() == nil {
		return nil
	}
	return l.state().Node(placement.NodeID(l.data.NodeID()))
}

// storePath returns where the built-in store has had its content, or "" if there is no trace of one.
func (l *lastRun) storePath() string {
	known, _ := l.data.Content() // a damaged record only loses the path
	inside := filepath.Join(l.data.Path(), contentDir)
	for _, path := range []string{known.Path, inside} {
		if _, err := os.Stat(path); err == nil {
			return path
		}
	}
	return known.Path
}

// role returns the role of the previous run, or now if nothing shows another one. The state counts
// for more than the record, which an older build does not update.
func (l *lastRun) role(now role, capabilities placement.Capabilities) role {
	recorded := role(l.recorded.Kind)
	if recorded == now || !l.data.WasMember() {
		return now
	}
	self := l.self()
	if self == nil || self.FeatureLevel < feature.AnnouncedRole {
		if recorded == "" && l.storePath() != "" {
			return roleStore
		}
		return cmp.Or(recorded, now)
	}
	announced := announcedRole(self)
	switch {
	case announced == roleRunner && (recorded == roleExternal || recorded == roleEmbedded):
		return recorded
	case announced == announcedRole(&placement.Node{Capabilities: capabilities}):
		return now
	}
	return announced
}

// listed reports whether the stored state knows all that the node has.
func (l *lastRun) listed() bool {
	self := l.self()
	return self != nil && !slices.Contains(l.state().RestoreGuard, self.ID)
}

// drained reports whether the node is known to be drained, and to have no data at all.
func (l *lastRun) drained() bool {
	return l.listed() && l.self().Eligibility == placement.Drained && len(l.holdings()) == 0
}

// holdings describes the data that the stored state knows on the node, and how each kind leaves it.
func (l *lastRun) holdings() (all []string) {
	if l.self() == nil {
		return nil
	}
	v := l.state()
	node := l.self().ID
	var copies, orphans []placement.ChainID
	v.ChainsOn(node, func(c *placement.Chain, _ *placement.Holder) bool {
		copies = append(copies, c.ID)
		return true
	})
	v.UnlistedCopies(node, func(c fsm.UnlistedCopy) bool {
		if c.Unadopted() {
			orphans = append(orphans, c.Chain)
		} else if c.Verdict != fsm.CopyDiscard {
			copies = append(copies, c.Chain)
		}
		return true
	})
	add := func(what string, chains []placement.ChainID, advice string) {
		if len(chains) > 0 {
			all = append(all, fmt.Sprintf("%s of %s (%s)", what, someChains(chains), advice))
		}
	}
	add("a copy", copies, fmt.Sprintf("holdfast node drain %s --wait", node))
	add("an orphan", orphans, fmt.Sprintf("adopt or purge what holdfast node orphans %s lists", node))
	add("a kept version", v.KeptOn(node),
		"wait for delete_grace, or erase it with holdfast chain versions CHAIN --purge")
	return all
}

func someChains(chains []placement.ChainID) string {
	slices.Sort(chains)
	chains = slices.Compact(chains)
	if len(chains) == 1 {
		return "chain " + string(chains[0])
	}
	return fmt.Sprintf("chain %s and %d more", chains[0], len(chains)-1)
}

// storeIsEmpty reports whether the content directory of an earlier run is there, and has no copies.
func (r *running) storeIsEmpty(last *lastRun) bool {
	path := last.storePath()
	if missing, err := filestore.Missing(path, false); path == "" || missing != "" || err != nil {
		return false
	}
	store, err := filestore.Open(path, r.storeConfig(last.data.Cluster().IDs()))
	if err != nil {
		return false
	}
	defer store.Close()
	held, err := store.Held(context.Background())
	return err == nil && len(held) == 0
}

// listTimeout is how long an embedded runner may take to list its copies before the node starts.
const listTimeout = 30 * time.Second

// runnerHasAll reports whether the embedded runner lists every copy that the stored state knows on the node.
func (r *running) runnerHasAll(last *lastRun) bool {
	ctx, cancel := context.WithTimeout(context.Background(), listTimeout)
	defer cancel()
	held, err := r.agent.cfg.Runner.Held(ctx)
	if err != nil {
		r.agent.log.Warn("the embedded runner cannot list its copies", "error", err)
		return false
	}
	type copyID struct {
		chain placement.ChainID
		epoch placement.Epoch
	}
	has := map[copyID]bool{}
	for _, c := range held {
		has[copyID{c.Chain, c.Epoch}] = true
	}
	all := true
	last.state().ChainsOn(last.self().ID, func(c *placement.Chain, h *placement.Holder) bool {
		all = all && (h.Phase != placement.Ready || has[copyID{c.ID, h.Epoch}])
		return all
	})
	last.state().UnlistedCopies(last.self().ID, func(c fsm.UnlistedCopy) bool {
		all = all && (c.Verdict == fsm.CopyDiscard || has[copyID{c.Chain, c.Epoch}])
		return all
	})
	return all
}

// checkRole reports whether the node's role changes. It returns an error if that could hide data.
func (r *running) checkRole(last *lastRun) (changes bool, err error) {
	a := r.agent
	now := a.cfg.role()
	was := last.role(now, r.room.capabilities)
	if was == now {
		r.warnOfHiddenStore(last)
		return false, nil
	}
	has := strings.Join(last.holdings(), ", and ")
	switch {
	case was == roleExternal && now == roleEmbedded && last.listed() && r.runnerHasAll(last):
		a.log.Info("the embedded runner has all copies of the external one")
		return true, nil
	case has != "":
		has = "It has " + has
	case last.listed(), was == roleStore && r.storeIsEmpty(last):
		a.log.Info("the node holds nothing, and changes its role", "from", was, "to", now)
		return true, nil
	default:
		has = "It may have copies that its log does not list"
	}
	id := cmp.Or(last.recorded.ID, last.data.Instance())
	if a.cfg.ForceRole != id {
		return false, fmt.Errorf("node %s ran with %s, and does not start with %s, because its data would count "+
			"as lost: start it as before, and empty it first. %s. If that data is lost for good, or the new "+
			"runner has it, start once with --force-role %s", a.cfg.Node, was.words(), now.words(), has, shell.Word(id))
	}
	a.log.Warn("changing the node's role; copies that the new one does not list count as lost",
		"from", was, "to", now)
	return true, nil
}

// warnOfHiddenStore logs content that a change of the role under an older build has left behind.
func (r *running) warnOfHiddenStore(last *lastRun) {
	a := r.agent
	if a.cfg.filestore() || role(last.recorded.Kind) == a.cfg.role() {
		return
	}
	if path := last.storePath(); path != "" && !r.storeIsEmpty(last) {
		a.log.Warn("the node once had the built-in store, which may have copies that the cluster does not "+
			"see; to get them back, drain the node and start it with that store", "dir", path)
	}
}

// rememberRole records the role, so that the next start need not read the log for it.
func (a *Agent) rememberRole(last *lastRun) error {
	kind := string(a.cfg.role())
	if last.recorded.Kind == kind {
		return nil
	}
	err := last.data.SetRole(datadir.Role{Kind: kind, ID: uuid.NewString()})
	if err != nil && last.recorded.Kind == "" { // unlike a wrong record, a missing one is safe
		a.log.Warn("cannot record the node's role; the next start tries again", "error", err)
		return nil
	}
	return err
}
