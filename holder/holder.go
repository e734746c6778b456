package holder

import (
	"cmp"
	"context"
	"errors"

	"github.com/holdfast-cluster/holdfast/placement"
)

// ErrNoSpace is wrapped by errors that say that the disk reserve is reached. Such a failure
// is reported at once, because trying again does not help.
var ErrNoSpace = errors.New(string(placement.NoSpace))

// Runner creates and removes the local copies of chains whose data does not change. A move calls Pull
// once, and then drops the old copy, so it loses what was written there meanwhile. For data that
// changes, use an [Adapter]. Without local data, [Own] is enough.
//
// Calls for one chain are serial;
// different chains may be worked on at the same time. A Runner may also be a [Lister], a
// [Prover] and a [Watcher].
type Runner interface {
	// Pull creates a complete local copy under the assignment's epoch. It is idempotent,
	// and may resume what an earlier call left.
	//
	// If the same content is already here under another epoch, or as a foreign copy, Pull
	// uses it, and needs no sources. Without a content hash, only the copy that Adopt
	// refers to counts as the same.
	//
	// When Pull returns nil, the copy is durable, and Held lists it as not foreign. Pull
	// returns soon after ctx ends.
	Pull(ctx context.Context, a Assignment) error
	// Drop removes exactly the copy that Held listed as c. A copy that has been stored
	// again since, or that has another epoch, stays. If there is no such copy, Drop returns
	// nil.
	Drop(ctx context.Context, c Copy) error
	// Held lists the copies that are really on disk. It is called at start, every minute
	// and, unless the Runner is a [Lister], after each pull and drop. An error means that
	// the copies are unknown, not that the node has no copies.
	Held(ctx context.Context) ([]Copy, error)
}

// Lister is a [Runner] that can list the copies of one chain. With many copies, the loop is
// much faster with a Lister.
type Lister interface {
	Runner
	// HeldOf is like Held, for one chain.
	HeldOf(ctx context.Context, chain placement.ChainID) ([]Copy, error)
}

// Watcher is a [Runner] that notices when it loses a copy. The loss is then reported at once,
// instead of after the next regular call of Held.
type Watcher interface {
	Runner
	// Lost returns a channel that receives a value after Held has stopped listing a copy that
	// was not dropped. It is called once.
	Lost() <-chan struct{}
}

// ErrWrongBytes is wrapped by the error of [Prover.Prove] if the successor answered and
// does not have the bytes.
var ErrWrongBytes = errors.New("the successor does not have the same bytes")

// Prover is a [Runner] that can compare its bytes with those on another node. If only one
// other live copy is left, the loop calls Prove before it drops a copy, because the other
// one may exist only in reports. It does so only for a content with a hash. Copies without
// one, and those of a Runner that is no Prover, are dropped without this check.
type Prover interface {
	Runner
	// Prove returns nil if successor has proved that it has the bytes of c, by reading them
	// from its disk during the call. It also returns nil if the local bytes of c are
	// damaged, since then there is nothing to keep. An error that wraps ErrWrongBytes means
	// that successor does not have the bytes. After any other error, the loop asks again
	// later. Prove returns soon after ctx ends.
	Prove(ctx context.Context, c Copy, successor placement.Source) error
}

// Assignment is a copy that a [Runner] has to create.
type Assignment struct {
	placement.Task
	// Progress reports how many bytes have been copied, and how many there are in total.
	// The Runner may call it as often as it likes, from any goroutine. nil = not needed.
	Progress func(doneBytes, totalBytes int64)
}

// Copy is one version of a chain's content, held under one epoch. A node may have several
// copies of a chain, such as an older version beside a newer one.
type Copy struct {
	Chain     placement.ChainID
	Epoch     placement.Epoch
	SHA256    string // lower-case hex, "" = no content
	SizeBytes int64  // without content it may change: the cluster follows each regular listing
	// Staged marks bytes that a client's PUT stored here. They may still be committed as
	// the successor of content version Base, so they are not superseded until the chain has
	// moved past Base (docs/internals/rules.md#s3).
	Staged bool
	Base   placement.Revision // 0 = to be the chain's first content
	// Version is the content version that a pull has copied, for a recovery to tell the newest copy
	// by (docs/internals/rules.md#s30). 0 = not known.
	Version placement.Revision
	// Foreign marks a copy that this cluster did not make. It is dropped only when a
	// discard names it, never because it is superseded (docs/internals/rules.md#s1). A copy with
	// epoch 0 is foreign, too.
	Foreign bool
	// Origin is the id of the cluster that made a foreign copy. "" = not known. Only the built-in store
	// records it.
	Origin string
}

func (c Copy) foreign() bool { return c.Foreign || c.Epoch == 0 }

func compareCopies(a, b Copy) int {
	return cmp.Or(cmp.Compare(a.Chain, b.Chain), cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.SHA256, b.SHA256))
}

// State provides the node's tasks.
type State interface {
	// Tasks blocks until the view is newer than index after and something in it has changed
	// for this node, or until ctx ends. With after = 0, it returns the current view at
	// once.
	Tasks(ctx context.Context, after uint64) (placement.Tasks, error)
}

// Reports sends the node's reports to the cluster. After an error, the report may or may
// not have been applied. The consequences of a report, such as adopted copies and discards,
// arrive as new tasks.
type Reports interface {
	Report(ctx context.Context, r placement.Report) error
}
