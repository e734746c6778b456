package agentcmd

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/sys/secure"
	"github.com/holdfast-cluster/holdfast/internal/text/shell"
	"github.com/holdfast-cluster/holdfast/placement"
)

// TLSCommand returns the command `holdfast tls`.
func TLSCommand(p *kit.Program) *cobra.Command {
	cmd := kit.Group("tls", "Create and renew certificates and keys for a cluster",
		"  holdfast tls init --nodes n1,n2,n3 --host db.example.com,10.0.0.1")
	cmd.AddCommand(tlsInitCommand(p), tlsRenewCommand(p))
	return cmd
}

func tlsInitCommand(p *kit.Program) *cobra.Command {
	var set secure.Set
	cmd := &cobra.Command{
		Use:   "init",
		Short: "Create a CA, certificates and a gossip key",
		Long: `Creates a CA (ca.pem, ca-key.pem), a certificate and key for each node (n1.pem, n1-key.pem, ...)
and a key for gossip (gossip.keys). With them, only your own nodes can join the cluster. Existing
files are not overwritten. To add nodes later, run the command again: the existing CA signs their
certificates.

Copy ca.pem, gossip.keys and its own two files to each node. Keep ca-key.pem elsewhere: whoever
has it can add nodes to your cluster.`,
		Example: `  holdfast tls init
  holdfast tls init --dir ./tls --cluster prod --nodes n1,n2,n3 --host db.example.com
  holdfast tls init --dir ./tls --cluster prod --nodes n4 --host 10.0.0.4`,
	}
	f := cmd.Flags()
	f.StringVar(&set.Dir, "dir", "holdfast-tls", "`DIRECTORY` for the files")
	f.StringVar(&set.Cluster, "cluster", "holdfast", "`NAME` of the cluster")
	f.StringSliceVar(&set.Nodes, "nodes", []string{"n1", "n2", "n3"}, "`NAMES` of the nodes")
	f.StringSliceVar(&set.Hosts, "host", nil, "`HOSTS` (names or IP addresses) that clients use for the nodes, besides localhost")
	f.IntVar(&set.Days, "days", 365, "`NUMBER` of days for which the nodes' certificates are valid; the CA is valid for ten years")
	cmd.RunE = func(*cobra.Command, []string) error {
		if err := checkSet(set); err != nil {
			return err
		}
		made, err := secure.Init(set)
		if err != nil {
			return fmt.Errorf("nothing was created: %w", err)
		}
		return explainSet(p, set, made)
	}
	return cmd
}

func checkSet(set secure.Set) error {
	if _, err := secure.NodeName(set.Cluster); err != nil {
		return kit.Usage("--cluster: %w", err)
	}
	return checkCertificates(set.Nodes, set.Hosts, set.Days)
}

// checkCertificates checks the flags that describe the certificates of nodes. It replaces host
// names in nodes by their ids.
func checkCertificates(nodes, hosts []string, days int) error {
	seen := map[string]bool{"ca": true, "ca-key": true}
	for i := range nodes {
		nodes[i] = kit.NodeIDOf(nodes[i])
		node := nodes[i]
		if _, err := placement.ParseNodeID(node); err != nil {
			return kit.Usage("--nodes: %w", err)
		}
		if seen[node] || seen[node+"-key"] || seen[strings.TrimSuffix(node, "-key")] {
			return kit.Usage("--nodes: the files of %q would have the names of others", node)
		}
		seen[node] = true
	}
	for _, host := range hosts {
		if host == "" || strings.ContainsAny(host, " /:") && !strings.Contains(host, "::") {
			return kit.Usage("--host: %q is neither a host name nor an IP address; leave the port out", host)
		}
	}
	if days < 1 || days > 3650 {
		return kit.Usage("--days: %d is not within 1..3650", days)
	}
	return nil
}

// explainSet lists the new files and says how to use them.
func explainSet(p *kit.Program, set secure.Set, made []string) error {
	fileArgument := func(name string) string { return shell.Word(filepath.Join(set.Dir, name)) }
	var b strings.Builder
	fmt.Fprintf(&b, "made in %s: %s\n\nFlags of the nodes, on machines that have only their own files and these two:\n",
		shell.Word(set.Dir), strings.Join(made, " "))
	for _, node := range set.Nodes {
		fmt.Fprintf(&b, "  holdfast agent --node-id %s --cluster %s --tls-ca %s --tls-cert %s --tls-key %s --gossip-key-file %s …\n",
			node, shell.Word(set.Cluster), fileArgument(secure.CAFile), fileArgument(node+".pem"),
			fileArgument(node+"-key.pem"), fileArgument(secure.GossipFile))
	}
	fmt.Fprintf(&b, "\nClients:\n  export HOLDFAST_CACERT=%s HOLDFAST_ADDR=https://HOST:7401\n\nKeep %s where no node and no client is.\n",
		fileArgument(secure.CAFile), fileArgument(secure.CAKeyFile))
	_, err := fmt.Fprint(p.Stdout, b.String())
	return err
}
