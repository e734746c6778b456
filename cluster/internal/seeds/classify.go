package seeds

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"syscall"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/transport"
)

const identifyTimeout = time.Second

// Alerts of TLS (RFC 8446, section 6).
const (
	alertExpired      tls.AlertError = 45
	alertUnknownCA    tls.AlertError = 48
	alertCertRequired tls.AlertError = 116 // a client sends no certificate from a CA that the server does not list
)

// OfRefusal classifies an error with which a peer has refused this node. It returns false for any other error.
func OfRefusal(err error) (Result, bool) {
	if refused, ok := errors.AsType[*rpc.RefusedError](rpc.DecodeError(err)); ok {
		code := Code(refused.Code)
		if code == KeyMissing || code == KeyUnexpected || code == KeyDiffers {
			return Result{Code: code}, true
		}
		return Result{NotAdmitted, refused.Detail}, true
	}
	refused, ok := errors.AsType[*transport.Refused](err)
	if !ok {
		return Result{}, false
	}
	switch refused.Code {
	case transport.CodeWrongClusterName, transport.CodeWrongClusterID:
		return Result{OtherCluster, refused.Detail}, true
	case transport.CodeDuplicateInstance:
		return Result{SameDirectory, refused.Detail}, true
	case transport.CodeKindRefused, transport.CodeOverloaded:
		return Result{NoAnswer, refused.Detail}, true
	}
	return Result{NotAdmitted, refused.Detail}, true
}

// OfFailure explains a failed call to addr. It may connect again, for at most a second. ownTLS says
// whether this node uses TLS.
func OfFailure(ctx context.Context, network transport.Network, addr string, ownTLS bool, err error) Result {
	if result, ok := OfRefusal(err); ok {
		return result
	}
	if errors.Is(err, syscall.ECONNREFUSED) {
		return Result{Code: Refused}
	}
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "dial" {
		return Result{NoAnswer, op.Err.Error()}
	}
	ctx, cancel := context.WithTimeout(ctx, identifyTimeout)
	defer cancel()
	protocol := transport.Identify(ctx, network, addr, err)
	switch {
	case protocol == transport.ProtocolHTTP:
		return Result{Code: HTTPPort}
	case protocol == transport.ProtocolOther:
		return Result{Code: OtherProgram}
	case protocol == transport.ProtocolNode && ownTLS:
		return Result{Code: TLSUnexpected}
	case protocol == transport.ProtocolNodeTLS && !ownTLS:
		return Result{Code: TLSMissing}
	case transport.CertificateRejected(err):
		return classifyCertificateError(err)
	case errors.Is(err, context.DeadlineExceeded):
		return Result{NoAnswer, "timed out"}
	}
	return Result{NoAnswer, err.Error()}
}

// classifyCertificateError explains why one end has rejected the certificate of the other.
func classifyCertificateError(err error) Result {
	if name, ok := errors.AsType[x509.HostnameError](err); ok {
		return Result{OtherCluster, "its certificate lacks the name " + name.Host}
	}
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return Result{OtherCA, "this node does not trust the seed's certificate"}
	}
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok && invalid.Reason == x509.Expired {
		return Result{Expired, "the seed's certificate or its CA: " + invalid.Detail}
	}
	if op, ok := errors.AsType[*net.OpError](err); ok {
		switch op.Err.Error() { // crypto/tls does not export the type of a received alert
		case alertExpired.Error():
			return Result{Expired, "this node's certificate or its CA"}
		case alertUnknownCA.Error(), alertCertRequired.Error():
			return Result{OtherCA, "the seed does not trust this node's certificate"}
		}
	}
	return Result{Rejected, err.Error()}
}
