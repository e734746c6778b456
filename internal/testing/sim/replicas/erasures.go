package replicas

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/replicas/primaries"
	"github.com/holdfast-cluster/holdfast/placement"
)

// This file checks erased. It knows what clients were told, what operators ordered and were shown, and what
// is on the disks. It does not ask the state why a copy is to go.

// excuse is why confirmed data may be erased; "" = it may not.
type excuse string

// Each excuse is a proof of docs/internals/rules.md#s38, and names the rule that allows it.
const (
	surplus    excuse = "surplus"    // R1: the primary has it
	superseded excuse = "superseded" // S3: a client has replaced that content
	purged     excuse = "purged"     // S38: by an operator
	expired    excuse = "expired"    // S29, S30, R10: it has been listed for the whole grace, and is not unheard of
	gaveWay    excuse = "gave way"   // R10: its adapter cannot stop it, and another copy needs its port
	previewed  excuse = "previewed"  // R6, R10: the preview of a grant has called it overwritten
	noAcks     excuse = "0 acks"     // R7
	discarded  excuse = "discarded"  // S29: an external runner keeps no versions
	replaced   excuse = "replaced"   // S2: its drop was ordered before a fault destroyed the ready copy without a hash
)

// file is a content, or the data of an external runner.
type file struct {
	chain placement.ChainID
	sha   string
}

// fileOf returns what c has. An external runner reports no hash for its own data, so the simulation numbers that in
// the field Version, which the state ignores there.
func fileOf(c holder.Copy) file {
	if c.SHA256 == "" && c.Version != 0 {
		return file{c.Chain, fmt.Sprint("data ", c.Version)}
	}
	return file{c.Chain, c.SHA256}
}

// onNode is a copy on one node.
type onNode struct {
	node placement.NodeID
	holder.Copy
}

// ledger is what the check remembers.
type ledger struct {
	confirmed   map[write]bool
	files       map[file]excuse              // those that were confirmed
	listed      map[file]time.Duration       // when each version was first listed
	ordered     map[onNode]excuse            // a runner's copies that were given up, even if another has been served since
	served      map[placement.ChainID]file   // the data of an external runner that was last live
	chosen      map[string][]string          // by hash: the origins of the clusters in which each content was current
	unheard     map[placement.ChainID]string // the last content of each forgotten chain, until somebody decides
	origin      string                       // of the present cluster
	savedOrigin string                       // of the saved state
	changed     time.Duration                // when the state last did
}

// forfeit is an excuse for one copy. It ends when the copy gets a write under a later token.
type forfeit struct {
	why   excuse
	until placement.Token
}

// lastConfirmed returns the last confirmed write that s has, if any. A log with it has all before it.
func (s *server) lastConfirmed() (write, bool) {
	for _, x := range slices.Backward(s.log) {
		if s.node.w.confirmed[x] {
			return x, true
		}
	}
	return write{}, false
}

// judgeOverwrite is called before a full sync from primary destroys the data of s.
func (w *World) judgeOverwrite(s, primary *server) {
	switch x, ok := s.lastConfirmed(); {
	case !ok || slices.Contains(primary.log, x):
	case x.token < s.named:
		w.Counts["erased: "+string(previewed)]++
	default:
		w.judge(s, x, "overwrites")
	}
}

// judgeDrop is called before s is deleted.
func (w *World) judgeDrop(s *server) {
	x, ok := s.lastConfirmed()
	o := s.ordered.Owner(s.Chain)
	switch {
	case !ok:
	case versionOf(s.ordered, s) == nil && !o.Vacant() && o.Yielding != placement.YieldDeleted &&
		slices.Contains(w.history(s.ID).logs[o.Token], x):
		w.Counts["erased: "+string(surplus)]++
	case w.givesWay(s):
		w.Counts["erased: "+string(gaveWay)]++
	case x.token < s.named && versionOf(s.ordered, s) == nil && s.ordered.Replication(s.Chain) != nil:
		w.Counts["erased: "+string(previewed)]++
	default:
		w.judge(s, x, "deletes")
	}
}

func (w *World) judge(s *server, x write, does string) {
	switch {
	case x.token <= s.forfeit.until:
		w.Counts["erased: "+string(s.forfeit.why)]++
	case x.token < w.history(s.ID).unacked && versionOf(s.ordered, s) == nil:
		w.Counts["erased: "+string(noAcks)]++
	default:
		w.fail("erased: node %s %s %v with the confirmed write %v\n%s",
			s.node.id, does, s.Replica, x, w.dump(s.Chain))
	}
}

// givesWay reports whether s may be erased for another copy (docs/reference/backups.md#deleted-databases).
func (w *World) givesWay(s *server) bool {
	v := s.ordered
	version := versionOf(v, s)
	if version == nil || version.Spec == nil || s.node.features.Stop {
		return false
	}
	port, _ := version.Spec.Labels.Get("port")
	return slices.ContainsFunc(w.chains, func(id placement.ChainID) bool {
		c := v.Chain(id)
		sameID := id == s.Chain && version.State == fsm.VersionDeleted
		return c != nil && c.Holder(s.node.id) != nil && (sameID || (port != "" && port == portOf(c)))
	})
}

