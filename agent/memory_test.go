package agent

import (
	"fmt"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/placement"
)

// A node announces what its process may really use, whatever memory_bytes an operator claims, and limits the
// bodies of requests by it.
func TestMemoryLimit(t *testing.T) {
	const gib = 1 << 30
	for _, c := range []struct{ announced, measured, goLimit, want int64 }{
		{gib, gib, 0, gib},
		{gib, gib, 2 * gib, gib},
		{8 * gib, 8 * gib, gib, gib},
		{64 * gib, gib, 0, gib},
		{16, gib, 0, gib},
	} {
		all := map[string]any{placement.CapabilityMemoryBytes: float64(c.announced)}
		addMemoryLimit(all, float64(c.measured), c.goLimit)
		list, err := placement.CapabilitiesOf(all)
		if err != nil || list.MemoryBytes() != c.want || requestLimits(list).BodyBytes != 64<<20 || (len(all) == 1) != (c.announced == c.want) {
			t.Errorf("%+v: %v, %v", c, all, err)
		}
	}
}

// A cluster that this build founds refuses chains at a fifth of its smallest server's memory, without any setting.
func TestNewClusterEnforcesItsQuota(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		n := w.start(1, func(c *Config) {
			c.BootstrapExpect, c.Join, c.Capabilities = 1, nil, map[string]any{placement.CapabilityMemoryBytes: 20480.0}
		})
		<-n.Ready()
		for i := range 4 {
			_, err := w.client("n1").PutChain(t.Context(), fmt.Sprint("c", i), api.Spec{})
			if i < 3 && err != nil || i == 3 && !is(err, api.QuotaExceeded) {
				t.Errorf("chain %d: %v", i, err)
			}
		}
	})
}
