package agentcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/holdfast-cluster/holdfast/cluster/datadir"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/sys/secure"
	"github.com/holdfast-cluster/holdfast/internal/text/yamlfile"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// misreadKey is the annotation of a flag with the value that earlier builds took from the same file.
const misreadKey = "misread"

// noteMisread records what earlier builds made of a setting, if that differs. They ignored all
// documents but the first; for the rest, see [yamlfile.Value.Misread].
func noteMisread(f *pflag.Flag, field yamlfile.Field) {
	v := field.Value
	if len(v.Items) == 1 {
		v = v.Items[0]
	}
	earlier := v.Misread()
	if field.Document > 0 {
		earlier = f.DefValue
	}
	if earlier != v.Text {
		if f.Annotations == nil {
			f.Annotations = map[string][]string{}
		}
		f.Annotations[misreadKey] = []string{earlier}
	}
}

// misread returns what [noteMisread] has recorded.
func misread(f *pflag.Flag) (earlier string, ok bool) {
	if values := f.Annotations[misreadKey]; values != nil {
		return values[0], true
	}
	return "", false
}

// identityNotes are for the log, which does not exist yet when they are made.
type identityNotes struct{ warnings, infos []string }

func (n *identityNotes) log(log *slog.Logger) {
	for _, text := range n.warnings {
		log.Warn(text)
	}
	for _, text := range n.infos {
		log.Info(text)
	}
}

// keep sets a flag to the value that is in use, and says what to write instead.
func (n *identityNotes) keep(f *pflag.Flag, value, why string) {
	n.warnings = append(n.warnings, fmt.Sprintf("using %s %s instead of %s, because %s: write %s: '%s'",
		f.Name, value, cmp.Or(f.Value.String(), "the default"), why, f.Name, value))
	_ = f.Value.Set(value) // any text is valid
}

// keepIdentity lets a node keep the directories, id and cluster that it got when an earlier build
// misread its settings. A new node gets what the settings say, unless it joins such a cluster.
func keepIdentity(ctx context.Context, p *kit.Program, flags *pflag.FlagSet, v *agentFlags) *identityNotes {
	n := new(identityNotes)
	n.keepPaths(flags, v)
	node, cluster, zone, rack := flags.Lookup("node-id"), flags.Lookup("cluster"), flags.Lookup("zone"), flags.Lookup("rack")
	host := ""
	if v.nodeID == "" || len(node.Annotations) > 0 {
		host, _ = p.Hostname() // identify reports an error that matters
	}
	name := cmp.Or(v.nodeID, host)
	if name == strings.ToLower(name) && len(node.Annotations)+len(cluster.Annotations)+len(zone.Annotations)+len(rack.Annotations) == 0 {
		return n
	}
	stored := storedIdentity(v.dataDir)

	earlier, ok := misread(node)
	switch id := kit.NodeIDOf(cmp.Or(v.nodeID, strings.ToLower(host))); {
	case stored.node == "" || stored.node == id:
	case strings.EqualFold(stored.node, id), ok && stored.node == cmp.Or(earlier, strings.ToLower(host)):
		n.keep(node, stored.node, "the data directory was created with that id")
	}
	switch earlier, ok = misread(cluster); {
	case !ok:
	case stored.cluster == earlier:
		n.keep(cluster, earlier, "an earlier version has misread the file, and the data directory has that name")
	case !stored.member && v.joinsCluster(ctx, earlier):
		n.keep(cluster, earlier, "an earlier version has misread the file, and the cluster has that name")
	}
	if stored.member {
		n.correctDomain(zone)
		n.correctDomain(rack)
	}
	return n
}

