package secure

import (
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// Renewal describes what [Renew] does.
type Renewal struct {
	Dir       string   // created by Init
	Nodes     []string // empty = all that have a certificate in Dir
	Hosts     []string // replace the hosts of the certificates; empty = keep them
	Days      int      // validity of the nodes' certificates
	Authority bool     // renew the certificate of the authority, too
}

// Renewed is a file that [Renew] has replaced.
type Renewed struct {
	File  string
	Until time.Time
}

// replacement is the next content of a file.
type replacement struct {
	Renewed
	data []byte
}

// Renew issues the certificates of a directory again, also if they have expired. All keys stay the
// same. So each certificate changes with one rename, and old and new ones work together, also those of
// the authority. If the input is wrong, nothing changes. It returns the files that it has replaced.
func Renew(r Renewal) ([]Renewed, error) {
	ca, err := loadAuthority(r.Dir)
	if err != nil {
		return nil, err
	}
	var next []replacement
	until := time.Now().Add(time.Duration(r.Days) * day).Truncate(time.Second)
	if r.Authority {
		file, err := ca.renew(filepath.Join(r.Dir, CAFile))
		if err != nil {
			return nil, err
		}
		next = append(next, file)
	}
	if ca.cert.NotAfter.Before(until) {
		return nil, fmt.Errorf("the authority is valid only until %s: add --authority to renew it, too", Stamp(ca.cert.NotAfter))
	}
	nodes := slices.Compact(slices.Sorted(slices.Values(r.Nodes)))
	if len(nodes) == 0 {
		if nodes, err = nodesIn(r.Dir); err != nil {
			return nil, err
		}
	}
	if len(nodes) == 0 && !r.Authority {
		return nil, fmt.Errorf(`%s has no certificate of a node: copy them there, or create them with "holdfast tls init"`, r.Dir)
	}
	for _, node := range nodes {
		file, err := ca.renewNode(node, r)
		if err != nil {
			return nil, err
		}
		next = append(next, file)
	}
	return replaceAll(r.Dir, next)
}

// renew extends the authority, and returns its file. The other authorities in it are kept.
func (a *authority) renew(path string) (replacement, error) {
	all, err := readCertificates(path)
	if err != nil {
		return replacement{}, err
	}
	old, cert := a.cert, *a.cert
	if old.CheckSignatureFrom(old) != nil {
		return replacement{}, fmt.Errorf("the authority in %s was issued by %q: renew it there", path, old.Issuer.CommonName)
	}
	fresh := template("", caDays)
	cert.SerialNumber, cert.NotBefore, cert.NotAfter = nil, fresh.NotBefore, fresh.NotAfter
	signed, err := x509.CreateCertificate(rand.Reader, &cert, &cert, &a.key.PublicKey, a.key)
	if err == nil {
		a.cert, err = x509.ParseCertificate(signed)
	}
	if err != nil {
		return replacement{}, err
	}
	file := replacement{Renewed: Renewed{CAFile, a.cert.NotAfter}}
	for _, one := range all {
		if one.Equal(old) {
			one = a.cert
		}
		file.data = append(file.data, encode(certificateType, one.Raw)...)
	}
	return file, nil
}

// renewNode returns the next certificate of a node.
func (a *authority) renewNode(node string, r Renewal) (replacement, error) {
	path := filepath.Join(r.Dir, node+".pem")
	if missing(path) {
		return replacement{}, fmt.Errorf(`%s does not exist: to add the node, run "holdfast tls init --nodes %s"`, path, node)
	}
	certs, err := readCertificates(path)
	if err != nil {
		return replacement{}, err
	}
	old := certs[0]
	name := nodeNameOf(old)
	switch {
	case name == "":
		return replacement{}, fmt.Errorf("%s is not the certificate of a node", path)
	case old.CheckSignatureFrom(a.cert) != nil:
		return replacement{}, fmt.Errorf("%s was not issued by the authority of %s: renew it where it was created", path, CAKeyFile)
	}
	cert := nodeTemplate(old.Subject.CommonName, name, r.Hosts, r.Days)
	if len(r.Hosts) == 0 {
		cert.DNSNames, cert.IPAddresses = old.DNSNames, old.IPAddresses
	}
	signed, err := x509.CreateCertificate(rand.Reader, cert, a.cert, old.PublicKey, a.key)
	file := replacement{Renewed{node + ".pem", cert.NotAfter}, encode(certificateType, signed)}
	for _, intermediate := range certs[1:] {
		file.data = append(file.data, encode(certificateType, intermediate.Raw)...)
	}
	return file, err
}

// nodeNameOf returns the [NodeName] of a certificate, or "".
func nodeNameOf(cert *x509.Certificate) string {
	for _, name := range cert.DNSNames {
		if strings.HasPrefix(name, "node.") && strings.HasSuffix(name, ".holdfast") {
			return name
		}
	}
	return ""
}

// nodesIn returns the nodes that have a certificate in a directory. A damaged file counts, so that its
// node is not left out silently.
func nodesIn(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	var nodes []string
	for _, entry := range entries {
		node, ok := strings.CutSuffix(entry.Name(), ".pem")
		if !ok || entry.Name() == CAFile {
			continue
		}
		certs, err := readCertificates(filepath.Join(dir, entry.Name()))
		if err == nil && nodeNameOf(certs[0]) != "" || err != nil && !strings.HasSuffix(node, "-key") {
			nodes = append(nodes, node)
		}
	}
	return nodes, err
}

// replaceAll writes all files under temporary names before it renames the first.
func replaceAll(dir string, files []replacement) (done []Renewed, err error) {
	var temps, paths []string
	defer func() {
		for _, temp := range temps[len(done):] {
			os.Remove(temp)
		}
	}()
	for _, file := range files {
		path, err := filepath.EvalSymlinks(filepath.Join(dir, file.File))
		if err != nil {
			return nil, err
		}
		temp, err := os.CreateTemp(filepath.Dir(path), ".renew-*")
		if err != nil {
			return nil, err
		}
		temps, paths = append(temps, temp.Name()), append(paths, path)
		_, err = temp.Write(file.data)
		// Certificates are public, and the node may run as another user than this command.
		if err := errors.Join(err, temp.Chmod(0o644), temp.Sync(), temp.Close()); err != nil {
			return nil, err
		}
	}
	for i, file := range files {
		if err := os.Rename(temps[i], paths[i]); err != nil {
			return done, err
		}
		done = append(done, file.Renewed)
	}
	return done, nil
}
