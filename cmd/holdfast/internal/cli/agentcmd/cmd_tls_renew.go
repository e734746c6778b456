package agentcmd

import (
	"fmt"
	"os"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/sys/secure"
	"github.com/holdfast-cluster/holdfast/internal/text/shell"
)

func tlsRenewCommand(p *kit.Program) *cobra.Command {
	var r secure.Renewal
	cmd := &cobra.Command{
		Use:   "renew",
		Short: "Renew the certificates of the nodes, or of the CA",
		Long: `Replaces the certificates in a directory of "holdfast tls init" by new ones, also if they have
expired. It needs ca.pem, ca-key.pem and the old certificates. Keys and hosts stay the same.

Copy each new file over the old one on its node, in any order: old and new certificates work
together. A running node uses the new file within seconds.`,
		Example: `  holdfast tls renew --dir ./tls
  holdfast tls renew --dir ./tls --nodes n2 --host db2.example.com,10.0.0.2
  holdfast tls renew --dir ./tls --authority`,
	}
	f := cmd.Flags()
	f.StringVar(&r.Dir, "dir", "holdfast-tls", "`DIRECTORY` of the files")
	f.StringSliceVar(&r.Nodes, "nodes", nil, "`NAMES` of the nodes (default: all in the directory)")
	f.StringSliceVar(&r.Hosts, "host", nil, "`HOSTS` that replace those of the certificates, besides localhost")
	f.IntVar(&r.Days, "days", 365, "`NUMBER` of days for which the nodes' certificates are valid")
	f.BoolVar(&r.Authority, "authority", false, "also renew ca.pem, for ten years")
	cmd.RunE = func(*cobra.Command, []string) error {
		if err := checkCertificates(r.Nodes, r.Hosts, r.Days); err != nil {
			return err
		}
		renewed, err := renewAlone(r)
		if len(renewed) == 0 {
			return fmt.Errorf("nothing was renewed: %w", err)
		}
		var b strings.Builder
		fmt.Fprintf(&b, "renewed in %s:\n", shell.Word(r.Dir))
		for _, file := range renewed {
			fmt.Fprintf(&b, "  %s, valid until %s\n", file.File, secure.Stamp(file.Until))
		}
		b.WriteString("\nCopy each node's certificate to its machine. It needs no restart, and its key stays the same.\n")
		if r.Authority {
			fmt.Fprintf(&b, "Copy %s to all nodes and clients.\n", secure.CAFile)
		}
		if _, failed := fmt.Fprint(p.Stdout, b.String()); err == nil {
			return failed
		}
		return fmt.Errorf("the other certificates were not renewed: %w", err)
	}
	return cmd
}

// renewAlone renews certificates while no other command does. A renewal copies the hosts of the old
// certificate, so it could undo the --host of another.
func renewAlone(r secure.Renewal) ([]secure.Renewed, error) {
	if dir, err := os.Open(r.Dir); err == nil { // else Renew says what is wrong
		defer dir.Close()
		_ = syscall.Flock(int(dir.Fd()), syscall.LOCK_EX) // some file systems have no locks
	}
	return secure.Renew(r)
}
