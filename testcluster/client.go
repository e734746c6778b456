package testcluster

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"strings"

	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/transport"
)

// Client returns an API client that asks these nodes in this order, or all nodes if none is
// given. It calls from outside the cluster, so partitions do not affect it. It is closed
// when the test ends.
func (c *Cluster) Client(nodes ...int) *client.Client {
	c.t.Helper()
	if len(nodes) == 0 {
		nodes = c.Nodes()
	}
	addrs := make([]string, len(nodes))
	for k, i := range nodes {
		addrs[k] = c.URL(i)
	}
	api, err := client.New(addrs, client.WithHTTPClient(&http.Client{Transport: c.newHTTPTransport()}))
	if err != nil {
		c.t.Fatalf("testcluster: Client: %v", err)
	}
	return api
}

// URL returns the URL of node i's API, as needed for worker.Config.Servers.
func (c *Cluster) URL(i int) string {
	c.t.Helper()
	return "http://" + aliasIP(c.member(i).number) + httpPort
}

// newHTTPTransport returns a transport whose idle connections are closed when the cluster ends.
func (c *Cluster) newHTTPTransport() *http.Transport {
	tr := &http.Transport{DialContext: c.dial}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.transports = append(c.transports, tr)
	return tr
}

// dial connects to a node from the simulated host on which that node's test clients run.
func (c *Cluster) dial(ctx context.Context, _, addr string) (net.Conn, error) {
	return c.dialFrom(ctx, addr, func(m *member) transport.Network { return c.net.Host(m.clientHost, clientIP(m.number)) })
}

// dialFrom connects to the node at addr. The callback chooses the simulated host from which to dial.
func (c *Cluster) dialFrom(ctx context.Context, addr string, from func(*member) transport.Network) (net.Conn, error) {
	host, port, _ := strings.Cut(addr, ":")
	for _, m := range c.allMembers() {
		if host != aliasIP(m.number) && host != m.ip() {
			continue
		}
		conn, err := from(m).Dial(ctx, m.ip()+":"+port)
		if err != nil || !m.usesHTTPS.Load() {
			return conn, err
		}
		secured := tls.Client(conn, &tls.Config{InsecureSkipVerify: true}) // safe on a simulated network
		if err := secured.HandshakeContext(ctx); err != nil {
			conn.Close()
			return nil, err
		}
		return secured, nil
	}
	return nil, &net.AddrError{Err: "no node has that address", Addr: addr}
}
