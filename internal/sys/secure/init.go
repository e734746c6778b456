package secure

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"time"
)

// Files that [Init] creates, in addition to NODE.pem and NODE-key.pem for each node.
const (
	CAFile     = "ca.pem"
	CAKeyFile  = "ca-key.pem"
	GossipFile = "gossip.keys"
)

const (
	day    = 24 * time.Hour
	caDays = 3650
	// skew is how far in the past a certificate becomes valid, to allow for clock
	// differences.
	skew = time.Hour
	// keyType is the PEM type of a private key.
	keyType = "PRIVATE KEY"
)

// Set describes the files that [Init] creates.
type Set struct {
	Dir     string
	Cluster string
	Nodes   []string // node ids
	Hosts   []string // names and IP addresses at which clients reach the nodes
	Days    int      // validity of the nodes' certificates
}

// Init creates an authority, a certificate for each node and a gossip key. It reuses an
// authority and gossip keys that exist in the directory, so that nodes can be added, but
// refuses to overwrite a node's files. It returns the names of the created files. After
// an error, it removes them.
func Init(set Set) (made []string, err error) {
	name, err := NodeName(set.Cluster)
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(set.Dir, 0o700); err != nil {
		return nil, err
	}
	for _, node := range set.Nodes {
		for _, file := range []string{node + ".pem", node + "-key.pem"} {
			if !missing(filepath.Join(set.Dir, file)) {
				return nil, fmt.Errorf("%s already exists: choose another directory or other nodes", filepath.Join(set.Dir, file))
			}
		}
	}
	w := &writer{dir: set.Dir}
	defer func() {
		if err != nil {
			w.remove()
			made = nil
		}
	}()
	ca, err := w.authority(set.Cluster)
	if err != nil {
		return nil, err
	}
	for _, node := range set.Nodes {
		if err := w.node(ca, node, name, set); err != nil {
			return nil, err
		}
	}
	if missing(filepath.Join(set.Dir, GossipFile)) {
		key := make([]byte, 32)
		_, _ = rand.Read(key) // never fails
		w.write(GossipFile, []byte(base64.StdEncoding.EncodeToString(key)+"\n"), 0o600)
	}
	return w.made, w.err
}

func missing(path string) bool {
	_, err := os.Lstat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// writer creates files and stops at the first error.
type writer struct {
	dir  string
	made []string
	err  error
}

func (w *writer) write(file string, data []byte, mode fs.FileMode) {
	if w.err != nil {
		return
	}
	f, err := os.OpenFile(filepath.Join(w.dir, file), os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err == nil {
		w.made = append(w.made, file)
		_, err = f.Write(data)
		err = errors.Join(err, f.Close())
	}
	w.err = err
}

func (w *writer) remove() {
	for _, file := range w.made {
		_ = os.Remove(filepath.Join(w.dir, file)) // report only the first error
	}
}

// authority is a certificate authority.
type authority struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// authority loads the authority of the directory, or creates one if the directory has no authority.
func (w *writer) authority(cluster string) (*authority, error) {
	certPath, keyPath := filepath.Join(w.dir, CAFile), filepath.Join(w.dir, CAKeyFile)
	if missing(certPath) && missing(keyPath) {
		if err := w.newAuthority(cluster); err != nil {
			return nil, err
		}
	}
	ca, err := loadAuthority(w.dir)
	if err != nil {
		return nil, err
	}
	return ca, linkOf(ca.cert, Authority, certPath).Check(time.Now())
}

// loadAuthority loads the authority of a directory. During a rotation, its file has others, too.
func loadAuthority(dir string) (*authority, error) {
	paths := Paths{Cert: filepath.Join(dir, CAFile), Key: filepath.Join(dir, CAKeyFile)}
	texts, err := readAll([]string{paths.Cert, paths.Key})
	if err != nil {
		return nil, fmt.Errorf("the authority needs both %s and %s: %w", CAFile, CAKeyFile, err)
	}
	certs, err := parseCertificates(paths.Cert, texts[0])
	for _, cert := range certs {
		var pair tls.Certificate
		if pair, err = parsePair(paths, encode(certificateType, cert.Raw), texts[1]); err != nil {
			continue
		}
		key, ok := pair.PrivateKey.(*ecdsa.PrivateKey)
		if !ok || !cert.IsCA {
			return nil, fmt.Errorf("%s is not an authority created by this command", paths.Cert)
		}
		return &authority{cert, key}, nil
	}
	return nil, err
}

func (w *writer) newAuthority(cluster string) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	cert := template("holdfast "+cluster+" authority", caDays)
	cert.IsCA, cert.BasicConstraintsValid, cert.MaxPathLenZero = true, true, true
	cert.KeyUsage = x509.KeyUsageCertSign | x509.KeyUsageCRLSign
	return w.pair(&authority{cert, key}, cert, key, CAFile, CAKeyFile)
}

// node creates the certificate of one node.
func (w *writer) node(ca *authority, node, name string, set Set) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	return w.pair(ca, nodeTemplate(node, name, set.Hosts, set.Days), key, node+".pem", node+"-key.pem")
}

// nodeTemplate describes the certificate of a node. name is the [NodeName] of its cluster.
func nodeTemplate(node, name string, hosts []string, days int) *x509.Certificate {
	cert := template(node, days)
	cert.KeyUsage = x509.KeyUsageDigitalSignature
	cert.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	cert.DNSNames = []string{name, "localhost"}
	cert.IPAddresses = []net.IP{net.IPv4(127, 0, 0, 1), net.IPv6loopback}
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			cert.IPAddresses = append(cert.IPAddresses, ip)
		} else {
			cert.DNSNames = append(cert.DNSNames, host)
		}
	}
	return cert
}

// pair signs a certificate and writes it with its key.
func (w *writer) pair(ca *authority, cert *x509.Certificate, key *ecdsa.PrivateKey, certFile, keyFile string) error {
	signed, err := x509.CreateCertificate(rand.Reader, cert, ca.cert, &key.PublicKey, ca.key)
	if err != nil {
		return err
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	w.write(certFile, encode(certificateType, signed), 0o644)
	w.write(keyFile, encode(keyType, private), 0o600)
	return w.err
}

func template(name string, days int) *x509.Certificate {
	now := time.Now()
	return &x509.Certificate{
		Subject:   pkix.Name{Organization: []string{"Holdfast"}, CommonName: name},
		NotBefore: now.Add(-skew), NotAfter: now.Add(time.Duration(days) * day),
	}
}

func encode(kind string, der []byte) []byte {
	var b bytes.Buffer
	_ = pem.Encode(&b, &pem.Block{Type: kind, Bytes: der}) // writing to a buffer cannot fail
	return b.Bytes()
}
