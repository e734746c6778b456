package main

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/internal/limits"
	"github.com/holdfast-cluster/holdfast/placement"
)

var hostForm = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]*$`)

// nodeIDOf returns the id of a node with a name. A host name that is too long for an id becomes its
// start and a hash of the whole, in lower case. Data directories have such ids, so the rule must stay.
func nodeIDOf(name string) string {
	if len(name) <= placement.NodeIDMax || len(strings.TrimSuffix(name, ".")) > limits.HostNameBytes || !hostForm.MatchString(name) {
		return name
	}
	name = strings.TrimSuffix(strings.ToLower(name), ".")
	if len(name) <= placement.NodeIDMax {
		return name
	}
	sum := sha256.Sum256([]byte(name))
	return fmt.Sprintf("%.51s-%x", name, sum[:6])
}

// resolveNodes replaces host names by node ids, in the arguments and flags of a command whose usage
// says NODE. So "$(hostname)" names the node of that host, however it is spelled.
func (s *session) resolveNodes(cmd *cobra.Command, args []string) error {
	var nodes []api.Node
	var err error
	resolve := func(word string) string {
		name, _, _ := strings.Cut(word, "=") // NODE=WEIGHT
		id := nodeIDOf(name)
		if id != strings.ToLower(id) && nodes == nil && err == nil {
			nodes, err = s.Nodes(cmd.Context(), client.At(api.Stale))
		}
		has := func(id string) bool { return slices.ContainsFunc(nodes, func(n api.Node) bool { return n.ID == id }) }
		if !has(id) && has(strings.ToLower(id)) {
			id = strings.ToLower(id)
		}
		return id + word[len(name):]
	}
	for i, name := range strings.Fields(cmd.Use)[1:] {
		if i < len(args) && strings.Trim(name, "[]") == "NODE" {
			args[i] = resolve(args[i])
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
