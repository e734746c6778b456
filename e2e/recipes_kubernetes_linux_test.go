//go:build e2e

package e2e

import (
	"testing"
)

// The servers' manifest also works as it is, without TLS and tokens.
func TestRecipesWithoutTLS(t *testing.T) {
	t.Parallel()
	o := newOperator(t)
	o.write("applied.yaml", podNames.Replace(serversManifest.read(t)))
	o.startServers(nil)
	o.stopServer(nil)
}
