package secure

import (
	"bytes"
	"crypto/x509"
	"errors"
	"io/fs"
	"os"
	"sync/atomic"
)

// Authorities are the certificates of a PEM file that a client trusts. Create them with [NewAuthorities].
type Authorities struct {
	file   follower
	system bool
	pool   atomic.Pointer[x509.CertPool]
}

// NewAuthorities returns the authorities of a file and, with system, also those of the system. The first
// [Authorities.Refresh] reads the file.
func NewAuthorities(path string, system bool) *Authorities {
	return &Authorities{file: follower{paths: []string{path}}, system: system}
}

// Pool returns the authorities, or nil if the file has never been valid. Each change gives a new pool.
func (a *Authorities) Pool() *x509.CertPool { return a.pool.Load() }

// Refresh reads the file and reports whether it has changed. If the file is missing, invalid or half written,
// the last authorities stay in use, and the error is returned once.
func (a *Authorities) Refresh() (changed bool, err error) {
	if a.Pool() != nil && a.IsPipe() {
		return false, nil
	}
	return a.file.refresh(a.apply)
}

// IsPipe reports whether the file can be read only once, like that of the shell's <(command).
func (a *Authorities) IsPipe() bool {
	info, err := os.Stat(a.file.paths[0])
	return err == nil && !info.Mode().IsRegular()
}

func (a *Authorities) apply(texts [][]byte) error {
	path := a.file.paths[0]
	certs, err := parseCertificates(path, texts[0])
	if err != nil {
		return err
	}
	if a.Pool() != nil && isCutOff(texts[0]) {
		return &fs.PathError{Op: "read", Path: path, Err: errors.New("the last certificate is incomplete")}
	}
	pool := x509.NewCertPool()
	if a.system {
		if system, err := x509.SystemCertPool(); err == nil { // the system may have none
			pool = system
		}
	}
	for _, cert := range certs {
		pool.AddCert(cert)
	}
	a.pool.Store(pool)
	return nil
}

// isCutOff reports whether a PEM file ends inside a certificate.
func isCutOff(data []byte) bool {
	text := cleanPEM(data)
	return bytes.LastIndex(text, []byte("-----BEGIN CERT")) > bytes.LastIndex(text, []byte("-----END CERTIFICATE-----"))
}
