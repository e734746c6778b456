package backup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature/levelcap"
	"github.com/holdfast-cluster/holdfast/placement"
)

// undoMax limits the time in which a failed or interrupted restore of a chain is undone.
const undoMax = 20 * time.Second

// ChainRestored is what [RestoreChain] has done, or would do.
type ChainRestored struct {
	Backup    Info   `json:"backup"`
	ClusterID string `json:"cluster_id"`
	DryRun    bool   `json:"dry_run"`

	Chain   string         `json:"chain"`
	Pool    api.NullString `json:"pool"`    // null: it belongs to none
	Created bool           `json:"created"` // the chain did not exist
	SHA256  api.NullString `json:"sha256"`  // of the restored content; null: there is none
	Size    int64          `json:"size"`
	From    api.NullString `json:"from"`     // the earlier backup whose content stands in; see [Unread]
	Owner   api.NullString `json:"owner"`    // the node whose ownership ends
	Kept    api.NullString `json:"replaced"` // SHA-256 of the content that is replaced, and kept for delete_grace
	Erased  bool           `json:"erased"`   // delete_grace is 0, so the replaced content is not kept
	Spec    Change         `json:"spec"`     // of a chain that exists
	Pinned  bool           `json:"pinned"`   // it is pinned, and stays so
}

// chainRestorer is the restore of one chain in progress.
type chainRestorer struct {
	RestoreOptions
	dir      dir
	cluster  *client.Client
	entry    *entry
	why      client.CallOption
	yieldMax time.Duration // until an owner has given the chain back, or its lease has ended
	level    int           // feature level of the cluster
	out      ChainRestored
}

// RestoreChain gives one chain the content and the spec that it has in a backup, and creates it if
// necessary. The present ownership ends first, so the next owner reads the restored content. After
// an error the chain is as it was, or the error says what to do.
func RestoreChain(ctx context.Context, cluster *client.Client, path, id string, opts RestoreOptions) (*ChainRestored, error) {
	r := &chainRestorer{RestoreOptions: opts, dir: dir(path), cluster: cluster}
	unlock, err := r.dir.lockForReading()
	if err != nil {
		return nil, err
	}
	defer unlock()
	m, saved, err := r.dir.open(ctx, r.Backup)
	if err != nil {
		return nil, err
	}
	if err := r.verify(ctx, m, saved, id); err != nil {
		return nil, err
	}
	present, err := r.open(ctx, cluster)
	if err != nil {
		return nil, err
	}
	spec, old := saved.Chain(placement.ChainID(id)).Spec, present.Chain(placement.ChainID(id))
	r.why, r.yieldMax = client.Because(r.reason(m)), present.Config.HandoverTimeout+2*max(present.LeaseMax, present.LeaseTTL())+r.Wait
	r.out = ChainRestored{
		Backup: m.info(), ClusterID: present.ClusterID, DryRun: r.Confirm == "", Chain: id, Created: old == nil,
		SHA256: api.NullString(r.entry.SHA256), Size: r.entry.Size, From: api.NullString(r.entry.From),
	}
	r.level = present.FeatureLevel
	spec = new(*spec)
	present.Pool(spec.Pool).Policy().Fill(spec) // as the cluster will
	if old != nil {
		spec = fsm.KeepPin(spec, old.Spec)
		r.out.Pinned = isPinned(present, old)
		r.out.Erased = present.Config.DeleteGrace == 0
		r.out.Spec, err = specChange(old.Spec, spec)
		if err != nil {
			return nil, err
		}
	}
	if verdict := present.RoomToRestore(placement.ChainID(id), spec); !verdict.OK() {
		return nil, api.NewProblem(api.QuotaExceeded, "nothing was changed: %s", verdict.Detail)
	}
	if spec.Pool != "" || old != nil && old.Spec.Pool != "" {
		if err := r.restorePooled(ctx, present, saved, spec); err != nil {
			return nil, err
		}
		return &r.out, nil
	}
	if o := present.Owner(placement.ChainID(id)); !o.Vacant() {
		r.out.Owner = api.NullString(o.Node)
	}
	if old != nil && old.SHA256() != r.entry.SHA256 {
		r.out.Kept = api.NullString(old.SHA256())
	}
	if err := r.checkCluster(present, old, spec); err != nil {
		return nil, err
	}
	if !r.out.DryRun {
		if err := r.restore(ctx, old, spec); err != nil {
			return nil, err
		}
	}
	return &r.out, nil
}

