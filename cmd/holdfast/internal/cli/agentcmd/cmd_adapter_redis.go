package agentcmd

import (
	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/adapter/redis"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
)

func adapterRedisCommand(p *kit.Program) *cobra.Command {
	return runsAdapter(p, &cobra.Command{
		Use:   "redis DIR HOST",
		Short: "Run a Redis server for each copy on this machine",
		Long: `Run a redis-server, version 7 or later, for each copy on this machine. DIR gets a directory for each
copy. The servers listen at the IP address HOST, and at the port in their chain's label "port".

Unless HOST is a loopback address, set REDIS_PASSWORD, the password of clients, and REDIS_SECRET,
from which the logins of replicas are derived. Both are the same on all machines.`,
		Example: `  holdfast agent --config holdfast.yaml --voter=false \
    --adapter 'holdfast adapter redis /var/lib/tenants 10.0.0.11'`,
		Args: kit.Arguments("redis DIR HOST"),
	}, redis.Open)
}
