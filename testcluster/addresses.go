package testcluster

import "fmt"

// addressesMax is the highest address number; see [Cluster.Address].
const addressesMax = 8 * hostsPerSubnet

// hostsPerSubnet is the number of addresses that differ only in their last byte.
const hostsPerSubnet = 254

// Address returns the number of node i's simulated IP address, or 0 if another node has taken that address.
// Addresses are numbered from 1, and at first node i has address i.
func (c *Cluster) Address(i int) int {
	c.t.Helper()
	return int(c.member(i).address.Load())
}

// RestartAt is like Restart, but the machine gets another IP address first, as from DHCP. The address is a
// number from 1 to 2,032. A node may take the address of a stopped node; Restart later gives the stopped
// node an unused address.
//
// The --join lists always have the addresses 1 to [Cluster.Len]. So the nodes find each other as long as
// some node is at a listed address, or at an address that the others remember. The test's clients use the
// new address automatically.
//
// With -race, a change of address may be reported as a data race inside hashicorp/raft v1.7.3, on a
// value that stays the same.
func (c *Cluster) RestartAt(i, address int) {
	c.t.Helper()
	c.journalf("RestartAt n%d: address %d", i, address)
	m := c.member(i)
	if m.running() {
		c.t.Fatalf("testcluster: RestartAt: node %s is still running: call Kill or Stop first", m.name)
	}
	if address < 1 || address > addressesMax {
		c.t.Fatalf("testcluster: RestartAt: address %d is not within 1..%d", address, addressesMax)
	}
	if other := c.memberAt(address); other != nil {
		if other.running() {
			c.t.Fatalf("testcluster: RestartAt: node %s is running at address %d", other.name, address)
		}
		other.address.Store(0)
		c.closeSockets(other)
	}
	c.setAddress(m, address)
	c.restart(m)
}

// setAddress gives the machine another address, which must be unused.
func (c *Cluster) setAddress(m *member, address int) {
	m.address.Store(int32(address))
	c.closeSockets(m)
	c.net.Move(m.name, nodeIP(address))
}

// closeSockets closes what the last process of a machine has left open.
func (c *Cluster) closeSockets(m *member) {
	c.net.Kill(m.name)
	c.net.Revive(m.name)
}

// memberAt returns the machine that has an address, or nil.
func (c *Cluster) memberAt(address int) *member {
	for _, m := range c.allMembers() {
		if int(m.address.Load()) == address {
			return m
		}
	}
	return nil
}

// unusedAddress returns the lowest address that no machine has.
func (c *Cluster) unusedAddress() int {
	address := 1
	for c.memberAt(address) != nil {
		address++
	}
	return address
}

// ip returns the machine's IP address. If another machine has taken that address, it returns a placeholder
// at which nothing listens.
func (m *member) ip() string { return nodeIP(int(m.address.Load())) }

// nodeIP converts an address number to an IP address.
func nodeIP(address int) string { return numberedIP(0, address) }

// clientIP returns the IP address from which test clients connect to node i.
func clientIP(i int) string { return numberedIP(1, i) }

// aliasIP returns a fixed IP address at which clients reach node i, even after the node's own address has
// changed.
func aliasIP(i int) string { return numberedIP(2, i) }

// numberedIP returns 10.0.subnet.number. After every 254 numbers, the third byte grows by 10, and the last
// byte starts again at 1.
func numberedIP(subnet, number int) string {
	full := max(number-1, 0) / hostsPerSubnet
	return fmt.Sprintf("10.0.%d.%d", subnet+10*full, number-full*hostsPerSubnet)
}