// verify finds the chain in the backup and checks its content.
func (r *chainRestorer) verify(ctx context.Context, m *manifest, saved *fsm.View, id string) error {
	switch r.entry = m.chain(id); {
	case r.entry == nil || saved.Chain(placement.ChainID(id)) == nil:
		return fmt.Errorf("backup %s has no chain %q: %s", m.ID, id, r.dir.adviseOlder(m.ID, id))
	case saved.Chain(placement.ChainID(id)).Spec.Acks != nil:
		return fmt.Errorf("backup %s has no data of database %s: restore that with the tools of its software", m.ID, id)
	case r.entry.External:
		return fmt.Errorf("backup %s has no data of chain %s, because external runners have it", m.ID, id)
	case r.entry.SHA256 == "" && r.entry.Unread != "":
		return fmt.Errorf("the save of backup %s could not read chain %s: %s", m.ID, id, r.dir.adviseOlder(m.ID, id))
	case r.entry.SHA256 == "":
		return nil
	}
	count := newCounter(r.Progress, "verifying", 1, r.entry.Size)
	if err := check(ctx, r.dir.content(r.entry.SHA256), r.entry.blob, count); err != nil {
		return fmt.Errorf("nothing was changed, because backup %s has lost the content of %s: %w", m.ID, id, err)
	}
	return nil
}

// adviseOlder names the newest other backup that has a content for the chain.
func (d dir) adviseOlder(except, chain string) string {
	ids, _ := d.backups()
	for i := len(ids) - 1; i >= 0; i-- {
		if m, err := d.readManifest(ids[i]); err == nil && m.ID != except && m.chain(chain) != nil && m.chain(chain).SHA256 != "" {
			return fmt.Sprintf("the newest with its content is --backup %d, of %s", numberOf(m.ID), m.Time.Format(time.RFC3339))
		}
	}
	return "no other backup has its content"
}

// checkCluster returns an error for what would fail after the ownership has ended. old may be nil.
func (r *chainRestorer) checkCluster(v *fsm.View, old *placement.Chain, spec *placement.Spec) error {
	e, placed := r.entry, old != nil && v.LiveCount(old) > 0
	if old != nil {
		spec = old.Spec // it applies until the content is stored
	}
	switch {
	case spec.Acks != nil:
		return api.NewProblem(api.Exists, "chain %s is a database now, but not in the backup. "+
			"That cannot change: delete it and repeat the command", e.ID)
	case e.SHA256 == "" && old != nil && old.Content != nil:
		return api.NewProblem(api.Exists, "chain %s has no content in the backup, but has one now: to make it empty, delete it and repeat the command", e.ID)
	case e.SHA256 == "":
		return nil
	case r.out.Kept != "" && v.FeatureLevel < fsm.VersionsLevel:
		return api.NewProblem(api.Unsupported,
			"at feature level %d the cluster cannot keep the content that would be replaced: %s first",
			v.FeatureLevel, levelcap.Advice(&v.View, fsm.VersionsLevel))
	case e.Size > v.Config.ContentSizeMax:
		return api.NewProblem(api.TooLarge, "the content has %d bytes, content_size_max is %d: raise it with holdfast config set", e.Size, v.Config.ContentSizeMax)
	case !placed && v.Freeze != nil:
		return api.NewProblem(api.Frozen, "the cluster is frozen, so chain %s would get no node for its content: run holdfast thaw", e.ID)
	}
	if why := whyNowhere(v, &v.Config, spec); !placed && why != "" {
		return api.NewProblem(api.IneligibleTarget, "cannot store chain %s: %s", e.ID, why)
	}
	return nil
}

