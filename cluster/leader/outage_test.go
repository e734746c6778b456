package leader

import (
	"testing"
	"time"
)

// A probe that has waited in a suspended process must not hide the silence before it.
func TestLateProbeIsNoContact(t *testing.T) {
	for want, seconds := range map[int64][]int64{2: {1, 2, 60}, 64: {1, 2, 60, 62, 64}} {
		var c leaderContacts
		for _, s := range seconds {
			c.recordProbe(5, time.Unix(s, 0))
		}
		c.recordProbe(6, time.Unix(65, 0))
		if got := c.lastBeforeTerm(6).Unix(); got != want {
			t.Errorf("probes at %v: the last contact is at %d, want %d", seconds, got, want)
		}
	}
}
