package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// downloadsMax is how many contents are read at once.
const downloadsMax = 16

// SaveOptions configures [Save].
type SaveOptions struct {
	// NewCluster allows a directory whose newest backup is of another cluster.
	NewCluster bool
	// Quick does not read the contents of the newest backup again, but only checks their sizes.
	// It misses damage that keeps the size, so run [Verify] from time to time.
	Quick bool
	// Wait is how long to go on while no content can be read.
	Wait     time.Duration
	Progress func(Progress) // may be nil; never called concurrently
}

// Saved is the result of [Save].
type Saved struct {
	Backup      Info  `json:"backup"`
	Copied      int64 `json:"copied"` // contents that the directory lacked
	CopiedBytes int64 `json:"copied_bytes"`
	Repaired    int64 `json:"repaired"` // those of them that replaced a damaged file
	Pools       Pools `json:"pools"`
}

// saver is a save in progress.
type saver struct {
	SaveOptions
	dir     dir
	cluster *client.Client
	state   *fsm.View       // only its outline
	last    *manifest       // the newest readable backup of this cluster; may be nil
	durable map[string]bool // contents that last refers to, which have been synced
	count   *counter

	copied, copiedBytes, repaired atomic.Int64

	mu      sync.Mutex
	files   map[string]*file // by SHA-256
	deleted map[string]bool  // chains
}

// file is a content in the directory.
type file struct {
	busy    chan struct{} // size 1; full while it is checked or written, since chains may have equal contents
	whole   bool          // it has been checked or written
	written bool
}

// Save adds a backup of the cluster to a directory, which it creates if necessary. If some contents
// cannot be read, it saves the others, and returns both a result and an error. After any other
// error there is no new backup.
func Save(ctx context.Context, cluster *client.Client, path string, opts SaveOptions) (*Saved, error) {
	s := &saver{
		SaveOptions: opts, dir: dir(path), cluster: cluster,
		durable: map[string]bool{}, files: map[string]*file{}, deleted: map[string]bool{},
	}
	m, err := s.save(ctx)
	if isLocal(err) {
		err = fmt.Errorf("%w; earlier backups are unchanged, and the next save keeps what was copied", err)
	}
	if err != nil {
		return nil, err
	}
	saved := &Saved{m.info(), s.copied.Load(), s.copiedBytes.Load(), s.repaired.Load(), PoolsOf(s.state)}
	if unread := saved.Backup.Unread; len(unread) > 0 {
		return saved, fmt.Errorf("backup %s is incomplete: cannot read the content of %s. It has all other chains. "+
			"Bring back the nodes that hold these (holdfast chain show ID), or delete the chains, and save again", m.ID, some(unread, Unread.name))
	}
	return saved, nil
}

func (s *saver) save(ctx context.Context) (*manifest, error) {
	if err := os.MkdirAll(s.dir.path(partialDir), 0o700); err != nil {
		return nil, err
	}
	unlock, err := s.dir.lockForWriting()
	if err != nil {
		return nil, err
	}
	defer unlock()
	if err := s.dir.removeLeftovers(); err != nil {
		return nil, err
	}
	defer s.dir.removeLeftovers() //nolint:errcheck // the next save tries again
	m, err := s.begin(ctx)
	if err == nil {
		err = s.saveContents(ctx, m)
	}
	if err == nil {
		err = s.commit(ctx, m)
	}
	return m, err
}