// restore makes the chain exist without an owner, stores the content, and sets the spec.
func (r *chainRestorer) restore(ctx context.Context, old *placement.Chain, spec *placement.Spec) error {
	id, meanwhile, unchanged := r.entry.ID, api.SpecOf(spec), client.CreateOnly()
	if old != nil {
		meanwhile, unchanged = api.SpecOf(old.Spec), client.IfGeneration(uint64(old.Generation))
	}
	meanwhile.Owned = new(false)
	// Without the answer to this step, it could not be undone.
	first, answered := context.WithTimeout(context.WithoutCancel(ctx), undoMax)
	put := r.put
	if old != nil && !old.Spec.Owned {
		put = r.putPlain // as a step of a restore, it would count as the end of an interrupted one
	}
	unowned, err := put(first, meanwhile, unchanged, r.why)
	answered()
	if isCode(err, api.QuotaExceeded) {
		return fmt.Errorf("nothing was changed: %w", err)
	}
	if isCode(err, api.Exists, api.StaleGeneration) {
		return fmt.Errorf("nothing was changed, because somebody else has changed the chain meanwhile: %w", err)
	}
	if err != nil { // not wrapped: this advice must be shown
		return fmt.Errorf("%v; chain %s may have lost its owner: repeat the command", err, id) //nolint:errorlint // see above
	}
	err = r.awaitNoOwner(ctx)
	if err == nil && r.entry.SHA256 != "" {
		err = r.replace(ctx)
	}
	// An interruption must not leave the chain without an owner.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoMax)
	defer cancel()
	if err != nil && !r.isStored(ctx) {
		return fmt.Errorf("%v; %s", err, r.undo(ctx, old, unowned.Generation)) //nolint:errorlint // as above
	}
	_, err = r.put(ctx, replacing(&meanwhile, spec), client.IfGeneration(unowned.Generation), r.why)
	if isCode(err, api.QuotaExceeded, api.StaleGeneration) && r.ownAgain(ctx, old) {
		const text = "chain %s has the content of the backup, but not its spec: %v; then repeat the command"
		return fmt.Errorf(text, id, err)
	}
	if err != nil {
		return fmt.Errorf("chain %s has the content of the backup, but not its spec, and may have no owner: %v; repeat the command", id, err) //nolint:errorlint // as above
	}
	return nil
}

// ownAgain makes the chain owned if old, which may be nil, was. It leaves the rest of the spec, which
// somebody may have changed meanwhile. It reports whether it has done so.
func (r *chainRestorer) ownAgain(ctx context.Context, old *placement.Chain) bool {
	if old == nil || !old.Spec.Owned {
		return false
	}
	c, err := r.chain(ctx)
	if err == nil {
		c.Spec.Owned = new(true)
		_, err = r.put(ctx, c.Spec, client.IfGeneration(c.Generation), r.why)
	}
	return err == nil
}

// put sets the spec of the chain as a step of a restore.
func (r *chainRestorer) put(ctx context.Context, spec api.Spec, opts ...client.CallOption) (*api.Chain, error) {
	if r.level >= fsm.RestoreChainLevel {
		opts = append(opts, client.Restoring())
	}
	return r.putPlain(ctx, spec, opts...)
}

// putPlain sets the spec of the chain. Its conditions are not new input, and must keep their meaning.
func (r *chainRestorer) putPlain(ctx context.Context, spec api.Spec, opts ...client.CallOption) (*api.Chain, error) {
	c, err := r.cluster.PutChain(ctx, r.entry.ID, spec, append(opts, client.Verbatim())...)
	if p, ok := errors.AsType[*api.Problem](err); ok && p.Field == "verbatim" { // an older server
		return r.cluster.PutChain(ctx, r.entry.ID, spec, opts...)
	}
	return c, err
}

