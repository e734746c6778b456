package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/conflict"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/feature/levelcap"
	"github.com/holdfast-cluster/holdfast/placement"
)

// RestoreOptions configures [Restore] and [RestoreChain].
type RestoreOptions struct {
	// Backup is an id or a number; "" = the newest, or the one whose restore was interrupted.
	Backup string
	// Confirm is the id of the cluster. If it is "", everything is checked and nothing changed.
	Confirm string
	Reason  string
	// SkipDamaged lets [Restore] go on without the chains whose files are damaged.
	SkipDamaged bool
	// Wait is how long to go on while no content can be stored.
	Wait     time.Duration
	Progress func(Progress) // may be nil; never called concurrently
}

// reason returns the text for the audit.
func (o *RestoreOptions) reason(m *manifest) string {
	what := "restore of backup " + m.ID
	if o.Reason == "" {
		return what
	}
	if both := what + ": " + o.Reason; len(both) <= api.ReasonBytesMax {
		return both
	}
	return o.Reason
}

// ErrWrongCluster is wrapped by the error for a [RestoreOptions.Confirm] that is not the id of the
// cluster.
var ErrWrongCluster = errors.New("not the id of this cluster")

// open returns the state of the cluster, unless it is not the confirmed one.
func (o *RestoreOptions) open(ctx context.Context, cluster *client.Client) (*fsm.View, error) {
	present, err := presentState(ctx, cluster)
	if err == nil && o.Confirm != "" && o.Confirm != present.ClusterID {
		err = fmt.Errorf("%s is %w, %s", o.Confirm, ErrWrongCluster, present.ClusterID)
	}
	return present, err
}

// Restored is what [Restore] has done, or would do.
type Restored struct {
	Backup    Info   `json:"backup"`
	ClusterID string `json:"cluster_id"` // of the cluster that is filled
	DryRun    bool   `json:"dry_run"`
	Continued bool   `json:"continued"` // an earlier attempt had restored the state
	Pools     Pools  `json:"pools"`

	Uploaded      int   `json:"uploaded"` // contents
	UploadedBytes int64 `json:"uploaded_bytes"`
	Changed       int   `json:"changed"` // chains that clients have written or deleted, which stay so
	// OneByOne is why small contents could not all be uploaded in batches, which is faster.
	OneByOne string `json:"one_by_one,omitempty"`
	// Failed are the chains that are unavailable, because their content could not be stored.
	Failed []Problem `json:"failed"`
	// Settings differ from those of the backup until the restore is finished.
	Settings map[string]int64 `json:"settings"`
	// Replaced are the settings of the cluster that those of the backup replace.
	Replaced Change `json:"replaced_settings"`
}

// restorer is a restore in progress.
type restorer struct {
	RestoreOptions
	dir      dir
	cluster  *client.Client
	manifest *manifest
	saved    *fsm.View
	damaged  map[string]string // why, by chain
	count    *counter
	out      Restored
	changed  atomic.Int64
}

// Restore fills an empty cluster from a backup, or continues doing so. It verifies the backup
// before it changes anything. If some chains stay unavailable, it returns both a result and an error.
func Restore(ctx context.Context, cluster *client.Client, path string, opts RestoreOptions) (*Restored, error) {
	r := &restorer{RestoreOptions: opts, dir: dir(path), cluster: cluster}
	unlock, err := r.dir.lockForReading()
	if err != nil {
		return nil, err
	}
	defer unlock()
	if err := r.verify(ctx); err != nil {
		return nil, err
	}
	present, err := r.open(ctx, cluster) // verifying may have taken hours
	if err == nil {
		err = r.checkCluster(present)
	}
	if err != nil {
		return nil, err
	}
	r.out = Restored{Backup: r.manifest.info(), ClusterID: present.ClusterID, DryRun: r.Confirm == "", Continued: findMark(present) != nil}
	r.out.Pools = PoolsOf(r.saved)
	state := present
	if !r.out.Continued {
		r.out.Replaced, err = settingsChange(r.saved, present)
		if err != nil {
			return nil, err
		}
		if state, err = stateToRestore(r.saved, r.manifest, present); err != nil {
			return nil, err
		}
	}
	r.out.Settings = findMark(state).settings
	if r.out.DryRun {
		r.plan(state, present)
		return &r.out, nil
	}
	if err := r.fill(ctx, state, present); err != nil {
		return nil, fmt.Errorf("%w; repeat the command to continue", err)
	}
	return &r.out, r.verdict()
}