// begin saves the snapshot, and returns a manifest with its chains.
func (s *saver) begin(ctx context.Context) (*manifest, error) {
	ids, err := s.dir.ids(manifestSuffix)
	if err != nil {
		return nil, err
	}
	if err := probe(ctx, s.cluster); err != nil && !isCode(err, api.NoLeader, api.NotReady) { // do not wait for a wrong address
		return nil, err
	}
	m := &manifest{Format: format, Time: time.Now().UTC().Truncate(time.Second), Chains: []entry{}}
	if m.ID = newID(1, m.Time); len(ids) > 0 {
		m.ID = newID(numberOf(ids[len(ids)-1])+1, m.Time)
	}
	err = persist(ctx, s.Wait, func() error {
		snapshot, err := s.cluster.Snapshot(ctx, client.At(api.Linearizable))
		if err != nil {
			return err
		}
		defer snapshot.Close()
		m.Snapshot, err = s.dir.write(s.dir.snapshot(m.ID), snapshot, "")
		return err
	})
	if err != nil {
		return nil, err
	}
	s.state, err = readSnapshot(s.dir.snapshot(m.ID), fsm.ReadOutline) // the servers may be newer than this program
	if err != nil {
		return nil, err
	}
	if mark := findMark(s.state); mark != nil {
		return nil, fmt.Errorf("the restore of backup %s into this cluster is not finished: repeat it, or give it up with holdfast chain delete %s", mark.backup, mark.chain())
	}
	m.ClusterID, m.ClusterName, m.Revision = s.state.ClusterID, s.state.ClusterName, uint64(s.state.Revision)
	s.state.Chains.Ascend("", func(id placement.ChainID, c *placement.Chain) bool {
		e := entry{ID: string(id), External: isExternal(s.state, c)}
		if c.Content != nil && !e.External {
			e.blob = blob{c.Content.SHA256, c.Content.Size}
		}
		m.Chains = append(m.Chains, e)
		return true
	})
	return m, s.findLast(ids)
}

// isExternal reports whether the data of a chain is with runners, from which the API cannot read.
func isExternal(v *fsm.View, c *placement.Chain) bool {
	if c.Spec.Pool != "" { // it has no copies
		return false
	}
	if c.Spec.Acks != nil || c.Content != nil && c.Content.SHA256 == "" {
		return true
	}
	if len(c.Holders) == 0 {
		return c.EverReady && c.Content == nil && !hasFileStores(v)
	}
	return !slices.ContainsFunc(c.Holders, func(h placement.Holder) bool { return storesContent(v, v.Node(h.Node)) })
}

// storesContent reports whether a node has a file store. Below feature level 2 nodes do not say.
func storesContent(v *fsm.View, n *placement.Node) bool {
	return v.FeatureLevel < feature.EmptyReady || n.EmptyReady()
}

func hasFileStores(v *fsm.View) (found bool) {
	v.Nodes.Ascend("", func(_ placement.NodeID, n *placement.Node) bool {
		found = storesContent(v, n)
		return !found
	})
	return found
}

// findLast reads the newest manifest that is not damaged, and checks that it is of this cluster.
func (s *saver) findLast(ids []string) error {
	for _, id := range slices.Backward(ids) {
		m, err := s.dir.readManifest(id)
		switch {
		case errors.Is(err, errNewer) || isLocal(err):
			return err
		case err != nil:
			continue
		case m.ClusterID == s.state.ClusterID:
			s.last = m
		case !s.NewCluster:
			return fmt.Errorf("%s has the backups of cluster %s with id %s, and this is cluster %s with id %s: choose another directory, "+
				"or add --new-cluster if this cluster has replaced that one", s.dir, m.ClusterName, m.ClusterID, s.state.ClusterName, s.state.ClusterID)
		}
		for _, e := range m.Chains {
			s.durable[e.SHA256] = true
		}
		return nil
	}
	return nil
}

// saveContents makes the directory have the content of each chain, and records in m which it is.
func (s *saver) saveContents(ctx context.Context, m *manifest) error {
	var todo []*entry
	for i := range m.Chains {
		if e := &m.Chains[i]; e.SHA256 != "" {
			todo = append(todo, e)
		}
	}
	s.count = newCounter(s.Progress, "saving", len(todo), sizeOf(todo))
	failed, err := transfers{s.cluster, downloadsMax, s.Wait, s.saveContent}.run(ctx, todo)
	if err != nil {
		return err
	}
	for _, p := range failed {
		e := m.chain(p.Chain)
		e.blob, e.Unread = blob{}, p.Why
		// Without this, pruning would drop the last content that anybody has of the chain.
		if old := s.last.chain(e.ID); old != nil && old.SHA256 != "" && s.has(ctx, old.blob) {
			e.blob, e.From = old.blob, cmp.Or(old.From, s.last.ID)
		}
	}
	m.Chains = slices.DeleteFunc(m.Chains, func(e entry) bool { return s.deleted[e.ID] })
	return ctx.Err()
}

// saveContent saves the content that e names or, if that has been replaced, the present one.
func (s *saver) saveContent(ctx context.Context, e *entry, again bool) (err error) {
	if s.has(ctx, e.blob) {
		s.count.add(1, e.Size)
		return nil
	}
	if err = s.download(ctx, e, again); isCode(err, api.UnknownChain, api.NoLiveCopy) && s.isDeleted(ctx, e.ID) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.deleted[e.ID] = true
		s.count.add(1, e.Size)
		return nil
	}
	return err
}

