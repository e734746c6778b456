package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"sync"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/chainlist"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/text/condition"
	"github.com/holdfast-cluster/holdfast/internal/text/specs"
	"github.com/holdfast-cluster/holdfast/placement"
)

// readList reads and checks a list of chains, and prints its warnings, also with -o json.
func readList(ctx context.Context, s *kit.Session, file string, opts chainlist.Options) (*chainlist.List, error) {
	in, name := s.Program.Stdin, "standard input"
	if file != "-" {
		f, err := os.Open(file)
		if err != nil {
			return nil, kit.Usage("--file: %w", err)
		}
		defer f.Close()
		in, name = f, file
	}
	opts.Name, opts.Check = file, specCheck(ctx, s)
	l, err := chainlist.Read(in, opts)
	if err != nil {
		return nil, kit.Usage("%s: %w; no chain was created", name, err)
	}
	warnAlways(s, l.Warnings...)
	return l, nil
}

// specCheck returns a function that judges the spec of a new chain as a server does.
func specCheck(ctx context.Context, s *kit.Session) func(*api.Spec) error {
	older := newTranslator(ctx, s)
	cluster := sync.OnceValue(func() *condition.Cluster { return condition.OfNodes(nodesForConditions(ctx, s)) })
	pools := sync.OnceValues(func() ([]api.Pool, error) { return s.Pools(ctx) })
	return func(in *api.Spec) error {
		_, err := specs.Read(in, func(spec *placement.Spec) error { return readConditions(spec, nil, cluster) })
		if err != nil {
			return err
		}
		if in.Pool != "" {
			all, err := pools() // if they cannot be listed, the server judges
			if err == nil && !slices.ContainsFunc(all, func(p api.Pool) bool { return p.ID == string(in.Pool) && !p.Deleted }) {
				return fmt.Errorf("pool: there is no pool %s: see holdfast pool list", in.Pool)
			}
		}
		tried := *in
		return older.translate(&tried, nil)
	}
}

// readConditions translates the conditions of a spec as a server does. old may be nil.
func readConditions(spec, old *placement.Spec, nodes func() *condition.Cluster) error {
	switch {
	case !condition.In(spec):
		return nil
	case spec.Pool != "":
		return condition.OfPool(nil, spec.Pool).ReadSpec(spec, old)
	}
	return nodes().ReadSpec(spec, old)
}

// nodesForConditions returns the nodes with what conditions can name. If they cannot be listed, it
// returns none: conditions are then checked only for their form.
func nodesForConditions(ctx context.Context, s *kit.Session) []*placement.Node {
	listed, _ := s.Nodes(ctx, client.At(api.Stale))
	var nodes []*placement.Node
	for i := range listed {
		if n := &listed[i]; n.State != "left" {
			labels, _ := placement.LabelsOf(n.Labels) // the cluster has checked both
			capabilities, _ := placement.CapabilitiesOf(n.Capabilities)
			for j := range capabilities {
				capabilities[j].Text = cmp.Or(n.Spellings[capabilities[j].Key], capabilities[j].Text)
			}
			nodes = append(nodes, &placement.Node{
				ID: placement.NodeID(n.ID), Zone: n.Zone, Rack: n.Rack, Labels: labels, Capabilities: capabilities,
			})
		}
	}
	return nodes
}
