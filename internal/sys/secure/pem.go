package secure

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"unicode"

	"github.com/holdfast-cluster/holdfast/internal/text/textfile"
)

// certificateType is the PEM type of a certificate.
const certificateType = "CERTIFICATE"

// cleanPEM undoes what editors and shells do to PEM files, and package pem does not accept: UTF-16,
// byte order marks, other line ends, indentation, and files joined without a line end.
func cleanPEM(data []byte) []byte {
	if decoded, err := textfile.Decode(data); err == nil { // text outside the blocks may have any encoding
		data = decoded
	}
	text := strings.ReplaceAll(strings.ReplaceAll(string(data), "\ufeff", ""), "----------BEGIN", "-----\n-----BEGIN")
	var clean bytes.Buffer
	for line := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == '\r' || r == '\n' }) {
		clean.WriteString(strings.TrimFunc(line, unicode.IsSpace) + "\n")
	}
	return clean.Bytes()
}

// parseCertificates returns the certificates of a PEM file. Like [x509.CertPool], it skips those that
// it cannot parse, unless no other is left.
func parseCertificates(path string, data []byte) ([]*x509.Certificate, error) {
	var certs []*x509.Certificate
	cause := errors.New("no PEM certificate found")
	for block, rest := pem.Decode(cleanPEM(data)); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != certificateType {
			continue
		}
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil {
			certs = append(certs, cert)
		} else {
			cause = fmt.Errorf("the certificate is damaged: %w", err)
		}
	}
	if len(certs) == 0 {
		return nil, &fs.PathError{Op: "read", Path: path, Err: cause}
	}
	return certs, nil
}

func readCertificates(path string) ([]*x509.Certificate, error) {
	texts, err := readAll([]string{path})
	if err != nil {
		return nil, err
	}
	return parseCertificates(path, texts[0])
}

func poolOf(certs []*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, cert := range certs {
		pool.AddCert(cert)
	}
	return pool
}
