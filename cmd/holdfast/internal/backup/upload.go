package backup

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// uploadsMax is how many contents are uploaded at once. A small one mostly waits for log entries,
// which concurrent uploads share.
const uploadsMax = 64

const (
	copyRateMin = 10 << 20         // bytes per second at which nodes are expected to copy
	nodeWaitMax = 10 * time.Minute // the longest that a request may ask a node to wait
)

// uploadAll uploads contents to the chains of v, and returns those that have failed.
//
// Below feature level 9, a node that waits for a large content uses the budget of repairs. If more
// chains waited than that allows, each could get one node, and none enough. So large contents go few
// at a time, after those for which nodes are still waiting from an earlier attempt.
func (r *restorer) uploadAll(ctx context.Context, v *fsm.View, todo []*entry) (failed []Problem, err error) {
	var begun, small, large []*entry
	for _, e := range todo {
		c := v.Chain(placement.ChainID(e.ID))
		switch {
		case v.IsSmall(c):
			small = append(small, e)
		case len(c.Holders) > 0 || c.AwaitsContent:
			begun = append(begun, e)
		default:
			large = append(large, e)
		}
	}
	few := max(min(v.Config.RepairMovesInMax/2, v.Config.MovesMax/placement.DesiredMax), 1) // half is for the last copies of earlier ones
	r.count = newCounter(r.Progress, "restoring", len(todo), sizeOf(todo))
	if small, err = r.supply(ctx, small); err != nil {
		return nil, err
	}
	for _, group := range []struct {
		width int
		todo  []*entry
	}{{uploadsMax, begun}, {uploadsMax, small}, {few, large}} {
		more, err := transfers{r.cluster, group.width, r.Wait, r.upload}.run(ctx, group.todo)
		if err != nil {
			return nil, err
		}
		failed = append(failed, more...)
	}
	return failed, nil
}

// upload stores the content that a chain names already. So the condition makes it impossible to
// replace what a client has written.
func (r *restorer) upload(ctx context.Context, e *entry, _ bool) error {
	opts := []client.CallOption{client.IfSHA256(e.SHA256)}
	if earlier := time.Duration(e.Size/copyRateMin) * time.Second; earlier > 0 {
		opts = append(opts, client.Within(min(r.Wait+earlier, nodeWaitMax))) // for budget that the last copies of other chains use
	}
	err := r.dir.upload(ctx, r.cluster, e, r.count, opts...)
	if isCode(err, api.StaleContent, api.StaleToken, api.UnknownChain) {
		// An earlier attempt has succeeded and the chain has an owner, or a client was faster.
		switch c, unknown := r.cluster.Chain(ctx, e.ID, client.At(api.Linearizable)); {
		case isCode(unknown, api.UnknownChain) || unknown == nil && (c.Content == nil || c.Content.SHA256 != e.SHA256):
			r.changed.Add(1)
			err = nil
		case unknown == nil && isLive(c):
			err = nil
		}
	}
	if err == nil {
		r.count.add(1, e.Size)
	}
	return err
}

func isLive(c *api.Chain) bool {
	return slices.ContainsFunc(c.Holders, func(h api.Holder) bool { return h.Live })
}

// upload stores the content of e in its chain. Its bytes count only while it runs.
func (d dir) upload(ctx context.Context, cluster *client.Client, e *entry, count *counter, opts ...client.CallOption) error {
	f, err := os.Open(d.content(e.SHA256))
	if err != nil {
		return err
	}
	defer f.Close()
	body := &uploadBody{count: count.reader(ctx, f), file: f}
	defer body.count.undo()
	put, err := cluster.PutContent(ctx, e.ID, body, e.Size, opts...)
	if err == nil && put.SHA256 != e.SHA256 {
		err = finalError{fmt.Errorf("%s has changed since it was verified, and chain %s has got wrong bytes: put it back with --chain from another copy", f.Name(), e.ID)}
	}
	return err
}

// uploadBody is a file whose bytes are counted. It can seek, so that the client retries.
type uploadBody struct {
	count *countingReader
	file  io.Seeker
}

// Read implements io.Reader.
func (b *uploadBody) Read(p []byte) (int, error) { return b.count.Read(p) }

// Seek implements io.Seeker.
func (b *uploadBody) Seek(offset int64, whence int) (int64, error) {
	b.count.undo()
	return b.file.Seek(offset, whence)
}
