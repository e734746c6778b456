package testcluster

import "net/http"

// Transport lets a test send any request to a node.
func (c *Cluster) Transport() http.RoundTripper { return c.transport() }