// versionOf returns the version under which an operator sees s, or nil.
func versionOf(v *fsm.View, s *server) *fsm.Version {
	for _, version := range v.Versions(s.Chain) {
		here := func(at fsm.VersionCopy) bool { return at.Node == s.node.id }
		if version.Data == s.ID && slices.ContainsFunc(version.Copies, here) {
			return &version
		}
	}
	return nil
}

// judgeFile is called when a node without an adapter has deleted c.
func (w *World) judgeFile(n *node, c holder.Copy) {
	why, confirmed := w.files[fileOf(c)]
	has := func(x *node) bool {
		return slices.ContainsFunc(x.files, func(y holder.Copy) bool { return fileOf(y) == fileOf(c) })
	}
	if !confirmed || slices.ContainsFunc(w.machines, has) {
		return
	}
	why = cmp.Or(why, w.ordered[onNode{n.id, c}])
	if is := n.view.Chain(c.Chain); c.SHA256 == "" && is != nil && is.Content != nil {
		why = superseded // by a content
	}
	w.Counts["file erased: "+string(why)]++
	if why == "" {
		w.fail("erased: node %s deletes the last copy of %+v\n%s", n.id, c, w.dump(c.Chain))
	}
}

func (w *World) forfeitFile(id placement.ChainID, sha string, why excuse) {
	if _, confirmed := w.files[file{id, sha}]; !confirmed {
		return
	}
	w.files[file{id, sha}] = why
	for _, n := range w.machines {
		for _, c := range n.files {
			if why != "" && n.runs == external && fileOf(c) == (file{id, sha}) {
				w.ordered[onNode{n.id, c}] = why
			}
		}
	}
}

// forfeitFiles excuses the erasure of what this cluster has stored for a chain deleted at a revision.
func (w *World) forfeitFiles(id placement.ChainID, at placement.Revision, why excuse) {
	for _, n := range w.machines {
		for _, c := range n.files {
			if c.Chain == id && !c.Foreign && placement.Revision(c.Epoch) <= at {
				w.forfeitFile(id, fileOf(c).sha, why)
			}
		}
	}
}

// forfeitData excuses the erasure of some copies of a chain.
func (w *World) forfeitData(id placement.ChainID, why excuse, concerns func(*server) bool) {
	for _, s := range w.servers(id) {
		if concerns(s) {
			s.forfeit = forfeit{why, max(placement.Token(w.Machine.View().Revision), s.lastToken())}
		}
	}
}

// forfeitVersion excuses the erasure of a version that v lists. That includes the copies of its data that
// no node has reported yet, unless the chain goes on with that data.
func (w *World) forfeitVersion(v *fsm.View, id placement.ChainID, version *fsm.Version, why excuse) {
	if version.SHA256 != "" {
		w.forfeitFile(id, version.SHA256, why)
	}
	if version.State == fsm.VersionDeleted && version.Spec.Acks == nil {
		w.forfeitFiles(id, version.Kept, why)
	}
	w.forfeitData(id, why, func(s *server) bool {
		if own := versionOf(v, s); own != nil {
			return own.SHA256 == version.SHA256
		}
		return s.ID == version.Data && !isPresent(v, s)
	})
}

// isPresent reports whether s has the data ID of a chain in v.
func isPresent(v *fsm.View, s *server) bool {
	r := v.Replication(s.Chain)
	return r != nil && r.ID == s.ID
}

// noteLoss is called before log entries are lost. No expiry excuses the loss of the last content of a chain that the
// saved state does not know.
func (w *World) noteLoss() {
	clear(w.unheard)
	for _, id := range w.chains {
		c := w.Machine.View().Chain(id)
		if c == nil || w.saved == nil || w.saved.Chain(id) != nil {
			continue
		}
		if _, deleted := w.saved.Tombstone(id); !deleted {
			w.unheard[id] = c.SHA256()
		}
	}
}

// noteTime follows an entry that has changed the state before. A version may end once it has been listed for
// the whole grace, and the time that it shows has come.
func (w *World) noteTime(before *fsm.View) {
	v := w.Machine.View()
	for _, id := range w.chains {
		if c := v.Chain(id); c != nil && c.SHA256() != "" && v.LiveCount(c) > 0 {
			w.forfeitFile(id, c.SHA256(), "") // it may have been given up before, but clients can read it now
		}
		if c, was := v.Chain(id), before.Chain(id); c != nil && (was == nil || was.SHA256() != c.SHA256()) {
			w.chose(c.SHA256())
			if w.unheard[id] == c.SHA256() {
				delete(w.unheard, id)
			}
		}
		if v.Chain(id) == nil && before.Chain(id) != nil {
			delete(w.unheard, id) // a deletion is about all that has the id
		}
		for _, version := range before.Versions(id) {
			name := file{id, version.SHA256}
			if _, known := w.listed[name]; !known {
				w.listed[name] = w.changed
			}
			due := version.Expires != placement.Never && version.Expires <= v.Now
			due = due && (version.SHA256 == "" || version.SHA256 != w.unheard[id])
			if due && w.now >= w.listed[name]+w.config.DeleteGrace-time.Second {
				w.forfeitVersion(before, id, &version, expired)
			}
		}
	}
	w.changed = w.now
}