// verify chooses the backup, and checks it and the cluster.
func (r *restorer) verify(ctx context.Context) error {
	present, err := r.open(ctx, r.cluster)
	if err != nil {
		return err
	}
	if k := findMark(present); k != nil && r.Backup == "" {
		r.Backup = k.backup
	}
	if r.manifest, r.saved, err = r.dir.open(ctx, r.Backup); err != nil {
		return err
	}
	if err := r.checkCluster(present); err != nil {
		return err
	}
	v := &verifier{dir: r.dir, progress: r.Progress, checked: map[blob]error{}}
	damaged := v.contents(ctx, r.manifest.Chains)
	if ctx.Err() == nil && len(damaged) > 0 && !r.SkipDamaged {
		return fmt.Errorf("nothing was changed, because backup %s has lost the content of %s: %s. Use another copy of the directory, choose an older backup with --backup, "+
			"or restore the other chains with --skip-damaged", r.manifest.ID, some(damaged, Problem.name), damaged[0].Why)
	}
	r.damaged = map[string]string{}
	for _, p := range damaged {
		r.damaged[p.Chain] = p.Why + "; repeat the restore with an intact copy of the directory, or use --chain with another backup"
	}
	return ctx.Err()
}

// open returns the manifest and the checked state of a backup.
func (d dir) open(ctx context.Context, which string) (m *manifest, saved *fsm.View, err error) {
	id, err := d.choose(which)
	if err != nil {
		return nil, nil, err
	}
	if m, err = d.readManifest(id); err == nil {
		saved, err = d.readState(ctx, m)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("nothing was changed, because backup %s cannot be used: %w; --backup chooses another", id, err)
	}
	return m, saved, nil
}

// checkCluster returns an error unless the backup may be restored into the cluster.
func (r *restorer) checkCluster(v *fsm.View) error {
	switch k := findMark(v); {
	case k != nil && !strings.HasPrefix(r.manifest.Checksum, k.checksum):
		return api.NewProblem(api.Exists, "this cluster has the unfinished restore of another backup, %s: continue with that one, or use a new cluster", k.backup)
	case k == nil && v.Chains.Len() > 0 && hasEnded(v, r.manifest):
		return api.NewProblem(api.Exists, "cluster %s is not empty: the restore of backup %s has ended, "+
			"and there is nothing to continue. Put single chains back with --chain", v.ClusterName, r.manifest.ID)
	case k == nil && v.Chains.Len() > 0:
		first := ""
		v.Chains.Ascend("", func(id placement.ChainID, _ *placement.Chain) bool { first = string(id); return false })
		return api.NewProblem(api.Exists, "cluster %s is not empty: it has chain %q (%d in all). Restore into a new cluster, or put single chains back with --chain",
			v.ClusterName, first, v.Chains.Len())
	case k == nil && PoolsOf(v).Total > 0:
		first := ""
		v.Pools.Ascend("", func(id placement.PoolID, p *placement.Pool) bool { first = string(id); return p.Deleted })
		return api.NewProblem(api.Exists, "cluster %s is not empty: it has pool %q, which the restore would replace. "+
			"Restore into a new cluster, or run holdfast pool delete first", v.ClusterName, first)
	case v.Freeze != nil && v.FeatureLevel < feature.Steady && r.manifest.info().Contents > 0:
		return api.NewProblem(api.Frozen, "the cluster is frozen, so no chain gets a node for its content: run holdfast thaw")
	case r.saved.FeatureLevel > v.FeatureLevel:
		return api.NewProblem(api.Unsupported,
			"the backup is of feature level %d, and the cluster is at %d: %s first",
			r.saved.FeatureLevel, v.FeatureLevel, levelcap.Advice(&v.View, r.saved.FeatureLevel))
	case r.manifest.info().Contents > 0 && !hasFileStores(v):
		return api.NewProblem(api.Unsupported, "the backup has contents, but all nodes of this cluster have external runners and store none")
	}
	return nil
}

// plan returns the contents that the chains of state wait for, and that the nodes of present can
// store.
func (r *restorer) plan(state, present *fsm.View) (todo []*entry) {
	why := map[*placement.Spec]string{}
	r.out.Failed = []Problem{}
	for i := range r.manifest.Chains {
		e := &r.manifest.Chains[i]
		c := state.Chain(placement.ChainID(e.ID))
		switch {
		case e.SHA256 == "":
			continue
		case c == nil || c.SHA256() != e.SHA256:
			r.out.Changed++
			continue
		case state.LiveCount(c) > 0:
			continue
		}
		if _, known := why[c.Spec]; !known {
			why[c.Spec] = whyNowhere(present, &state.Config, c.Spec)
		}
		if text := cmp.Or(r.damaged[e.ID], why[c.Spec]); text != "" {
			r.out.Failed = append(r.out.Failed, Problem{e.ID, text})
		} else {
			todo = append(todo, e)
		}
	}
	r.out.Uploaded, r.out.UploadedBytes = len(todo), sizeOf(todo)
	return todo
}

