package agent

import (
	"context"
	"crypto/tls"
	"errors"
	"io/fs"
	"log/slog"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/gossip"
	"github.com/holdfast-cluster/holdfast/internal/sys/secure"
	"github.com/holdfast-cluster/holdfast/transport"
)

// secureEvery is how often certificate and key files are re-read.
const secureEvery = 2 * time.Second

// secured contains the certificates and keys of an agent's ports. Fields are nil for
// unencrypted ports.
type secured struct {
	node, http *secure.Certificates
	keyFile    *secure.Keys
	keys       *gossip.Keys
}

// nodeTLS returns the files for TLS on the node port.
func (c Config) nodeTLS() secure.Paths {
	return secure.Paths{CA: c.TLSCA, Cert: c.TLSCert, Key: c.TLSKey}
}

// httpTLS returns the files of the separate certificate for the API port.
func (c Config) httpTLS() secure.Paths {
	return secure.Paths{Cert: c.HTTPTLSCert, Key: c.HTTPTLSKey}
}

// secure loads the configured certificates and keys.
func (c Config) secure() (secured, error) {
	var s secured
	var err error
	if files := c.nodeTLS(); files != (secure.Paths{}) {
		if s.node, err = secure.LoadNode(files, c.Cluster); err != nil {
			return s, invalid(settingOf(err, files, "tls-"), "%w", err)
		}
		s.http = s.node
	}
	if files := c.httpTLS(); files != (secure.Paths{}) {
		if s.http, err = secure.LoadHTTP(files); err != nil {
			return s, invalid(settingOf(err, files, "http-tls-"), "%w", err)
		}
	}
	keys := [][]byte{c.GossipKey}
	switch {
	case c.GossipKeyFile != "":
		if s.keyFile, err = secure.LoadKeys(c.GossipKeyFile); err != nil {
			return s, invalid("gossip-key-file", "%w", err)
		}
		keys = s.keyFile.All()
	case c.GossipKey == nil:
		return s, nil
	}
	if s.keys, err = gossip.NewKeys(keys...); err != nil {
		return s, invalid("gossip-key", "%w", err)
	}
	return s, nil
}

// settingOf returns the setting of the file that caused an error. If several files are
// involved, it returns that of the certificate.
func settingOf(err error, files secure.Paths, prefix string) string {
	var file *fs.PathError
	if errors.As(err, &file) {
		switch file.Path {
		case files.Cert:
		case files.CA:
			return prefix + "ca"
		case files.Key:
			return prefix + "key"
		}
	}
	return prefix + "cert"
}

// validateSecurity refuses incomplete TLS settings and a second source of gossip keys.
func (c Config) validateSecurity() error {
	for _, f := range []struct {
		name, value string
		requiredBy  string // if set, value is required
	}{
		{"tls-ca", c.TLSCA, c.TLSCert + c.TLSKey},
		{"tls-cert", c.TLSCert, c.TLSCA + c.TLSKey},
		{"tls-key", c.TLSKey, c.TLSCA + c.TLSCert},
		{"http-tls-cert", c.HTTPTLSCert, c.HTTPTLSKey},
		{"http-tls-key", c.HTTPTLSKey, c.HTTPTLSCert},
	} {
		if f.value == "" && f.requiredBy != "" {
			return invalid(f.name, "missing: the node port needs tls-ca, tls-cert and tls-key; a separate certificate for the API needs http-tls-cert and http-tls-key")
		}
	}
	if c.GossipKey != nil && c.GossipKeyFile != "" {
		return invalid("gossip-key", "gossip-key and gossip-key-file are mutually exclusive")
	}
	if c.nodeTLS() != (secure.Paths{}) {
		if _, err := secure.NodeName(c.Cluster); err != nil {
			return invalid("cluster", "%w", err)
		}
	}
	return nil
}

// wrap returns the TLS layer for the node port.
func (s secured) wrap() transport.Wrap {
	if s.node == nil {
		return transport.Wrap{}
	}
	return transport.Wrap{ServerConn: s.node.Accept, ClientConn: s.node.Dial}
}

// listen adds TLS to the API port.
func (s secured) listen(ln net.Listener) net.Listener {
	if s.http == nil {
		return ln
	}
	return tls.NewListener(ln, s.http.HTTPS())
}

// plain returns ln unchanged. The streams of the node port already have TLS.
func plain(ln net.Listener) net.Listener { return ln }

// announced returns the API address to announce to other nodes.
func (s secured) announced(address string) string {
	if s.http == nil {
		return address
	}
	return "https://" + address
}

// follow re-reads the files until ctx ends. It applies valid changes; invalid ones are
// logged and ignored.
func (s secured) follow(ctx context.Context, log *slog.Logger) {
	ticker := time.NewTicker(secureEvery)
	defer ticker.Stop()
	var reminded time.Time
	var logged []ending
	for {
		if endings := s.endings(); time.Since(reminded) >= expiresRemind || !slices.Equal(endings, logged) {
			reminded, logged = time.Now(), endings
			for _, e := range endings {
				e.remind(log)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		if s.refresh(log) {
			reminded = time.Time{}
		}
	}
}

// refresh re-reads the files once and reports whether a certificate has changed.
func (s secured) refresh(log *slog.Logger) (changed bool) {
	s.certificates(func(port string, c *secure.Certificates) {
		now, err := c.Refresh()
		changed = changed || now
		switch {
		case err != nil:
			log.Error("cannot use the new certificate, keeping the old one", "port", port, "error", err, "expires", c.Expires())
		case now:
			log.Info("using a new certificate", "port", port, "expires", c.Expires())
		}
	})
	if s.keyFile == nil {
		return changed
	}
	now, err := s.keyFile.Refresh()
	if now {
		err = s.keys.Set(s.keyFile.All()...)
	}
	switch {
	case err != nil:
		log.Error("cannot use the new gossip keys, keeping the old ones", "error", err)
	case now:
		log.Info("using new gossip keys", "keys", len(s.keyFile.All()))
	}
	return changed
}

// certificates calls do once for each certificate.
func (s secured) certificates(do func(port string, c *secure.Certificates)) {
	if s.node != nil {
		do("node", s.node)
	}
	if s.http != nil && s.http != s.node {
		do("http", s.http)
	}
}

// httpLog receives the log of net/http. Failed TLS handshakes are logged at debug level,
// because anyone can cause them.
type httpLog struct{ log *slog.Logger }

// Write logs one line.
func (h httpLog) Write(line []byte) (int, error) {
	text := strings.TrimSpace(string(line))
	if strings.HasPrefix(text, "http: TLS handshake error") {
		h.log.Debug(text)
	} else {
		h.log.Warn(text)
	}
	return len(line), nil
}
