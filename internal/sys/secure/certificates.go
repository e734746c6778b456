package secure

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"
)

// NodeName returns the DNS name that the certificates of all nodes of a cluster share and
// no other certificate may have. It returns an error if the cluster name cannot be part
// of a DNS name.
func NodeName(cluster string) (string, error) {
	if !validLabel(cluster) {
		return "", fmt.Errorf("with TLS, the cluster name is part of the certificates: %q is not 1 to 63 characters out of a-z 0-9 -, starting and ending with a letter or digit", cluster)
	}
	return "node." + cluster + ".holdfast", nil
}

// Paths are the paths of PEM files.
type Paths struct {
	CA   string // certificates of the trusted authorities; unused for HTTP
	Cert string // the certificate, followed by any intermediate certificates
	Key  string // private key
}

// Certificates holds a certificate with its key and, for the node port, the trusted
// authorities. Create one with [LoadNode] or [LoadHTTP].
type Certificates struct {
	files follower
	parse func(texts [][]byte) (*material, error)
	now   atomic.Pointer[material]
}

// material is the content of the files when they were last valid.
type material struct {
	server, client *tls.Config // client is nil for HTTP
	chain          Chain
}

// LoadNode loads the certificate of a node. It refuses one that other nodes would refuse.
func LoadNode(paths Paths, cluster string) (*Certificates, error) {
	name, err := NodeName(cluster)
	if err != nil {
		return nil, err
	}
	return load([]string{paths.CA, paths.Cert, paths.Key}, func(texts [][]byte) (*material, error) {
		authorities, err := parseCertificates(paths.CA, texts[0])
		if err != nil {
			return nil, err
		}
		roots := poolOf(authorities)
		pair, err := parsePair(paths, texts[1], texts[2])
		if err != nil {
			return nil, err
		}
		verified, err := checkNode(pair, roots, name)
		if link, ok := Untimely(err); ok && time.Now().After(link.Until) {
			err = fmt.Errorf("%w; that is %v: %s", err, link, link.Remedy())
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", paths.Cert, err)
		}
		return nodeMaterial(pair, roots, name, longestLived(verified, paths)), nil
	})
}

// LoadHTTP loads the certificate of an HTTP port whose clients need no certificate.
func LoadHTTP(paths Paths) (*Certificates, error) {
	return load([]string{paths.Cert, paths.Key}, func(texts [][]byte) (*material, error) {
		pair, err := parsePair(paths, texts[0], texts[1])
		if err != nil {
			return nil, err
		}
		if now := time.Now(); now.Before(pair.Leaf.NotBefore) || now.After(pair.Leaf.NotAfter) {
			return nil, fmt.Errorf("%s: clients would refuse it: it has expired or is not yet valid: it is valid from %v to %v", paths.Cert, pair.Leaf.NotBefore, pair.Leaf.NotAfter)
		}
		certs, err := parseCertificates(paths.Cert, texts[0])
		if err != nil {
			return nil, err
		}
		return &material{server: httpConfig(pair), chain: presented(certs, paths.Cert)}, nil
	})
}

func load(paths []string, parse func([][]byte) (*material, error)) (*Certificates, error) {
	c := &Certificates{files: follower{paths: paths}, parse: parse}
	if _, err := c.Refresh(); err != nil {
		return nil, err
	}
	return c, nil
}

// Refresh re-reads the files and reports whether they have changed. If the new ones are
// invalid, the old ones remain in use, and the error is returned once.
func (c *Certificates) Refresh() (changed bool, err error) {
	return c.files.refresh(func(texts [][]byte) error {
		m, err := c.parse(texts)
		if err == nil {
			c.now.Store(m)
		}
		return err
	})
}

// Expires returns the expiry time of the current certificate.
func (c *Certificates) Expires() time.Time { return c.Chain()[0].Until }

// Chain returns the current certificate and those on which it depends. That of an HTTP port has no
// authority, which only its clients know. The caller must not change it.
func (c *Certificates) Chain() Chain { return c.now.Load().chain }

