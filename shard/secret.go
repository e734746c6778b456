package shard

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"net/http"
	"slices"
)

// headerSecret is not Authorization, which [Config].Transport may set for the service's own guard.
const headerSecret = "Holdfast-Secret"

// authenticate adds this node's secret to a request.
func (cfg *Config) authenticate(header http.Header) {
	if len(cfg.Secrets) > 0 {
		header.Set(headerSecret, encodeSecret(cfg.Secrets[0]))
	}
}

// accepts reports whether a request may read shards and confirm writes.
func (cfg *Config) accepts(header http.Header) bool {
	sent := []byte(header.Get(headerSecret))
	return len(cfg.Secrets) == 0 || slices.ContainsFunc(cfg.Secrets, func(secret string) bool {
		return subtle.ConstantTimeCompare(sent, []byte(encodeSecret(secret))) == 1
	})
}

// encodeSecret returns the header for a secret. A hash has a fixed length, and lets the secret have any bytes. Whoever
// sees the header can still repeat it, so only TLS protects against a listener.
func encodeSecret(secret string) string {
	if secret == "" {
		return ""
	}
	sum := sha256.Sum256([]byte(secret))
	return hex.EncodeToString(sum[:])
}
