package hostnames

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/holdfast-cluster/holdfast/internal/sys/resolve"
)

// During an outage, a round must retry one name. The first round after the outage must end its report.
func TestFailedNamesAreRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		outage := errors.New("no name server")
		lookups := 0
		n := &Network{cache: resolve.New(func(context.Context, string) ([]string, error) {
			lookups++
			return []string{"10.0.0.1"}, outage
		})}
		defer n.Close()
		var peers []string
		for i := range 100 {
			peers = append(peers, fmt.Sprintf("n%d:7400", i))
			n.Resolve(t.Context(), peers[i])
		}
		w := &nameMonitor{Config: Config{Peers: func() []string { return peers }}, network: n}
		lookups = 0
		w.retryPeerLookups(t.Context())
		if why := w.describeUnresolvedPeers(); lookups != 1 || why == "" {
			t.Errorf("during the outage: %d lookups, and the report %q", lookups, why)
		}
		outage = nil
		w.retryPeerLookups(t.Context())
		if why := w.describeUnresolvedPeers(); why != "" {
			t.Errorf("after the outage: %s", why)
		}
	})
}
