package digest

import (
	"context"
	"encoding/hex"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

const (
	// keepMax is how long a view is kept for a leader that does not ask for it. Under many writes,
	// an old view takes as much memory as the state.
	keepMax = 20 * time.Second
	// catchUpMax is how long a server waits for the entries that it lacks.
	catchUpMax = 5 * time.Second
	// A state that has not changed is hashed again, because memory can fail, but for at most
	// 1/idleShare of the time.
	idleShare = 10_000
)

// replica provides the digests of this node's state.
type replica struct {
	view   func() *fsm.View
	digest func(*fsm.View) (string, error)

	mu     sync.Mutex     // Apply takes it, so it is never held for long
	until  placement.Time // Never = keep nothing
	kept   *fsm.View
	expiry *time.Timer

	hashing sync.Mutex // held while a digest is computed
	last    cachedDigest
}

// cachedDigest is the last digest that was computed.
type cachedDigest struct {
	view    <-chan struct{} // the view's Next channel, which identifies the view without retaining it
	digest  string
	expires time.Time
}

func hexDigest(v *fsm.View) (string, error) {
	sum, err := v.Digest()
	return hex.EncodeToString(sum[:]), err
}

// keep makes the replica keep its last view with a cluster time up to until. Passing [placement.Never]
// releases the view.
func (r *replica) keep(until placement.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.expiry != nil {
		r.expiry.Stop()
	}
	r.until, r.kept = until, nil
	if until != placement.Never {
		r.expiry = time.AfterFunc(keepMax, func() { r.keep(placement.Never) })
	}
}

func (r *replica) beforeApply() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if v := r.view(); r.until != placement.Never && v.Now <= r.until {
		r.kept = v
	}
}

// views returns the current view, and the last view whose cluster time is at most r.until, which may be nil.
func (r *replica) views() (present, kept *fsm.View) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if present = r.view(); present.Now <= r.until {
		return present, present
	}
	return present, r.kept
}

// sum returns the digest of the state at an index, and releases the kept view.
func (r *replica) sum(ctx context.Context, index uint64) (SumAnswer, error) {
	r.await(ctx, catchUpMax, func(v *fsm.View) bool { return v.Index >= index })
	present, v := r.views()
	r.keep(placement.Never)
	a := SumAnswer{Applied: present.Index, Format: fsm.DigestFormat}
	if present.Index == index {
		v = present
	}
	if v == nil || v.Index != index {
		return a, nil
	}
	r.hashing.Lock()
	defer r.hashing.Unlock()
	if began := time.Now(); r.last.view != v.Next() || !began.Before(r.last.expires) {
		digest, err := r.digest(v)
		if err != nil {
			return a, err
		}
		a.Took = time.Since(began)
		r.last = cachedDigest{v.Next(), digest, began.Add(idleShare * min(a.Took, time.Minute))}
	}
	a.Digest = r.last.digest
	return a, nil
}

// await waits until ok returns true for the current view, the timeout passes, or ctx ends.
func (r *replica) await(ctx context.Context, timeout time.Duration, ok func(*fsm.View) bool) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for v := r.view(); !ok(v) && ctx.Err() == nil; v = r.view() {
		select {
		case <-v.Next():
		case <-ctx.Done():
		}
	}
}
