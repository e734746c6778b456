package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/agent/authfile"
	"github.com/holdfast-cluster/holdfast/api"
)

func (p *program) tokenCommand() *cobra.Command {
	cmd := group("token", "Create access tokens for the API", "  holdfast token new --name ci --role operate >> tokens.yaml")
	cmd.AddCommand(p.tokenNewCommand())
	return cmd
}

func (p *program) tokenNewCommand() *cobra.Command {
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
			return usage("--%w", err)
		}
		fmt.Fprintf(p.stdout, "- name: %q\n  sha256: %q\n  role: %s\n", e.Name, e.SHA256, e.Role)
		if e.Pool != "" {
			fmt.Fprintf(p.stdout, "  pool: %q\n", e.Pool)
		}
		fmt.Fprintf(p.stderr, "The token of %s, which is not stored anywhere:\nHOLDFAST_TOKEN=%s\n", e.Name, token)
		return nil
	}
	return cmd
}
