package digest

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// slowReplica returns a replica whose digests take a second longer, as those of a large state do,
// and a function that applies an entry.
func slowReplica(t *testing.T) (r *stateHasher, apply func()) {
	m := fsm.New()
	r = &stateHasher{view: m.View, hashView: func(v *fsm.View) (string, error) {
		time.Sleep(time.Second)
		return hexDigest(v)
	}}
	return r, func() {
		index := m.View().Index + 1
		data, err := fsm.EncodeBatch(fsm.Batch{Now: placement.Time(index) * placement.Time(time.Second)})
		if err == nil {
			r.beforeApply()
			_, err = m.Apply(index, 1, data)
		}
		if err != nil {
			t.Error(err)
		}
	}
}

// Entries that are applied before and while a digest is computed must neither wait nor change it.
func TestApplyGoesOnDuringADigest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, apply := slowReplica(t)
		r.keepView(placement.Time(2 * time.Second))
		apply()
		apply()
		want, _ := hexDigest(r.view())
		apply()
		time.AfterFunc(time.Second/2, apply)
		a, err := r.digestAt(t.Context(), 2)
		if err != nil || a.Digest != want || r.view().Index != 4 {
			t.Errorf("got %+v, %v, at index %d; want digest %s at index 4", a, err, r.view().Index, want)
		}
		if a, _ := r.digestAt(t.Context(), 2); a.Digest != "" {
			t.Error("the view is still kept after its digest")
		}
	})
}

// A view that no leader asks for must be released.
func TestKeptViewExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, apply := slowReplica(t)
		r.keepView(placement.Time(time.Second))
		apply()
		apply()
		_, before := r.currentAndKeptViews()
		time.Sleep(keptViewTTL + time.Second)
		if _, after := r.currentAndKeptViews(); before == nil || after != nil {
			t.Errorf("kept at first: %t, later: %t", before != nil, after != nil)
		}
	})
}

// Over a day, digests of a second must take at most 1% of the time, and next to none without writes.
func TestShareOfTheProcessor(t *testing.T) {
	for writes, want := range map[bool][2]float64{true: {800, 864}, false: {2, 9}} {
		synctest.Test(t, func(t *testing.T) {
			r, apply := slowReplica(t)
			var spent time.Duration
			for began := time.Now(); time.Since(began) < 24*time.Hour; {
				if writes {
					apply()
				}
				a, _ := r.digestAt(t.Context(), r.view().Index)
				spent += a.Took
				time.Sleep(pauseAfter(a.Took))
			}
			if spent.Seconds() < want[0] || spent.Seconds() > want[1] {
				t.Errorf("with writes %t: digests took %v, want %v to %v s", writes, spent, want[0], want[1])
			}
		})
	}
}