// Refused returns why the present content of the files is not in use, or nil. Its text stays the same
// as long as the content does.
func (c *Certificates) Refused() error {
	if err := c.files.refused.Load(); err != nil {
		return *err
	}
	return nil
}

// Accept runs the server side of TLS on the node port and accepts only nodes of the
// cluster. The connection must have a deadline.
func (c *Certificates) Accept(conn net.Conn) (net.Conn, error) {
	return handshake(tls.Server(conn, c.now.Load().server))
}

// Dial runs the client side of TLS on the node port and accepts only nodes of the
// cluster. The connection must have a deadline.
func (c *Certificates) Dial(conn net.Conn, _ string) (net.Conn, error) {
	return handshake(tls.Client(conn, c.now.Load().client))
}

// handshake runs the TLS handshake. The deadline of the connection limits it.
func handshake(conn *tls.Conn) (net.Conn, error) {
	if err := conn.HandshakeContext(context.Background()); err != nil {
		if _, plain := errors.AsType[tls.RecordHeaderError](err); plain {
			err = fmt.Errorf("the peer does not use TLS: %w", err)
		}
		return nil, explain(err)
	}
	return conn, nil
}

// HTTPS returns the configuration of an HTTPS listener. It always uses the current
// certificate.
func (c *Certificates) HTTPS() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
			return c.now.Load().https(), nil
		},
	}
}

// Public is like HTTPS for a listener that any program may call: it also offers HTTP/2 and TLS 1.2.
func (c *Certificates) Public() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS12,
		NextProtos: []string{"h2", "http/1.1"},
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			return &c.now.Load().server.Certificates[0], nil
		},
	}
}

func (m *material) https() *tls.Config {
	if m.client == nil {
		return m.server
	}
	return httpConfig(m.server.Certificates[0])
}

func httpConfig(pair tls.Certificate) *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{pair}, NextProtos: []string{"http/1.1"}}
}

func nodeMaterial(pair tls.Certificate, roots *x509.CertPool, name string, chain Chain) *material {
	return &material{
		chain: chain,
		client: &tls.Config{
			MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{pair}, RootCAs: roots, ServerName: name,
		},
		server: &tls.Config{
			MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{pair},
			ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: roots,
			SessionTicketsDisabled: true, // a returning peer must show its certificate again
			VerifyConnection: func(state tls.ConnectionState) error {
				return checkName(state.PeerCertificates[0], name)
			},
		},
	}
}

func parsePair(paths Paths, cert, key []byte) (tls.Certificate, error) {
	pair, err := tls.X509KeyPair(cleanPEM(cert), cleanPEM(key))
	if err != nil {
		return pair, fmt.Errorf("%s with the key %s: %w", paths.Cert, paths.Key, err)
	}
	return pair, nil
}

// checkNode returns the chains of a certificate, or an error if other nodes that trust the same
// authorities would refuse it.
func checkNode(pair tls.Certificate, roots *x509.CertPool, name string) (verified [][]*x509.Certificate, err error) {
	if err := checkName(pair.Leaf, name); err != nil {
		return nil, err
	}
	intermediates := x509.NewCertPool()
	for _, der := range pair.Certificate[1:] {
		cert, err := x509.ParseCertificate(der)
		if err != nil {
			return nil, err
		}
		intermediates.AddCert(cert)
	}
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		verified, err = pair.Leaf.Verify(x509.VerifyOptions{Roots: roots, Intermediates: intermediates, KeyUsages: []x509.ExtKeyUsage{usage}})
		if err != nil {
			return nil, fmt.Errorf("the other nodes would refuse it: %w", err)
		}
	}
	return verified, nil
}

func checkName(cert *x509.Certificate, name string) error {
	if err := cert.VerifyHostname(name); err != nil {
		return fmt.Errorf("not the certificate of a node of this cluster: it must have the name %s", name)
	}
	return nil
}
