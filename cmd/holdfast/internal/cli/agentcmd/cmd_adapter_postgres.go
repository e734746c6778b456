package agentcmd

import (
	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/adapter/postgres"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
)

func postgresAdapterCommand(p *kit.Program) *cobra.Command {
	return runsAdapter(p, &cobra.Command{
		Use:   "postgres DIR HOST",
		Short: "Run a PostgreSQL server for each copy on this machine",
		Long: `Run a PostgreSQL server for each copy on this machine, with its data in DIR, at the IP address HOST.
It needs Linux, and PostgreSQL 15 or later. If root starts it, it becomes the user postgres.

Give it these variables, with the same values on all machines. Only a loopback address needs none.

  POSTGRES_PASSWORD          the password of the user app
  POSTGRES_SECRET            a random string, from which the logins of replicas are derived
  POSTGRES_SECRET_FALLBACK   optional: a second secret that replicas try, during a rotation
  POSTGRES_BIN               optional: directories with the programs; new tenants use the first`,
		Example: `  holdfast agent --config holdfast.yaml --voter=false \
    --adapter 'holdfast adapter postgres /var/lib/tenants 10.0.0.11'`,
		Args: kit.Arguments("postgres DIR HOST"),
	}, postgres.Open)
}
