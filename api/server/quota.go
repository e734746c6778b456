package server

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/limits"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
	"github.com/holdfast-cluster/holdfast/placement"
)

// readQuota converts the quota of a configuration. Without one, the quota stays as it is, also in a PUT:
// a client that does not know the key must not reset it.
func readQuota(q api.Quota) (placement.Quota, error) {
	text := strings.ToLower(strings.TrimSpace(string(q)))
	if text == "" {
		return placement.QuotaUnset, nil
	}
	for _, named := range []placement.Quota{placement.QuotaAuto, placement.QuotaWarn, placement.QuotaOff} {
		if text == named.String() {
			return named, nil
		}
	}
	n, err := units.ParseSize(string(q))
	if err != nil || n <= 0 {
		return 0, api.InvalidField("state_quota", "state_quota: %.40q is not auto, warn, off or a size such as 512MiB", q)
	}
	return placement.Quota(n), nil
}

func renderSize(v *fsm.View) *api.StateSize {
	z := v.Size()
	return &api.StateSize{Bytes: z.Bytes, KeptBytes: z.KeptBytes, QuotaBytes: z.QuotaBytes, Enforced: z.Enforced, Server: api.NullString(z.Server)}
}

// registerQuotaMetrics exports the size of this node's state, and its quota.
func registerQuotaMetrics(cfg *Config) error {
	for _, m := range []struct {
		name, help string
		value      func(fsm.Size) int64
	}{
		{"holdfast_state_bytes", "Estimated memory of the replicated state that counts towards its quota.", func(z fsm.Size) int64 { return z.Bytes }},
		{"holdfast_state_quota_bytes", "Quota of the replicated state, also if it only warns; 0 if there is none.", func(z fsm.Size) int64 { return z.QuotaBytes }},
	} {
		read := func() float64 { return float64(m.value(cfg.State.View().Size())) }
		if err := cfg.Metrics.Register(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: m.name, Help: m.help}, read)); err != nil {
			return err //nolint:wrapcheck // the caller does
		}
	}
	return nil
}

// pageRoom is what is left of a page of chains. Specs may be large, so it also ends after so many bytes of them.
type pageRoom struct {
	chains int
	bytes  int64
}

func newPageRoom(limit int) pageRoom { return pageRoom{limit, limits.PageSpecBytes} }

func (r *pageRoom) full() bool { return r.chains <= 0 || r.bytes <= 0 }

// take counts a chain, which may be nil, that is listed with those fields.
func (r *pageRoom) take(c *placement.Chain, fields string) {
	if r.chains--; c != nil && fields != api.FieldsOwners {
		r.bytes -= fsm.SpecMemory(c.Spec)
	}
}