// replacing returns the request that replaces the spec old with spec. It names what must end, because
// absent fields would stay, and nothing else, because older servers do not know these.
func replacing(old *api.Spec, spec *placement.Spec) api.Spec {
	out := api.SpecOf(spec)
	if old.Uses != nil && out.Uses == nil {
		out.Uses = map[string]float64{}
	}
	if old.Isolate != "" && out.Isolate == "" {
		out.Isolate = api.IsolateNone
	}
	return out
}

func (r *chainRestorer) chain(ctx context.Context) (*api.Chain, error) {
	return r.cluster.Chain(ctx, r.entry.ID, client.At(api.Linearizable))
}

// awaitNoOwner waits until the owner has saved for the last time and given the chain back, or its
// lease has ended (docs/internals/rules.md#o1).
func (r *chainRestorer) awaitNoOwner(ctx context.Context) error {
	return persist(ctx, r.yieldMax, func() error {
		c, err := r.chain(ctx)
		switch {
		case isCode(err, api.UnknownChain):
			return finalError{err}
		case err == nil && c.Spec.Owned != nil && *c.Spec.Owned:
			return finalError{errors.New("somebody has made the chain owned again")}
		case err == nil && c.Owner != nil:
			return fmt.Errorf("node %s has not given the chain back", c.Owner.Node)
		}
		return err
	})
}

// isStored reports whether the chain serves the content of the backup, and has no owner that may
// have other data in memory.
func (r *chainRestorer) isStored(ctx context.Context) bool {
	c, err := r.chain(ctx)
	return err == nil && c.Owner == nil && r.serves(c)
}

func (r *chainRestorer) serves(c *api.Chain) bool {
	return c.Content != nil && c.Content.SHA256 == r.entry.SHA256 && isLive(c)
}

// replace uploads the content, and records which one it has replaced.
func (r *chainRestorer) replace(ctx context.Context) error {
	count := newCounter(r.Progress, "restoring", 1, r.entry.Size)
	r.out.Kept = ""
	return persist(ctx, r.Wait, func() error {
		c, err := r.chain(ctx)
		if err != nil || r.serves(c) {
			return err
		}
		opts := []client.CallOption{r.why, client.CreateOnly()}
		if c.Content != nil {
			opts[1] = client.IfSHA256(c.Content.SHA256)
		}
		if c.Content != nil && c.Content.SHA256 != r.entry.SHA256 {
			r.out.Kept = api.NullString(c.Content.SHA256)
		}
		if r.level >= fsm.VersionsLevel { // the audit lists no other uploads
			opts = append(opts, client.KeepReplaced())
		}
		return r.dir.upload(ctx, r.cluster, r.entry, count, opts...)
	})
}

// undo gives the chain its earlier spec, or deletes it if old is nil. It says how the chain is now.
func (r *chainRestorer) undo(ctx context.Context, old *placement.Chain, generation uint64) string {
	var err error
	id, advice := r.entry.ID, ""
	if old == nil {
		_, err = r.cluster.DeleteEmptyChain(ctx, id, "its restore failed", client.IfGeneration(generation))
		advice = ", or remove the empty chain with holdfast chain delete " + id
	} else if old.Spec.Owned {
		_, err = r.put(ctx, api.SpecOf(old.Spec), client.IfGeneration(generation), client.Because("its restore failed"))
		advice = fmt.Sprintf(", or let it have an owner again with holdfast chain update %s --owned", id)
	}
	if err != nil {
		return fmt.Sprintf("chain %s could not be put back as it was (%v): repeat the command%s", id, err, advice)
	}
	if c, err := r.chain(ctx); err != nil && old != nil || err == nil && r.out.Kept != "" && r.serves(c) {
		return fmt.Sprintf("chain %s has its earlier spec, but may have the content of the backup: repeat the command", id)
	}
	return fmt.Sprintf("chain %s is as it was", id)
}
