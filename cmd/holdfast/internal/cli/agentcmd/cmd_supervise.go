package agentcmd

import (
	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/agent/supervise"
)

// superviseName is the command with which an agent runs the program of --service or --adapter.
const superviseName = "supervise"

// SuperviseCommand returns the hidden command that runs the program of an agent.
func SuperviseCommand() *cobra.Command {
	return &cobra.Command{
		Use: superviseName + " DATA_DIR COMMAND", Short: "Run the program of an agent (only agents use this)", Hidden: true,
		Example: "  holdfast agent --data-dir data --bootstrap-expect 1 --service './my-service --port 8080'",
		RunE:    func(_ *cobra.Command, args []string) error { return supervise.Main(args[0], args[1]) },
	}
}
