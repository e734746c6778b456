package agentcmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/agent/authfile"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
)

// TokenCommand returns the command `holdfast token`.
func TokenCommand(p *kit.Program) *cobra.Command {
	cmd := kit.Group("token", "Create access tokens for the API",
		"  holdfast token new --name ci --role operate >> tokens.yaml")
	cmd.AddCommand(tokenNewCommand(p))
	return cmd
}

func tokenNewCommand(p *kit.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "new",
		Short: "Create an access token",
		Long: `Creates a random access token. Standard output gets an entry for the file of "holdfast agent
--auth-file", with a hash of the token. The token itself is printed once, to standard error.`,
		Example: `  holdfast token new --name ci --role operate >> tokens.yaml
  holdfast token new --name chat --role worker --pool rooms >> tokens.yaml`,
	}
	name := cmd.Flags().String("name", "", "`NAME` of the user, for the history; required")
	role := cmd.Flags().String("role", string(api.RoleRead), "`ROLE`: read, operate (everyday changes), admin (everything) or worker")
	pool := cmd.Flags().String("pool", "", "the one `POOL` in which the role worker may sync, look up and watch")
	cmd.RunE = func(*cobra.Command, []string) error {
		token, e, err := authfile.NewTokenFor(authfile.Entry{Name: *name, Role: api.Role(*role), Pool: *pool})
		if err != nil {
			return kit.Usage("--%w", err)
		}
		fmt.Fprintf(p.Stdout, "- name: %q\n  sha256: %q\n  role: %s\n", e.Name, e.SHA256, e.Role)
		if e.Pool != "" {
			fmt.Fprintf(p.Stdout, "  pool: %q\n", e.Pool)
		}
		fmt.Fprintf(p.Stderr, "The token of %s, which is not stored anywhere:\nHOLDFAST_TOKEN=%s\n", e.Name, token)
		return nil
	}
	return cmd
}
