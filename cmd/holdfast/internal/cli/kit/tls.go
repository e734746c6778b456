package kit

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/sys/secure"
	"github.com/holdfast-cluster/holdfast/internal/sys/trust"
)

// CAVariable is the environment variable for --ca.
const CAVariable = "HOLDFAST_CACERT"

// Dialer returns the dialer of a client. It trusts the authorities in a file, or those of the system if ca is empty.
func (p *Program) Dialer(ca string) (*trust.Dialer, error) {
	warn := func(text string) { fmt.Fprintln(p.Stderr, "Warning: "+text) }
	return trust.NewDialer(&tls.Config{MinVersion: tls.VersionTLS13}, ca, warn)
}

// AdviseTLS returns what to do about a TLS error of a client, or "".
func AdviseTLS(err error) string {
	var host x509.HostnameError
	var invalid x509.CertificateInvalidError
	var unknown x509.UnknownAuthorityError
	link, untimely := secure.Untimely(err)
	switch {
	case untimely && link.Check(time.Now()) != nil:
		whose := "the node cannot be trusted"
		if link.Role == secure.Authority {
			whose = "the file of --ca or " + CAVariable + " is of no use"
		}
		return fmt.Sprintf("%s: %v", whose, link.Check(time.Now()))
	case errors.As(err, &host):
		return fmt.Sprintf("the node's certificate is not valid for %s: use another name or address in --addr, or change its hosts with: holdfast tls renew --host", host.Host)
	case errors.As(err, &invalid):
		return fmt.Sprintf("the node's certificate is invalid: %v", invalid)
	case errors.As(err, &unknown):
		return "the node's certificate has an unknown authority: name the cluster's (ca.pem) with --ca or " + CAVariable
	case errors.Is(err, http.ErrSchemeMismatch):
		return "the node does not use TLS: write its address as http://…"
	}
	return ""
}
