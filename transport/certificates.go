package transport

import (
	"crypto/tls"
	"errors"
	"net"
)

// CertificateRejected reports whether a stream failed because one end did not accept the certificate of
// the other.
func CertificateRejected(err error) bool {
	if _, here := errors.AsType[*tls.CertificateVerificationError](err); here {
		return true
	}
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "remote error" // the peer sent a TLS alert
}

// Rejections counts the streams, dialed or accepted, that have failed because a TLS certificate was
// rejected.
func (m *Mux) Rejections() uint64 { return m.certRejections.Load() }

func (m *Mux) countCertRejection(err error) {
	if CertificateRejected(err) {
		m.certRejections.Add(1)
	}
}

// CloseAllStreams closes the open streams of all kinds, so that the next ones need a handshake.
func (m *Mux) CloseAllStreams() { m.closeStreams(func(streamInfo) bool { return true }) }