// isDeleted reports whether a chain that had content is gone. A new one may have its id.
func (s *saver) isDeleted(ctx context.Context, id string) bool {
	var meta client.Meta
	c, err := s.cluster.Chain(ctx, id, client.At(api.Linearizable), client.WithMeta(&meta))
	return meta.Lineage == s.state.Lineage && (isCode(err, api.UnknownChain) || err == nil && c.Content == nil)
}

func (s *saver) download(ctx context.Context, e *entry, again bool) error {
	var meta client.Meta
	opts := []client.CallOption{client.WithMeta(&meta), client.At(api.Linearizable)}
	if !again { // any node will do that knows the state of the snapshot
		opts = append(opts, client.At(api.Stale), client.After(uint64(s.state.Revision)-1, 0))
	}
	content, err := s.cluster.Content(ctx, e.ID, opts...)
	if err == nil {
		defer content.Close()
	}
	switch {
	case meta.Lineage != "" && meta.Lineage != s.state.Lineage:
		return finalError{errors.New("a snapshot was restored during the save, or the addresses are of several clusters: save again")}
	case isCode(err, api.Unsupported):
		return fmt.Errorf("%w: name nodes that store content with --addr", err)
	case err != nil:
		return err
	case !isSHA256(content.SHA256):
		return fmt.Errorf("the answer has the ETag %.80q, which is no SHA-256: a proxy must not change it", content.SHA256)
	}
	got := blob{content.SHA256, content.Size}
	f, release := s.acquire(got.SHA256)
	defer release()
	if !s.isWhole(ctx, f, got) {
		_, missing := os.Lstat(s.dir.content(got.SHA256))
		body := s.count.reader(ctx, content)
		got, err = s.dir.write(s.dir.content(got.SHA256), body, got.SHA256)
		if body.undo(); err != nil {
			return err
		}
		f.whole, f.written = true, true
		s.copied.Add(1)
		s.copiedBytes.Add(got.Size)
		if missing == nil {
			s.repaired.Add(1)
		}
	}
	s.count.add(1, e.Size)
	e.blob = got
	return nil
}

// acquire waits until no other transfer works on a content.
func (s *saver) acquire(sum string) (f *file, release func()) {
	s.mu.Lock()
	if f = s.files[sum]; f == nil {
		f = &file{busy: make(chan struct{}, 1)}
		s.files[sum] = f
	}
	s.mu.Unlock()
	f.busy <- struct{}{}
	return f, func() { <-f.busy }
}

// has reports whether the directory has a content.
func (s *saver) has(ctx context.Context, b blob) bool {
	f, release := s.acquire(b.SHA256)
	defer release()
	return s.isWhole(ctx, f, b)
}

// isWhole is has for a caller that has acquired f.
func (s *saver) isWhole(ctx context.Context, f *file, b blob) bool {
	switch path := s.dir.content(b.SHA256); {
	case f.whole:
		return checkSize(path, b) == nil
	case s.Quick && s.durable[b.SHA256]:
		f.whole = checkSize(path, b) == nil
	default:
		f.whole = check(ctx, path, b, nil) == nil
	}
	return f.whole
}

// commit syncs the new files, including those of an interrupted save, and then writes the manifest.
func (s *saver) commit(ctx context.Context, m *manifest) error {
	paths := []string{s.dir.snapshot(m.ID), s.dir.path(backupsDir), s.dir.path()}
	for sum, f := range s.files {
		if f.written || f.whole && !s.durable[sum] {
			paths = append(paths, s.dir.content(sum), filepath.Dir(s.dir.content(sum)), s.dir.path(contentsDir))
		}
	}
	slices.Sort(paths)
	if err := syncAll(ctx, slices.Compact(paths)...); err != nil {
		return err
	}
	_ = syncAll(ctx, s.dir.path("..")) // has the name of a new directory, but may be somebody else's
	data, err := m.encode()
	if err != nil {
		return err
	}
	if _, err = s.dir.writeThen(s.dir.manifest(m.ID), bytes.NewReader(data), func(f *os.File, _ blob) error { return f.Sync() }); err != nil {
		return err
	}
	return syncAll(context.WithoutCancel(ctx), s.dir.path(backupsDir))
}
