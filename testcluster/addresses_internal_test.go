package testcluster

import (
	"net/netip"
	"testing"
)

// Every machine of the largest cluster must have valid addresses of its own.
func TestAddressesOfLargestCluster(t *testing.T) {
	seen := map[string]bool{}
	for i := 1; i <= max(nodesMax, addressesMax); i++ {
		for _, ip := range []string{nodeIP(i), clientIP(i), aliasIP(i)} {
			if _, err := netip.ParseAddr(ip); err != nil || seen[ip] {
				t.Fatalf("the address %s of node %d is invalid or taken", ip, i)
			}
			seen[ip] = true
		}
	}
}
