//go:build e2e

package e2e

import (
	"fmt"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

// The recipes of the manual and the manifests work on a cluster with TLS and tokens. They are read from their
// files, and run by the real programs with the least role. Only addresses and paths are changed.
func TestRecipes(t *testing.T) {
	t.Parallel()
	o := newOperator(t)
	o.applySecured()
	// The program of n3 does not poll, so that curl can.
	o.startServers(map[int]string{1: o.ownerProgram(), 2: o.ownerProgram(), 3: "exec sleep 86400"})
	for _, test := range serialRecipes {
		t.Run(test.name, func(t *testing.T) { o.in(t).try(test) })
	}

	// The chains of the recipes, each with the only node that can own it.
	for chain, node := range map[string]int{"room-7": 1, "room-8": 2, "t1": 2, "t2": 1} {
		spec := api.Spec{Desired: new(1), Owned: new(true), Require: []string{fmt.Sprint("zone=m", node)}}
		o.eventually(time.Minute, chain+" is created", func() error {
			_, err := o.any().PutChain(t.Context(), chain, spec)
			return err
		})
	}
	for _, test := range parallelRecipes {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			o.in(t).try(test)
		})
	}
}
