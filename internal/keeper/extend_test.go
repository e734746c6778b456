package keeper

import (
	"testing"
	"time"
)

// R11: an extension lets one call outlast the lease, and nothing revives it after a gap.
func TestExtend(t *testing.T) {
	inBubble(t, 0, func(r *rig) {
		other := Grant{Chain: "other", Token: 2}
		r.tell(4*time.Second, grant(1), other)
		r.Extend("c", 1, 7*time.Second)
		r.Extend("other", 1, time.Minute) // not its token
		if took := r.lasts(2); took != 4*time.Second {
			t.Errorf("the other call has lasted %v", took)
		}
		r.gaveBack(Release{Chain: "other", Token: 2, Lapsed: true})
		r.Extend("c", 1, 9*time.Second)
		if until := r.Promise("c", 1, Forever); until != 9*time.Second {
			t.Errorf("the promise lasts until %v", until)
		}
		if took := r.lasts(1); took != 5*time.Second {
			t.Errorf("the extended call has lasted another %v", took)
		}
		r.gaveBack(lapsed(1))
	})
	inBubble(t, 0, func(r *rig) {
		r.tell(4*time.Second, grant(1))
		r.slept.Store(int64(5 * time.Second)) // no timer has fired yet
		r.Extend("c", 1, time.Minute)
		if _, owned := r.Owned("c"); owned {
			t.Error("an extension has revived the call")
		}
	})
}
