package kit

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/internal/text/condition"
)

// NodeIDOf returns the id of a node with a name.
func NodeIDOf(name string) string { return condition.NodeID(name) }

// ResolveNode returns the id of the node with a host name.
func (s *Session) ResolveNode(ctx context.Context, name string) (string, error) {
	id := NodeIDOf(name)
	if id == strings.ToLower(id) {
		return id, nil
	}
	nodes, err := s.Nodes(ctx, client.At(api.Stale))
	has := func(id string) bool { return slices.ContainsFunc(nodes, func(n api.Node) bool { return n.ID == id }) }
	if !has(id) && has(strings.ToLower(id)) {
		id = strings.ToLower(id)
	}
	return id, err
}

// resolveNodes replaces host names by node ids, in the arguments and flags of a command whose usage
// says NODE. So "$(hostname)" names the node of that host, however it is spelled.
func (s *Session) resolveNodes(cmd *cobra.Command, args []string) error {
	var err error
	resolve := func(word string) string {
		name, _, _ := strings.Cut(word, "=") // NODE=WEIGHT
		id := name
		if err == nil {
			id, err = s.ResolveNode(cmd.Context(), name)
		}
		return id + word[len(name):]
	}
	for i, name := range strings.Fields(cmd.Use)[1:] {
		if i < len(args) && strings.Trim(name, "[]") == "NODE" {
			args[i] = resolve(args[i])
		}
		for k := i; name == "NODE…" && k < len(args); k++ {
			args[k] = resolve(args[k])
		}
	}
	cmd.Flags().Visit(func(f *pflag.Flag) {
		if name, _ := pflag.UnquoteUsage(f); name != "NODE" && name != "NODE=WEIGHT" {
			return
		}
		list, repeatable := f.Value.(pflag.SliceValue)
		if !repeatable {
			_ = f.Value.Set(resolve(f.Value.String())) // any text is valid
			return
		}
		words := list.GetSlice()
		for i := range words {
			words[i] = resolve(words[i])
		}
		_ = list.Replace(words)
	})
	return err
}
