package secure

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"
)

// Role is the place of a certificate in its chain.
type Role string

// Roles.
const (
	Leaf         Role = "leaf"
	Intermediate Role = "intermediate"
	Authority    Role = "authority"
)

// Link is one certificate of a chain.
type Link struct {
	Role        Role
	Name        string // common name of its subject
	File        string // "" if it comes from a peer
	From, Until time.Time
}

func linkOf(cert *x509.Certificate, role Role, file string) Link {
	return Link{Role: role, Name: cert.Subject.CommonName, File: file, From: cert.NotBefore, Until: cert.NotAfter}
}

// String names the certificate, as the subject of a sentence.
func (l Link) String() string {
	what := "the certificate"
	switch l.Role {
	case Intermediate:
		what = "the intermediate certificate"
	case Authority:
		what = "the authority"
	case Leaf:
	}
	if l.Name != "" {
		what += fmt.Sprintf(" %q", l.Name)
	}
	if l.File != "" {
		what += " in " + l.File
	}
	return what
}

// Remedy says how to replace the certificate.
func (l Link) Remedy() string {
	switch l.Role {
	case Authority:
		return `all nodes and clients need a new one, see "holdfast tls renew --authority"`
	case Intermediate:
		return "get a new one from its issuer"
	default:
		return `replace it, see "holdfast tls renew"`
	}
}

// Check returns an error if the certificate is not valid at that time. The text does not depend on it.
func (l Link) Check(now time.Time) error {
	switch {
	case now.After(l.Until):
		return fmt.Errorf("%v expired at %s: %s", l, Stamp(l.Until), l.Remedy())
	case now.Before(l.From):
		return fmt.Errorf("%v is not valid before %s: check the clocks", l, Stamp(l.From))
	}
	return nil
}

// Stamp formats a time of a certificate.
func Stamp(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05 UTC") }

// Chain is a certificate, followed by those on which it depends.
type Chain []Link

// First returns the certificate that expires first. Of several, that is the highest.
func (c Chain) First() Link {
	first := c[0]
	for _, l := range c[1:] {
		if !l.Until.After(first.Until) {
			first = l
		}
	}
	return first
}

// Check returns an error for the highest certificate that is not valid at that time.
func (c Chain) Check(now time.Time) error {
	for _, l := range slices.Backward(c) {
		if err := l.Check(now); err != nil {
			return err
		}
	}
	return nil
}

// longestLived returns the one of some verified chains that expires last. There are several while an
// authority is being renewed.
func longestLived(verified [][]*x509.Certificate, paths Paths) Chain {
	var best Chain
	for _, certs := range verified {
		chain := presented(certs, paths.Cert)
		if last := len(certs) - 1; last > 0 {
			chain[last] = linkOf(certs[last], Authority, paths.CA)
		}
		if best == nil || chain.First().Until.After(best.First().Until) {
			best = chain
		}
	}
	return best
}

// presented returns the chain of a leaf and the intermediate certificates that follow it in a file.
func presented(certs []*x509.Certificate, file string) Chain {
	chain := Chain{linkOf(certs[0], Leaf, file)}
	for _, cert := range certs[1:] {
		chain = append(chain, linkOf(cert, Intermediate, file))
	}
	return chain
}

// PeerUntil returns when the chain of the other end of a connection expires.
func PeerUntil(conn *tls.Conn) (until time.Time, ok bool) {
	chain := longestLived(conn.ConnectionState().VerifiedChains, Paths{})
	if chain == nil {
		return time.Time{}, false
	}
	return chain.First().Until, true
}

// Untimely returns the certificate for which a verification failed, if it has expired or is not yet valid.
func Untimely(err error) (_ Link, ok bool) {
	invalid, ok := errors.AsType[x509.CertificateInvalidError](err)
	if !ok || invalid.Reason != x509.Expired || invalid.Cert == nil {
		return Link{}, false
	}
	cert, role := invalid.Cert, Leaf
	switch {
	case cert.IsCA && slices.Equal(cert.RawIssuer, cert.RawSubject):
		role = Authority
	case cert.IsCA:
		role = Intermediate
	}
	return linkOf(cert, role, ""), true
}

// explained is an error with a better text.
type explained struct {
	text  error
	cause error
}

// Error implements error.
func (e explained) Error() string { return e.text.Error() }

// Unwrap returns the original error.
func (e explained) Unwrap() error { return e.cause }

// explain names the certificate of a peer that is not valid now. The text of package x509 does not,
// and it changes every second.
func explain(err error) error {
	if link, ok := Untimely(err); ok {
		if text := link.Check(time.Now()); text != nil {
			return explained{fmt.Errorf("a certificate has expired or is not yet valid: %w", text), err}
		}
	}
	return err
}