// noteOperation follows an operation that was accepted in the state before.
func (w *World) noteOperation(before *fsm.View, body fsm.Body) {
	purgeVersions := func(id placement.ChainID) {
		for _, version := range before.Versions(id) {
			if version.State != fsm.VersionForeign {
				w.forfeitVersion(before, id, &version, purged)
			}
		}
	}
	switch op := body.(type) {
	case *fsm.PutChain:
		if op.From != "" {
			delete(w.unheard, op.Chain)
		}
	case *fsm.GrantPrimary:
		w.granted(op)
	case *fsm.Report:
		w.noteExternal(w.node(op.Node))
	case *fsm.DeleteChain:
		w.forfeitExternal(before, before.Chain(op.Chain))
	case *fsm.RevertChain:
		delete(w.unheard, op.Chain)
		w.forfeitExternal(before, before.Chain(op.Chain))
	case *fsm.PurgeVersions:
		purgeVersions(op.Chain)
	case *fsm.PurgeChain:
		purgeVersions(op.Chain)
		w.forfeitData(op.Chain, purged, func(s *server) bool { return isPresent(before, s) })
		w.forfeitFiles(op.Chain, before.Revision, purged)
		if c := before.Chain(op.Chain); c != nil {
			w.forfeitFile(c.ID, c.SHA256(), purged)
		}
	case *fsm.PurgeOrphan:
		before.UnlistedCopies(op.Node, func(u fsm.UnlistedCopy) bool {
			if u.Chain == op.Chain && u.Unadopted() {
				w.forfeitFile(u.Chain, w.node(u.Node).fileAt(u.Chain, u.Epoch, u.SHA256).sha, purged)
				w.forfeitData(u.Chain, purged, func(s *server) bool { return s.node.id == u.Node && s.ID == u.Data })
			}
			return true
		})
	}
}

// forfeitExternal excuses the erasure of what external runners have of c (docs/internals/rules.md#s29).
func (w *World) forfeitExternal(v *fsm.View, c *placement.Chain) {
	if data, ok := w.served[c.ID]; ok && c.Spec.Acks == nil && c.EverReady {
		w.forfeitFile(c.ID, data.sha, discarded)
	}
	for _, h := range c.Holders {
		if n := w.node(h.Node); n.runs == external {
			w.forfeitFile(c.ID, n.fileAt(c.ID, h.Epoch, "").sha, discarded)
			v.UnlistedCopies(n.id, func(u fsm.UnlistedCopy) bool {
				if u.Chain == c.ID && u.Verdict == fsm.CopyAdopt {
					w.forfeitFile(c.ID, n.fileAt(c.ID, u.Epoch, "").sha, discarded)
				}
				return true
			})
		}
	}
	for _, n := range w.machines {
		if n.runs == external && n.hasFile(c.ID, c.SHA256()) {
			w.forfeitFile(c.ID, c.SHA256(), discarded)
		}
	}
}

// noteDestroyed is called before a fault destroys a file of n. Without a hash, a node cannot check its successor, so
// the drops that were ordered before the fault go on (docs/internals/rules.md#s2).
func (w *World) noteDestroyed(n *node, lost holder.Copy, c *placement.Chain) {
	if c == nil || lost.SHA256 != "" {
		return
	}
	if h := c.Holder(n.id); h == nil || h.Phase != placement.Ready || h.Epoch != lost.Epoch {
		return
	}
	for _, h := range c.Holders {
		for _, old := range w.node(h.Node).files {
			if h.Phase == placement.Dropping && old.Epoch == h.Epoch && fileOf(old) == fileOf(lost) {
				w.ordered[onNode{h.Node, old}] = replaced
			}
		}
	}
}

// noteExternal counts the data of an external runner as confirmed while it is a live copy.
func (w *World) noteExternal(n *node) {
	v := w.Machine.View()
	v.ChainsOn(n.id, func(c *placement.Chain, h *placement.Holder) bool {
		if data := n.fileAt(c.ID, h.Epoch, ""); data.sha != "" && v.Live(c, h) {
			w.files[data] = ""
			w.served[c.ID] = data
			maps.DeleteFunc(w.ordered, func(old onNode, why excuse) bool { // a restore has taken the drop back
				return why == replaced && old.node == n.id && old.Chain == c.ID && old.Epoch == h.Epoch
			})
		}
		return true
	})
}

// notePreview records which copies the preview of the grant that has led to o called overwritten.
func (w *World) notePreview(o *placement.Owner, f primaries.Fates) {
	w.note("the preview was %+v", f)
	for _, s := range w.servers(o.Chain) {
		unheard := slices.Contains(f.Unheard, s.node.id) && !s.node.features.SetAside
		if s.ID == o.Replication.ID && (unheard || slices.Contains(f.Overwritten, s.node.id)) {
			s.named = o.Token
		}
	}
}