// fill restores the state, unless an earlier attempt has, and uploads what the chains wait for.
func (r *restorer) fill(ctx context.Context, state, present *fsm.View) error {
	if !r.out.Continued {
		if err := r.restoreState(ctx, state, present.Lineage); err != nil {
			return err
		}
	}
	err := persist(ctx, r.Wait, func() error {
		status, err := r.cluster.Status(ctx, client.At(api.Linearizable))
		if err == nil && status.RestoreGuard != nil {
			err = fmt.Errorf("the cluster waits for the nodes %s: start them, or run holdfast snapshot release", strings.Join(status.RestoreGuard.Missing, ", "))
		}
		if err == nil {
			present, err = presentState(ctx, r.cluster)
		}
		return err
	})
	if err != nil {
		return err
	}
	todo := r.plan(present, present)
	failed, err := r.uploadAll(ctx, present, todo)
	if err != nil {
		return err
	}
	for _, p := range failed {
		r.out.UploadedBytes -= r.manifest.chain(p.Chain).Size
	}
	changed := int(r.changed.Load())
	r.out.Uploaded -= len(failed) + changed
	r.out.Changed += changed
	if r.out.Failed = append(r.out.Failed, failed...); len(r.out.Failed) > 0 {
		return nil
	}
	return r.finish(ctx)
}

func (r *restorer) restoreState(ctx context.Context, state *fsm.View, lineage string) error {
	var data bytes.Buffer
	if _, err := state.WriteTo(&data); err != nil {
		return err
	}
	_, err := r.cluster.Restore(ctx, r.Confirm, bytes.NewReader(data.Bytes()), int64(data.Len()),
		client.Foreign(), client.OfLineage(lineage), client.Because(r.reason(r.manifest)))
	if err != nil {
		if _, marked := r.cluster.Chain(ctx, markPrefix+r.manifest.ID, client.At(api.Linearizable)); marked == nil {
			return nil // only the answer was lost
		}
	}
	return err
}

// finish gives the settings the values of the backup, unless somebody has changed them, and deletes
// the mark.
func (r *restorer) finish(ctx context.Context) error {
	why := r.reason(r.manifest)
	if len(r.out.Settings) > 0 {
		if err := conflict.Retry(ctx, func() error { return r.restoreSettings(ctx, why) }); err != nil {
			return err
		}
	}
	_, err := r.cluster.DeleteEmptyChain(ctx, markPrefix+r.manifest.ID, why)
	if isCode(err, api.UnknownChain) {
		return nil
	}
	return err
}

// restoreSettings writes the settings that still have the values which the restore has given them.
func (r *restorer) restoreSettings(ctx context.Context, why string) error {
	var meta client.Meta
	cfg, err := r.cluster.Config(ctx, client.At(api.Linearizable), client.WithMeta(&meta))
	if err != nil {
		return err
	}
	now := map[string]int64{writeCopies: int64(cfg.WriteCopies), contentSizeMax: cfg.ContentSizeMax}
	saved, patch := settingsOf(&r.saved.Config), map[string]any{}
	for key := range now {
		if value, set := r.out.Settings[key]; set && value == now[key] {
			patch[key] = saved[key]
		}
	}
	_, err = r.cluster.PatchConfig(ctx, patch, append(conflict.IfUnchanged(meta.ETag), client.Because(why))...)
	return err
}

// verdict returns an error if chains are unavailable after the restore.
func (r *restorer) verdict() error {
	if failed := r.out.Failed; len(failed) > 0 {
		return fmt.Errorf("the restore is not finished: all chains are served but %s (%s: %s). Remove the cause, and repeat the command",
			some(failed, Problem.name), failed[0].Chain, failed[0].Why)
	}
	lacking := slices.DeleteFunc(slices.Clone(r.out.Backup.Unread), func(u Unread) bool { return u.From != "" })
	if len(lacking) > 0 {
		return fmt.Errorf("all that backup %s has is restored, but it has no content for %s: these stay unavailable until you upload one or delete them", r.manifest.ID, some(lacking, Unread.name))
	}
	return nil
}
