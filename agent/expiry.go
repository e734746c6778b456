package agent

import (
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-cluster/holdfast/cluster"
	"github.com/holdfast-cluster/holdfast/internal/sys/secure"
)

// How long before its end a certificate causes warnings, and how often it does. One that signs others
// takes longer to replace, because every machine needs it.
const (
	expiresSoon       = 14 * 24 * time.Hour
	issuerExpiresSoon = 60 * 24 * time.Hour
	expiresRemind     = 12 * time.Hour
)

// ending is a certificate that expires soon, or is not valid.
type ending struct {
	secure.Link
	port    string
	invalid bool
}

// endings returns the certificates of all chains that need attention.
func (s secured) endings() []ending {
	var all []ending
	s.certificates(func(port string, c *secure.Certificates) {
		for _, link := range c.Chain() {
			soon := issuerExpiresSoon
			if link.Role == secure.Leaf {
				soon = expiresSoon
			}
			if invalid := link.Check(time.Now()) != nil; invalid || time.Until(link.Until) < soon {
				all = append(all, ending{link, port, invalid})
			}
		}
	})
	return all
}

// remind logs a certificate that needs attention.
func (e ending) remind(log *slog.Logger) {
	log = log.With("port", e.port, "certificate", e.Role, "file", e.File)
	switch {
	case !e.invalid:
		log.Warn("the certificate expires soon: replace its file", "expires", e.Until, "remedy", e.Remedy())
	case time.Now().Before(e.From):
		log.Error("the certificate is not valid yet: check the clock", "from", e.From)
	default:
		log.Error("the certificate has expired: replace its file", "expired", e.Until, "remedy", e.Remedy())
	}
}

// state describes the certificates to the node.
func (s secured) state() cluster.CertificateState {
	var state cluster.CertificateState
	if s.node != nil {
		chain := s.node.Chain()
		state.Until, state.Invalid = chain.First().Until, chain.Check(time.Now())
	}
	var warnings []string
	for _, e := range s.endings() {
		// The text stays true after the end, when the node can no longer tell the leader.
		text := fmt.Sprintf("%v is valid only until %s: %s", e.Link, secure.Stamp(e.Until), e.Remedy())
		if err := e.Check(time.Now()); err != nil {
			text = err.Error()
		}
		warnings = append(warnings, text)
	}
	s.certificates(func(_ string, c *secure.Certificates) {
		if err := c.Refused(); err != nil {
			warnings = append(warnings, "it cannot use its new TLS files, and keeps the old ones until it stops: "+err.Error())
		}
	})
	state.Warning = strings.Join(warnings, "; ")
	return state
}

// expiry registers the metrics with the expiry times of the certificates.
func (m *meter) expiry(s secured) error {
	err := m.registry.Register(expiries{
		secured: s,
		leaf: prometheus.NewDesc("holdfast_tls_certificate_expires_timestamp_seconds",
			"When the certificate of a port expires, in seconds since 1970.", []string{"port"}, nil),
		issuer: prometheus.NewDesc("holdfast_tls_issuer_expires_timestamp_seconds",
			"When the authority of a port, or the first of its intermediate certificates, expires, in seconds since 1970.", []string{"port", "issuer"}, nil),
	})
	if err != nil {
		return fmt.Errorf("register metrics: %w", err)
	}
	return nil
}

// expiries collects the expiry times. A chain may change its length while the node runs.
type expiries struct {
	secured
	leaf, issuer *prometheus.Desc
}

// Describe implements prometheus.Collector.
func (e expiries) Describe(to chan<- *prometheus.Desc) {
	to <- e.leaf
	to <- e.issuer
}

// Collect implements prometheus.Collector.
func (e expiries) Collect(to chan<- prometheus.Metric) {
	e.certificates(func(port string, c *secure.Certificates) {
		chain, issuers := c.Chain(), map[secure.Role]secure.Chain{}
		to <- prometheus.MustNewConstMetric(e.leaf, prometheus.GaugeValue, float64(chain[0].Until.Unix()), port)
		for _, link := range chain[1:] {
			issuers[link.Role] = append(issuers[link.Role], link)
		}
		for role, links := range issuers {
			to <- prometheus.MustNewConstMetric(e.issuer, prometheus.GaugeValue, float64(links.First().Until.Unix()), port, string(role))
		}
	})
}
