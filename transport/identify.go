package transport

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"time"
)

// Protocol is what a port speaks.
type Protocol int

// The results of [Identify].
const (
	ProtocolUnknown Protocol = iota // the port gives no answer
	ProtocolNode                    // a node port without TLS
	ProtocolNodeTLS                 // a node port with TLS
	ProtocolHTTP                    // HTTP or HTTPS
	ProtocolOther
)

// Identify finds out which protocol the port at addr speaks, after a stream to it has failed. The last
// argument is that stream's error. The error alone seldom tells: given a node's handshake, an HTTP server
// waits for the end of the line, and a TLS server hangs up. So Identify sends an HTTP request, which HTTPS
// servers also answer, and then a TLS hello.
func Identify(ctx context.Context, network Network, addr string, cause error) Protocol {
	var answer []byte
	withConn(ctx, network, addr, func(conn net.Conn) {
		_, _ = io.WriteString(conn, "GET /livez HTTP/1.0\r\n\r\n") // only the answer matters
		answer, _ = io.ReadAll(io.LimitReader(conn, handshakeBodyMax))
	})
	switch {
	case bytes.Equal(answer, wrongPortResponse()):
		return ProtocolNode
	case bytes.HasPrefix(answer, []byte("HTTP/")):
		return ProtocolHTTP
	case len(answer) > 0, errors.Is(cause, errBadMagic):
		return ProtocolOther
	}
	withConn(ctx, network, addr, func(conn net.Conn) {
		// No CA is trusted, so the handshake fails with an error that contains the server's certificate.
		config := &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: x509.NewCertPool(), ServerName: "holdfast"}
		cause = tls.Client(conn, config).HandshakeContext(ctx)
	})
	certErr, ok := errors.AsType[*tls.CertificateVerificationError](cause)
	switch {
	case !ok || len(certErr.UnverifiedCertificates) == 0:
		return ProtocolUnknown
	case slices.ContainsFunc(certErr.UnverifiedCertificates[0].DNSNames, isNodeName):
		return ProtocolNodeTLS
	}
	return ProtocolOther
}

// isNodeName reports whether a DNS name from a certificate has the form that nodes use: node.CLUSTER.holdfast.
func isNodeName(name string) bool {
	return strings.HasPrefix(name, "node.") && strings.HasSuffix(name, ".holdfast")
}

// withConn dials addr and passes the connection to the callback. I/O on the connection fails once ctx ends. If
// the dial fails, withConn does nothing.
func withConn(ctx context.Context, network Network, addr string, use func(net.Conn)) {
	conn, err := network.Dial(ctx, addr)
	if err != nil {
		return
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.SetDeadline(time.Unix(1, 0)) })()
	use(conn)
}
