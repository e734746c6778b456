package findings

import (
	"fmt"

	"github.com/holdfast-cluster/holdfast/api"
)

// Shares of the quota, in percent, from which it is nearly reached, and reached. The last bytes stay free,
// because no chain fits into them.
const (
	quotaWarnPercent = 80
	quotaFullPercent = 99
)

func (r *report) quota() {
	z := r.Status.State
	if z == nil || z.QuotaBytes == 0 || 100*z.Bytes < quotaWarnPercent*z.QuotaBytes {
		return
	}
	percent := 100 * z.Bytes / z.QuotaBytes
	cause, advice := fmt.Sprintf("It takes about %s of %s", Bytes(z.Bytes), Bytes(z.QuotaBytes)), "Delete chains"
	if 4*z.KeptBytes > z.QuotaBytes {
		advice += " with --purge"
	}
	nodes := []string{}
	if z.Server != "" {
		nodes = append(nodes, string(z.Server))
		cause += fmt.Sprintf(", a fifth of the memory of %s", z.Server)
		advice += fmt.Sprintf(", or give %s more memory", z.Server)
	}
	severity, kind, title := api.SeverityWarning, "quota-near", fmt.Sprintf("The state has reached %d %% of its quota.", percent)
	const raise = ". To raise the quota: holdfast config set state_quota=SIZE"
	switch {
	case !z.Enforced:
		cause += ". The quota is not enforced, so servers may run out of memory."
		advice += ". To enforce the quota: holdfast config set state_quota=auto"
	case percent < quotaFullPercent:
		cause, advice = cause+". At the quota, new chains and larger specs are refused.", advice+raise
	default:
		severity, kind, title = api.SeverityCritical, "quota-reached", "The state has reached its quota."
		cause, advice = cause+". New chains and larger specs are refused; all else goes on.", advice+raise
	}
	r.add(severity, kind, title, cause, advice).Nodes = nodes
}
