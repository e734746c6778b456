package cluster

import (
	"testing"
	"time"
)

// Five nodes, three of them in one zone, must take writes without any one zone, also after the others
// have been lost and have come back. All five bootstrap the cluster, so all begin with a vote.
func TestLossOfAnyZoneIsSurvived(t *testing.T) {
	inBubble(t, func(_ *testing.T, w *world) {
		const zones = "abcaa"
		start := func(zone rune) (started []*member) {
			for i, z := range zones {
				if z == zone {
					started = append(started, w.start(i+1, 5, func(c *Config) {
						c.Zone = string(zone)
						c.Join = append(c.Join, "10.0.0.4:7400", "10.0.0.5:7400")
					}))
				}
			}
			return started
		}
		members := map[rune][]*member{'a': start('a'), 'b': start('b'), 'c': start('c')}
		for _, zone := range "acba" {
			w.settle(5)
			advance(20 * time.Second)
			for _, m := range members[zone] {
				m.kill()
			}
			w.write("after")
			advance(30 * time.Second)
			start(zone)
		}
	})
}