// keepPaths keeps the directories and files that earlier builds have used.
func (n *identityNotes) keepPaths(flags *pflag.FlagSet, v *agentFlags) {
	keep := func(f *pflag.Flag) {
		path := f.Value.String()
		if earlier, ok := misread(f); ok && kit.Exists(earlier) && !kit.Exists(path) {
			n.keep(f, earlier, "an earlier version has misread the file, and only that path exists")
		} else if strings.HasPrefix(path, "~/") || path == "~" { // see expandHome
			whole, _ := filepath.Abs(path)
			n.warnings = append(n.warnings, fmt.Sprintf("%s %s is not in the home directory, because an earlier version has "+
				"created a directory named ~: write %s: '%s'", f.Name, path, f.Name, whole))
		} else if strings.IndexAny(path, "$%") == 0 && kit.VariableInPath.MatchString(path) { // see checkVariables
			whole, _ := filepath.Abs(path)
			n.warnings = append(n.warnings, fmt.Sprintf("%s %s is not expanded, and an earlier version has "+
				"created a directory of that name: write %s: '%s'", f.Name, path, f.Name, whole))
		}
	}
	flags.VisitAll(func(f *pflag.Flag) {
		if kit.IsPath(f) {
			keep(f)
		}
	})
	content, inside := flags.Lookup("content-dir"), filepath.Join(v.dataDir, "content")
	if earlier, ok := misread(content); ok && earlier == "" && kit.Exists(filepath.Join(inside, "chains")) &&
		v.contentDir != inside {
		n.keep(content, inside, `an earlier version has ignored what follows "---", and the content is there`)
	}
}

// correctDomain says that a zone or rack changes its name, as it may at any start. It keeps the
// earlier name only if the node would not start otherwise.
func (n *identityNotes) correctDomain(f *pflag.Flag) {
	earlier, ok := misread(f)
	if !ok || earlier == "" {
		return
	}
	if _, err := placement.ParseNodeID(f.Value.String()); err != nil {
		n.keep(f, earlier, "that is no valid name, and an earlier version has misread it")
		return
	}
	n.infos = append(n.infos, fmt.Sprintf("%[1]s is %[2]s, which earlier versions misread as %[3]s: "+
		"change conditions that name %[3]s, and write %[1]s: '%[2]s'", f.Name, f.Value, earlier))
}

// identity is what a data directory says about its node.
type identity struct {
	node, cluster string
	member        bool
}

// storedIdentity returns nothing for a directory that cannot be opened: the agent reports why.
func storedIdentity(path string) identity {
	if path == "" {
		return identity{}
	}
	dir, err := datadir.Open(path, datadir.Options{MustExist: true})
	if err != nil {
		return identity{member: errors.Is(err, datadir.ErrInUse)}
	}
	defer dir.Close()
	return identity{node: dir.NodeID(), cluster: dir.Cluster().Name, member: dir.WasMember()}
}

// seedTimeout limits each question of [agentFlags.joinsCluster].
const seedTimeout = 2 * time.Second

// joinsCluster reports whether a new node is meant for a cluster with another name than that of its
// flag: its certificate is for that name, or the first node of --join that answers has it.
func (v *agentFlags) joinsCluster(ctx context.Context, name string) bool {
	if v.tlsCert != "" {
		paths := secure.Paths{CA: v.tlsCA, Cert: v.tlsCert, Key: v.tlsKey}
		_, own := secure.LoadNode(paths, v.cluster)
		_, other := secure.LoadNode(paths, name)
		return own != nil && other == nil
	}
	for _, seed := range v.join {
		err := greet(ctx, seed, v.cluster, v.nodeID)
		if err == nil {
			return false
		}
		if _, refused := errors.AsType[*transport.Refused](err); refused {
			return greet(ctx, seed, name, v.nodeID) == nil
		}
	}
	return false
}

// greet makes a handshake with a node, which refuses it if its cluster has another name.
func greet(ctx context.Context, address, cluster, node string) error {
	port, err := transport.New(transport.Config{
		Listen: "127.0.0.1:0", Timeout: seedTimeout, // it is never bound
		Identity: func() transport.Identity { return transport.Identity{ClusterName: cluster, Node: node} },
	})
	if err != nil {
		return err
	}
	defer port.Close()
	_, err = port.Dial(ctx, transport.KindRPC, strings.TrimSpace(address))
	return err
}
