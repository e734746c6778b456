package transport

import (
	"context"
	"encoding/hex"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"
)

// Limits of HTTP over the node port.
const (
	httpIdlePerHost    = 256 // one per concurrent forwarded request
	httpIdleMax        = 512
	httpIdleTimeout    = callerIdleTimeout // short, because a firewall may drop an idle stream without a reset
	httpHeaderBytesMax = 64 << 10
)

type nodeContextKey struct{}

// ForNode returns a context for requests that a [NodeTransport] must send to the node with
// the given id, and to no other.
func ForNode(ctx context.Context, node string) context.Context {
	return context.WithValue(ctx, nodeContextKey{}, node)
}

// NodeTransport sends HTTP/1.1 requests to the node port in their URL, such as http://10.0.0.1:7400/path. It
// pools connections by [Target], so a request for one instance never reuses a connection to another.
type NodeTransport struct {
	httpTransport   *http.Transport
	resolveInstance func(node, addr string) string
}

// NodeTransport returns an HTTP transport whose connections are streams of the given kind.
//
// For each request, the callback gets the node id from [ForNode] (or "") and the address, and returns the
// instance to dial. If it returns "", a request made with ForNode fails, and any other request goes to
// whichever node answers.
//
// The caller must call CloseIdleConnections when done. Closing the Mux closes all connections.
func (m *Mux) NodeTransport(kind Kind, instance func(node, addr string) string) *NodeTransport {
	return &NodeTransport{resolveInstance: instance, httpTransport: m.httpTransport(kind, targetOfHost)}
}

// RoundTrip implements http.RoundTripper.
func (t *NodeTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	node, named := req.Context().Value(nodeContextKey{}).(string)
	out, url := *req, *req.URL
	if out.Host == "" {
		out.Host = url.Host
	}
	to := Target{Instance: t.resolveInstance(node, url.Host), Address: url.Host}
	to.anyInstance = !named && to.Instance == ""
	url.Host = hostOfTarget(to)
	out.URL = &url
	resp, err := t.httpTransport.RoundTrip(&out)
	if err == nil {
		resp.Request = req
	}
	return resp, err
}

// CloseIdleConnections closes the streams that are kept for later requests.
func (t *NodeTransport) CloseIdleConnections() { t.httpTransport.CloseIdleConnections() }

// hostOfTarget encodes a target as a made-up host and port, because net/http pools connections by host and
// port.
func hostOfTarget(t Target) string {
	return fmt.Sprintf("%x.%x.%t:1", t.Instance, t.Address, t.anyInstance)
}

// targetOfHost reverses hostOfTarget.
func targetOfHost(host string) Target {
	parts := strings.Split(host, ".")
	instance, _ := hex.DecodeString(parts[0])
	address, _ := hex.DecodeString(parts[1])
	return Target{Instance: string(instance), Address: string(address), anyInstance: parts[2] == "true:1"}
}

// HTTPTransport is like [Mux.NodeTransport], but its requests go to whichever node answers at
// the address in the URL.
func (m *Mux) HTTPTransport(kind Kind) *http.Transport { return m.httpTransport(kind, Anyone) }

func (m *Mux) httpTransport(kind Kind, target func(host string) Target) *http.Transport {
	return &http.Transport{
		DialContext: func(ctx context.Context, _, host string) (net.Conn, error) {
			return m.DialTarget(ctx, kind, target(host))
		},
		DisableCompression:     true,
		MaxIdleConns:           httpIdleMax,
		MaxIdleConnsPerHost:    httpIdlePerHost,
		IdleConnTimeout:        httpIdleTimeout,
		ExpectContinueTimeout:  time.Second,
		MaxResponseHeaderBytes: httpHeaderBytesMax,
	}
}
