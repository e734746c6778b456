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
	// keptViewTTL is how long a server retains a view if the leader never asks for its digest. The time is
	// limited because, under many writes, an old view takes as much memory as the current state.
	keptViewTTL = 20 * time.Second
	// catchUpTimeout is how long a server waits for the entries that it lacks.
	catchUpTimeout = 5 * time.Second
	// rehashPauseFactor limits how often an unchanged state is hashed again, which detects faulty memory. A
	// digest is cached for this many times as long as it took to compute.
	rehashPauseFactor = 10_000
)

// stateHasher provides the digests of this node's state.
type stateHasher struct {
	view     func() *fsm.View
	hashView func(*fsm.View) (string, error)

	mu       sync.Mutex     // Apply takes it, so it is never held for long
	keepUpTo placement.Time // Never = keep nothing
	keptView *fsm.View
	expiry   *time.Timer

	hashMu     sync.Mutex // held while a digest is computed
	lastDigest cachedDigest
}

// cachedDigest is the last digest that was computed.
type cachedDigest struct {
	viewID  <-chan struct{} // the view's Next channel, which identifies the view without retaining it
	digest  string
	expires time.Time
}

func hexDigest(v *fsm.View) (string, error) {
	sum, err := v.Digest()
	return hex.EncodeToString(sum[:]), err
}

// keepView starts to retain the last view whose cluster time is not after the given time. Passing
// [placement.Never] releases the view.
func (r *stateHasher) keepView(until placement.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.expiry != nil {
		r.expiry.Stop()
	}
	r.keepUpTo, r.keptView = until, nil
	if until != placement.Never {
		r.expiry = time.AfterFunc(keptViewTTL, func() { r.keepView(placement.Never) })
	}
}

func (r *stateHasher) beforeApply() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if v := r.view(); r.keepUpTo != placement.Never && v.Now <= r.keepUpTo {
		r.keptView = v
	}
}

// currentAndKeptViews returns the current view, and the last view whose cluster time is at most r.keepUpTo,
// which may be nil.
func (r *stateHasher) currentAndKeptViews() (present, kept *fsm.View) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if present = r.view(); present.Now <= r.keepUpTo {
		return present, present
	}
	return present, r.keptView
}

// digestAt returns the digest of the state at an index, and releases the kept view.
func (r *stateHasher) digestAt(ctx context.Context, index uint64) (SumAnswer, error) {
	r.awaitView(ctx, catchUpTimeout, func(v *fsm.View) bool { return v.Index >= index })
	present, v := r.currentAndKeptViews()
	r.keepView(placement.Never)
	a := SumAnswer{Applied: present.Index, Format: fsm.DigestFormat}
	if present.Index == index {
		v = present
	}
	if v == nil || v.Index != index {
		return a, nil
	}
	r.hashMu.Lock()
	defer r.hashMu.Unlock()
	if began := time.Now(); r.lastDigest.viewID != v.Next() || !began.Before(r.lastDigest.expires) {
		digest, err := r.hashView(v)
		if err != nil {
			return a, err
		}
		a.Took = time.Since(began)
		r.lastDigest = cachedDigest{v.Next(), digest, began.Add(rehashPauseFactor * min(a.Took, time.Minute))}
	}
	a.Digest = r.lastDigest.digest
	return a, nil
}

// awaitView waits until ok returns true for the current view, the timeout passes, or ctx ends.
func (r *stateHasher) awaitView(ctx context.Context, timeout time.Duration, ok func(*fsm.View) bool) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for v := r.view(); !ok(v) && ctx.Err() == nil; v = r.view() {
		select {
		case <-v.Next():
		case <-ctx.Done():
		}
	}
}
